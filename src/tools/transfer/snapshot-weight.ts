/** Keeps a backup from being replaced by a far smaller one, as from a source that has lost its volume. */

import type { Files } from '../../env/files.ts';
import type { Platform } from '../../env/host.ts';
import { runToEnd } from '../../env/pauses.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { RdbFileReader } from '../../storage/files/rdb/rdb-file-reader.ts';
import { RdbWalk } from '../../storage/files/rdb/rdb-walk.ts';
import { sizeOf } from '../../storage/files/record-survey.ts';
import { skipRdbValue } from '../../storage/keyspace/data-type-table.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { DamagedRdbError } from '../../storage/types/encodings/rdb-reader.ts';
import { BackupError } from './sync-link.ts';
import { runInSlices } from './verified-file.ts';

/** The suffix under which the smaller backup is saved instead. */
export const SMALLER_SUFFIX = '.smaller';
const FAR_LARGER = 4;
/** Below this size, only the keys are compared, because one value can be most of the bytes. */
const MIN_COMPARED_BYTES = 64 << 10;
const ENTRIES_PER_STEP = 256;

/** The unexpired keys of RDB data, and the bytes of their values. */
export interface Weight {
  /** Null if Skein cannot read the file. `bytes` is then its size. */
  readonly keys: number | null;
  readonly bytes: number;
}

class Scale extends RdbWalk {
  keys = 0;
  bytes = 0;
  private readonly nowMs: number;

  constructor(reader: RdbFileReader, nowMs: number) {
    super(reader, Number.POSITIVE_INFINITY);
    this.nowMs = nowMs;
    this.skipKey = () => void this.keys++;
  }

  protected override entry(rdbType: number): void {
    const start = this.reader.offset;
    skipRdbValue(rdbType, this.reader);
    if (this.expiry !== NO_EXPIRY && this.expiry <= this.nowMs) return;
    this.keys++;
    this.bytes += this.reader.offset - start;
  }
}

function* weighSteps(files: Files, path: string, nowMs: number): Generator<void, Weight, void> {
  let reader: RdbFileReader | undefined;
  try {
    const scale = new Scale((reader = new RdbFileReader(files, path)), nowMs);
    for (let entries = 1; !scale.next(); entries++) if (entries % ENTRIES_PER_STEP === 0) yield;
    return { keys: scale.keys, bytes: scale.bytes };
  } catch (error) {
    if (!(error instanceof DamageError || error instanceof DamagedRdbError)) throw error;
    return { keys: null, bytes: sizeOf(files, path) };
  } finally {
    reader?.close();
  }
}

/** Weighs an RDB file at the Unix time `nowMs`. Throws system errors. */
export const weighSnapshot = (files: Files, path: string, nowMs: number): Weight =>
  runToEnd(weighSteps(files, path, nowMs));

async function weighAll(host: Platform, paths: readonly string[], nowMs: number): Promise<Weight> {
  let total: Weight = { keys: 0, bytes: 0 };
  for (const path of paths) {
    const { keys, bytes } = await runInSlices(host, weighSteps(host.files, path, nowMs));
    total = { keys: keys === null || total.keys === null ? null : keys + total.keys, bytes: bytes + total.bytes };
  }
  return total;
}

function weightText({ keys, bytes }: Weight): string {
  const count = keys === null ? '' : `${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'} and `;
  return `${count}${bytes.toLocaleString('en-US')} bytes of values`;
}

/** Returns a sentence if the snapshots `old` have far more data than `fresh`, otherwise null. Throws system errors. */
export async function describeShrinking(
  host: Platform,
  old: readonly string[],
  fresh: readonly string[],
): Promise<string | null> {
  const [existing, nowMs] = [old.filter((path) => host.files.exists(path)), host.realClock.wallMs()];
  if (existing.length === 0) return null;
  const [before, after] = [await weighAll(host, existing, nowMs), await weighAll(host, fresh, nowMs)];
  const hasFewerKeys = before.keys !== null && after.keys !== null && before.keys > FAR_LARGER * after.keys;
  if (!hasFewerKeys && before.bytes <= Math.max(FAR_LARGER * after.bytes, MIN_COMPARED_BYTES)) return null;
  return `The source has only ${weightText(after)}, but ${existing.join(', ')} has ${weightText(before)}.`;
}

/**
 * If the backup `path` is far larger than the new one in `temporary`, saves the new one beside it and throws
 * BackupError. `advice` completes the sentence that tells how to replace the backup.
 */
export async function keepLargerBackup(host: Platform, path: string, temporary: string, advice: string): Promise<void> {
  const shrinking = await describeShrinking(host, [path], [temporary]);
  if (shrinking === null) return;
  host.files.rename(temporary, path + SMALLER_SUFFIX);
  throw keptError(shrinking, path + SMALLER_SUFFIX, advice);
}

/** Returns the error for a backup that was saved as `smaller`. */
export function keptError(shrinking: string, smaller: string, advice: string): BackupError {
  return new BackupError(
    `${shrinking} That backup is kept, and the new one is ${smaller}. If the source has lost no data, ${advice}.`,
  );
}
