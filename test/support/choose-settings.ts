/**
 * Chooses the transport and the routing for the servers of a test file, by its name. So one run covers all
 * combinations, and a file always gets the same one. TEST_IO_BACKEND (node, auto) and TEST_ROUTING (slot, even) choose
 * for all files.
 */
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect } from 'vitest';
import { hasDefaultRouting } from './default-routing.ts';

const path = expect.getState().testPath ?? '';
process.env['TEST_IO_BACKEND'] ??= crc32(basename(path)) % 2 === 0 ? 'auto' : 'node';
process.env['TEST_ROUTING'] ??= hasDefaultRouting(path) ? 'slot' : 'even';
