/** A recorded workload and its file format. The file contains only numbers and command names, no keys or values. */
import { readFileSync, writeFileSync } from 'node:fs';
import { systemReason, UsageError } from '../cli/option-values.ts';
import { DURABILITIES, type Durability } from './trial-settings.ts';
import { checkWorkload, DEFAULT_WORKLOAD, sharesText, sumOf, type Workload } from './workload.ts';

const FORMAT = 'skein-workload 1';
const HOT_KEYS_UNKNOWN =
  'WARNING: the recording does not show which keys were used, so all stored keys are assumed to be equally popular. ' +
  'If a few keys get much of the load, the result is wrong: set --hot-keys and --hot-percent.';

export interface Recording {
  readonly workload: Workload;
  /** The server's durability, or null if it is not known. */
  readonly fsync: Durability | null;
  /** Calls of commands that the load generator cannot send. */
  readonly notImitated: Readonly<Record<string, number>>;
  /** True if the recorder could not track keys, so the even spread over the keys is an assumption. */
  readonly hotKeysUnknown: boolean;
}

/** Writes a recording to a new file. It throws if the file exists. */
export function saveRecording(path: string, recording: Recording): void {
  writeFileSync(path, `${JSON.stringify({ format: FORMAT, ...recording }, null, 2)}\n`, { flag: 'wx' });
}

/** Reads and checks the file of a recording. Throws UsageError. */
export function readRecording(path: string): Recording {
  try {
    const {
      format,
      workload: given,
      fsync = null,
      notImitated,
      hotKeysUnknown,
    } = JSON.parse(readFileSync(path, 'utf8')) ?? {};
    if (format !== FORMAT) throw new Error(`format must be "${FORMAT}".`);
    if (fsync !== null && !Object.hasOwn(DURABILITIES, fsync))
      throw new Error('fsync must be always, everysec, no or off.');
    const unknown = Object.keys(given ?? {}).find((name) => !(name in DEFAULT_WORKLOAD));
    if (unknown !== undefined) throw new Error(`unknown workload field '${unknown}'.`);
    const workload = { ...DEFAULT_WORKLOAD, ...given };
    checkWorkload(workload);
    return { workload, fsync, notImitated: { ...notImitated }, hotKeysUnknown: hotKeysUnknown === true };
  } catch (error) {
    throw new UsageError(`${path}: ${systemReason(error as Error)}`);
  }
}

/** Returns warnings about the parts of the recorded workload that the load generator cannot reproduce. */
export function gapsOf({ workload, notImitated, hotKeysUnknown }: Recording): string[] {
  const gaps = hotKeysUnknown ? [HOT_KEYS_UNKNOWN] : [];
  const missing = sumOf(Object.values(notImitated));
  if (missing === 0) return gaps;
  const total = missing + sumOf(Object.values(workload.mix));
  gaps.push(`Cannot imitate: ${sharesText(notImitated, total)}.`);
  if (Object.keys(notImitated).some((name) => /^(eval|fcall|exec)/.test(name)))
    gaps.push('The commands inside scripts and transactions are sent as plain commands, in a pipeline.');
  if (missing > total / 5)
    gaps.push('These commands are a large part of your load, so check the result with your application.');
  return gaps;
}
