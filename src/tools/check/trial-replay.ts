/** A dry-run replay that skips and reports failing records instead of stopping. It modifies no file. */
import { RECORD_EXCEEDS_HEAP } from '../../engine/api/budget.ts';
import { HalfAppliedError } from '../../engine/dispatch/run/record-applier.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { DataSetError } from '../../storage/files/data-set.ts';
import { LostDurableDataError } from '../../storage/files/greatest-cut.ts';
import { FileTooLargeError } from '../../storage/files/rdb/rdb-load.ts';
import type { OfflineData } from './offline-data.ts';

export interface SkippedRecord {
  readonly path: string;
  readonly offset: number;
  /** Names the command, its keys and its error. */
  readonly message: string;
}

export interface Replayed {
  readonly data: OfflineData;
  /** Describes the missing keys if the files are valid but contain only part of the data. */
  readonly gap?: string;
  /** The skipped records, in the order of the replay. */
  readonly skipped: readonly SkippedRecord[];
  /** What `fix` does, as sentences for the operator. */
  readonly plan: string;
  /**
   * Replaces the files by the data of this replay. Returns sentences for the operator. Throws ReplayRefusedError and
   * system errors.
   */
  fix(): string;
}

/** The replay or its fix cannot be performed. The message explains why. */
export class ReplayRefusedError extends Error {}

/** Returns true for replay errors that are caused by the files, as opposed to bugs. */
export function isReplayError(error: unknown): error is Error {
  const kinds = [ReplayRefusedError, DamageError, DataSetError, LostDurableDataError, FileTooLargeError];
  return kinds.some((kind) => error instanceof kind);
}

/** One replay attempt. It collects the records that the attempt skips. */
export class Trial {
  readonly skipped: SkippedRecord[] = [];
  /** The error messages of the records that were half applied in earlier attempts, keyed by `path:offset`. */
  private readonly halfApplied: Map<string, string>;

  constructor(halfApplied: Map<string, string>) {
    this.halfApplied = halfApplied;
  }

  /**
   * Adds a record to `skipped`. Throws ReplayRefusedError instead if the record is valid, and failed only because this
   * machine has too little memory.
   */
  skip(path: string, offset: number, message: string): void {
    if (message.endsWith(RECORD_EXCEEDS_HEAP)) throw new ReplayRefusedError(`${message} (${path}, byte ${offset})`);
    if (/ in database \d+: OOM /.test(message))
      throw new ReplayRefusedError(`the data needs more memory than this machine has (${path}, byte ${offset})`);
    this.skipped.push({ path, offset, message });
  }

  /**
   * If the record or log entry at `offset` was half applied in an earlier attempt, adds it to `skipped` and returns
   * true.
   */
  skipIfHalfApplied(path: string, offset: number): boolean {
    const message = this.halfApplied.size === 0 ? undefined : this.halfApplied.get(`${path}:${offset}`);
    if (message !== undefined) this.skip(path, offset, message);
    return message !== undefined;
  }

  /**
   * Aborts this attempt, because the record or log entry at `offset` failed in the middle of a change and left the data
   * inconsistent. The next attempt skips it.
   */
  abandon(path: string, offset: number, message: string): never {
    this.halfApplied.set(`${path}:${offset}`, message);
    throw new HalfAppliedError(message);
  }
}

/** Repeats `attempt`, which must start from empty data each time, until no record fails in the middle of a change. */
export function replayByTrial(attempt: (trial: Trial) => Replayed): Replayed {
  const halfApplied = new Map<string, string>();
  for (;;) {
    const knownCount = halfApplied.size;
    try {
      return attempt(new Trial(halfApplied));
    } catch (error) {
      if (halfApplied.size === knownCount) throw error;
    }
  }
}
