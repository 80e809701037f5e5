/**
 * Counts the injected faults by kind, and the acknowledged writes that were verified. tally-total.ts prints the totals
 * at the end of the run, because a harness that checks nothing would pass too.
 */
import { appendFileSync } from 'node:fs';

/** Name of the environment variable that contains the tally file's path. tally-total.ts sets it. */
const TALLY_FILE = 'SKEIN_FAULT_TALLY';
/** Label under which verified writes are recorded in the tally file. */
const CHECKED = 'acknowledged writes checked';

export function recordFaults(kind: string, count = 1): void {
  const path = process.env[TALLY_FILE];
  if (path !== undefined) appendFileSync(path, `${count} ${kind}\n`);
}

/** Records that this many acknowledged writes were found after a fault. */
export function recordChecked(count: number): void {
  recordFaults(CHECKED, count);
}
