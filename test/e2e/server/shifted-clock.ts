/**
 * When preloaded with `--import`, this module shifts Date.now() in all threads by the milliseconds stored as a Float64
 * in the file CLOCK_SHIFT_FILE.
 */
import { openSync, readSync } from 'node:fs';

const file = openSync(process.env['CLOCK_SHIFT_FILE']!, 'r');
const shiftMs = new Float64Array(1);
const realNow = Date.now;

Date.now = () => {
  readSync(file, shiftMs, 0, shiftMs.byteLength, 0);
  return realNow() + shiftMs[0];
};
