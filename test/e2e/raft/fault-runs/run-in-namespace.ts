/** Starts a fault run in a separate process with its own network namespace. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { canMakeDisks } from '../../crash/loop-disk.ts';
import type { RunPlan } from './run-plan.ts';
import { canMakeBridges } from './switched-network.ts';

/** The minimum number of operations per second in a valid run. */
export const MIN_RATE = 100;
const ONE_FAULT_RUN = new URL('one-fault-run.ts', import.meta.url);

export interface PassedRun {
  readonly seconds: number;
  readonly operations: number;
  readonly faults: readonly string[];
  readonly leaderChanges: number;
  readonly longestWait?: { readonly what: string; readonly seconds: number };
  /** Counts of transactions by kind, of client errors by code, and of the faults' effects in the server logs. */
  readonly counts: Readonly<Record<string, number>>;
}

export type RunResult = PassedRun | { readonly failure: string; readonly logs: string };

export async function canRunFaults(): Promise<boolean> {
  return canMakeBridges() && canMakeDisks();
}

/** Runs `program` with the plan and returns its result. `flags` are additional options for unshare(1). */
export async function runInNamespace(plan: RunPlan, program = ONE_FAULT_RUN, ...flags: string[]): Promise<RunResult> {
  const node = [process.execPath, ...(plan.nodeOptions ?? []), fileURLToPath(program), JSON.stringify(plan)];
  const args = ['--pdeathsig', 'TERM', 'unshare', '--net', ...flags, ...node];
  const { stdout } = await promisify(execFile)('setpriv', args, { maxBuffer: 1 << 28 });
  return JSON.parse(stdout);
}

/** Returns whether the run had enough operations, faults and leader changes to be meaningful. */
export function isValid({ operations, seconds, faults, leaderChanges }: PassedRun): boolean {
  return operations >= MIN_RATE * seconds && faults.length >= 10 && leaderChanges >= 1;
}
