/** A recorded workload, and its file. It holds numbers and names of commands, nothing else. */
import { readFileSync, writeFileSync } from 'node:fs';
import { systemReason, UsageError } from '../cli/option-values.ts';
import { DURABILITIES, type Durability } from './trial-settings.ts';
import { checkWorkload, sharesText, sumOf, USUAL_WORKLOAD, type Workload } from './workload.ts';

const FORMAT = 'skein-workload 1';

export interface Recording {
  readonly workload: Workload;
  /** The server's durability, or null if it is not known. */
  readonly fsync: Durability | null;
  /** Calls of commands that the load generator cannot send. */
  readonly notImitated: Readonly<Record<string, number>>;
}

/** Writes a recording to a new file. It throws if the file exists. */
export function saveRecording(path: string, recording: Recording): void {
  writeFileSync(path, `${JSON.stringify({ format: FORMAT, ...recording }, null, 2)}\n`, { flag: 'wx' });
}

/** Reads and checks the file of a recording. Throws UsageError. */
export function readRecording(path: string): Recording {
  try {
    const { format, workload: given, fsync = null, notImitated } = JSON.parse(readFileSync(path, 'utf8')) ?? {};
    if (format !== FORMAT) throw new Error(`format must be "${FORMAT}".`);
    if (fsync !== null && !Object.hasOwn(DURABILITIES, fsync))
      throw new Error('fsync must be always, everysec, no or off.');
    const unknown = Object.keys(given ?? {}).find((name) => !(name in USUAL_WORKLOAD));
    if (unknown !== undefined) throw new Error(`a workload has no '${unknown}'.`);
    const workload = { ...USUAL_WORKLOAD, ...given };
    checkWorkload(workload);
    return { workload, fsync, notImitated: { ...notImitated } };
  } catch (error) {
    throw new UsageError(`${path}: ${systemReason(error as Error)}`);
  }
}

/** Returns sentences that say what the imitation lacks. */
export function gapsOf({ workload, notImitated }: Recording): string[] {
  const missing = sumOf(Object.values(notImitated));
  if (missing === 0) return [];
  const total = missing + sumOf(Object.values(workload.mix));
  const gaps = [`Cannot imitate: ${sharesText(notImitated, total)}.`];
  if (Object.keys(notImitated).some((name) => /^(eval|fcall|exec)/.test(name)))
    gaps.push('The commands inside scripts and transactions are sent as plain commands, in a pipeline.');
  if (missing > total / 5) gaps.push('That is much of your load, so check the result with your application.');
  return gaps;
}
