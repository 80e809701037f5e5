/**
 * Applies the records of Skein's own journals. These records are the effects of commands that succeeded, so a record
 * that fails indicates a bug, and later records would be applied to the wrong state. Startup is aborted in that case.
 * Records may legitimately fail after an OMISSION record, and if a Redis server has written them (redis-records.ts).
 */

import { dirname } from 'node:path';
import { RECORD_EXCEEDS_HEAP } from '../../../engine/api/budget.ts';
import { FROM_FILE } from '../../../engine/api/origin.ts';
import { OMISSION } from '../../../engine/api/records/journal-sink.ts';
import { isPartRecord, MISSING_PARTS, PartCollector, restoreOf } from '../../../engine/api/records/part-records.ts';
import { DONE } from '../../../engine/api/session/verdict.ts';
import { FIRST_ATTEMPT, waitingAttempt } from '../../../engine/dispatch/acquire/attempt.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import {
  describeFailedRecord,
  HalfAppliedError,
  NO_SUCH_DATABASE,
  RecordApplier,
  takeReplyError,
} from '../../../engine/dispatch/run/record-applier.ts';
import type { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { BadRecordError } from '../../../storage/files/damage.ts';
import type { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';

/** Applies the journal records of one shard, and throws BadRecordError for one that fails. */
export class JournalRecords {
  /** The records that were skipped because they failed after an OMISSION record, and a description of the first. */
  readonly skipped = { count: 0, first: '' };
  private hasOmission = false;
  private readonly executor: Executor;
  private readonly applier: RecordApplier;
  private readonly access: ShardAccess;
  private readonly shard: number;
  private readonly reply = new ReplyWriter();
  private readonly parts: PartCollector;
  /** The value of an end record that has to be retried. */
  private build: PayloadBuild | null = null;

  /** `executor` must not journal, and its clock must be at 0. */
  constructor(executor: Executor, access: ShardAccess, shard: number) {
    this.executor = executor;
    this.applier = new RecordApplier(executor, FROM_FILE);
    this.access = access;
    this.shard = shard;
    this.parts = new PartCollector(access.spaces[shard]);
  }

  /**
   * Applies the record that starts at `offset` in the file `path`. Returns false if the latch is busy or the server's
   * state has changed; the caller must then retry. Throws BadRecordError if the record fails. A failed record has
   * changed no data, unless the error's `cause` is a HalfAppliedError.
   */
  apply(db: number, args: Args, path: string, offset: number, attempt = FIRST_ATTEMPT): boolean {
    const { executor, applier, reply } = this;
    const command = executor.commands.lookupOwn(args);
    if (command === null && isPartRecord(args)) return this.applyPart(db, args, path, offset);
    if (command === null && args.count === 1 && args.textPrefix(0, OMISSION.length + 1) === OMISSION) {
      this.hasOmission = true;
      return true;
    }
    let error = applier.route(command, args, db, this.shard);
    const isValid = error === null;
    let cause: HalfAppliedError | undefined;
    try {
      const bits = this.access.stateBits();
      if (error === null && applier.apply(command!, args, db, reply, bits, attempt) !== DONE) return false;
      error ??= takeReplyError(reply);
    } catch (thrown) {
      if (!(thrown instanceof HalfAppliedError)) throw thrown;
      cause = thrown;
      error = thrown.message;
    }
    if (error === null) return true;
    const message = describeFailedRecord(executor, command, args, db, error);
    if (this.hasOmission && isValid && cause === undefined && dependsOnData(error)) {
      if (this.skipped.count++ === 0) this.skipped.first = message;
      return true;
    }
    throw Object.assign(new BadRecordError(path, offset, message, advice(path, error)), { cause });
  }

  private applyPart(db: number, args: Args, path: string, offset: number): boolean {
    const build = this.build ?? this.parts.add(args);
    const restore = restoreOf(args);
    this.build = null;
    if (restore === null) return true;
    if (build === null) throw new BadRecordError(path, offset, MISSING_PARTS, advice(path, MISSING_PARTS));
    if (this.apply(db, restore, path, offset, waitingAttempt(false, null, build))) return true;
    this.build = build;
    return false;
  }
}

/** Returns false if a record has failed because of this server's memory or settings. It must not be skipped then. */
function dependsOnData(error: string): boolean {
  return error !== RECORD_EXCEEDS_HEAP && !error.startsWith('OOM ') && !error.includes(NO_SUCH_DATABASE);
}

function advice(path: string, error: string): string {
  if (error === RECORD_EXCEEDS_HEAP) return 'The file is not damaged.';
  if (error.startsWith('OOM ')) return 'The data needs more memory than this machine has.';
  const directory = dirname(dirname(path));
  const fix =
    `skein check --replay ${directory} lists all such records. With --fix it skips them and keeps the old files ` +
    '(docs/guide/server.md, "A record that cannot be applied").';
  return error.includes(NO_SUCH_DATABASE)
    ? `Raise the setting databases if it has been lowered. Otherwise: ${fix}`
    : fix;
}
