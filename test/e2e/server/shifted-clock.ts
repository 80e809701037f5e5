/**
 * Preloaded with `--import`, this shifts the system clock of all threads by the ms in the file CLOCK_SHIFT_FILE (a
 * Float64).
 */
import { openSync, readSync } from 'node:fs';

const file = openSync(process.env['CLOCK_SHIFT_FILE']!, 'r');
const shiftMs = new Float64Array(1);
const realNow = Date.now;

Date.now = () => {
  readSync(file, shiftMs, 0, shiftMs.byteLength, 0);
  return realNow() + shiftMs[0];
};
