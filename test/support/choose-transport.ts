/**
 * Gives the servers of every second test file the sockets of Node.js, and the others io_uring where it works. So one run covers both
 * transports, and a file always gets the same one. TEST_IO_BACKEND=node or auto chooses for all files.
 */
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect } from 'vitest';

process.env['TEST_IO_BACKEND'] ??= crc32(basename(expect.getState().testPath ?? '')) % 2 === 0 ? 'auto' : 'node';
