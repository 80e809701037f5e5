import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { ServerProcess } from './server-process.ts';

/**
 * Limits the server process (RLIMIT_DATA) to `bytes` more memory than it has committed now. `Infinity` removes the
 * limit.
 */
export function allowMore({ pid }: ServerProcess, bytes: number): void {
  const committed = Number(/VmData:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) * 1024;
  execFileSync('prlimit', ['--pid', String(pid), `--data=${bytes === Infinity ? 'unlimited' : committed + bytes}:`]);
}
