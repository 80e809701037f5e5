/**
 * Chooses the transport and the connection routing for the servers of a test file, from a hash of the file's name. One
 * run therefore covers all combinations, and each file always gets the same combination. TEST_IO_BACKEND (node, auto)
 * and TEST_ROUTING (slot, even) override the choice for all files.
 */
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect } from 'vitest';
import { hasDefaultRouting } from './default-routing.ts';

const path = expect.getState().testPath ?? '';
process.env['TEST_IO_BACKEND'] ??= crc32(basename(path)) % 2 === 0 ? 'auto' : 'node';
process.env['TEST_ROUTING'] ??= hasDefaultRouting(path) ? 'slot' : 'even';
