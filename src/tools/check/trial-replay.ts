/** A replay that goes on after records that fail, and notes them. It changes no file. */
import { RECORD_EXCEEDS_HEAP } from '../../engine/api/budget.ts';
import { HalfAppliedError } from '../../engine/dispatch/record-errors.ts';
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
  /** Says which keys the files lack, if they are sound but have only a part of the data. */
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

/** The replay, or its fix, cannot be done. The message says why. */
export class ReplayRefusedError extends Error {}

/** Returns true for the errors of a replay that the files cause, and not a bug. */
export function isReplayError(error: unknown): error is Error {
  const kinds = [ReplayRefusedError, DamageError, DataSetError, LostDurableDataError, FileTooLargeError];
  return kinds.some((kind) => error instanceof kind);
}

/** Notes what one attempt skips. */
export class Trial {
  readonly skipped: SkippedRecord[] = [];
  /** The errors of records that have spoilt the data of earlier attempts, by file and offset. */
  private readonly spoilers: Map<string, string>;

  constructor(spoilers: Map<string, string>) {
    this.spoilers = spoilers;
  }

  /**
   * Notes a skipped record. Throws ReplayRefusedError if the record is sound, and only this machine is too small for
   * it.
   */
  skip(path: string, offset: number, message: string): void {
    if (message.endsWith(RECORD_EXCEEDS_HEAP)) throw new ReplayRefusedError(`${message} (${path}, byte ${offset})`);
    if (/ in database \d+: OOM /.test(message))
      throw new ReplayRefusedError(`the data needs more memory than this machine has (${path}, byte ${offset})`);
    this.skipped.push({ path, offset, message });
  }

  /**
   * Returns true, and notes it as skipped, if the record or log entry at `offset` has spoilt the data of an earlier
   * attempt.
   */
  skipsSpoiler(path: string, offset: number): boolean {
    const message = this.spoilers.size === 0 ? undefined : this.spoilers.get(`${path}:${offset}`);
    if (message !== undefined) this.skip(path, offset, message);
    return message !== undefined;
  }

  /** Ends this attempt, because the record or log entry at `offset` has failed in the middle of a change. */
  abandon(path: string, offset: number, message: string): never {
    this.spoilers.set(`${path}:${offset}`, message);
    throw new HalfAppliedError(message);
  }
}

/** Calls `attempt`, which begins with empty data, until no record fails in the middle of a change. */
export function replayByTrial(attempt: (trial: Trial) => Replayed): Replayed {
  const spoilers = new Map<string, string>();
  for (;;) {
    const knownCount = spoilers.size;
    try {
      return attempt(new Trial(spoilers));
    } catch (error) {
      if (spoilers.size === knownCount) throw error;
    }
  }
}
