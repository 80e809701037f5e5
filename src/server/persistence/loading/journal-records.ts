/**
 * Applies the records of Skein's own journals. These records are the effects of commands that succeeded, so a record
 * that fails indicates a bug, and later records would be applied to the wrong state. Startup is aborted in that case.
 * (Records written by a Redis server may legitimately fail, see redis-records.ts.)
 */

import { dirname } from 'node:path';
import { RECORD_EXCEEDS_HEAP } from '../../../engine/api/budget.ts';
import { FROM_FILE } from '../../../engine/api/origin.ts';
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
    let error = applier.route(command, args, db, this.shard);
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
