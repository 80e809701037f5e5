/**
 * Runs the requests of a client that uses CLIENT ONCE or CLIENT SNAPSHOT. A request is a command, a script or EXEC, and
 * runs as a compound operation:
 *
 *   collect its shards ──► latch ──► answers? a stored reply, a conflict, an error ──► it runs ──► finish ──► CompoundOperation.end
 *
 * Invariant 1: a request that has to wait, or a script that restarts, has not changed any mode state yet.
 */

import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { type Command, withHandlers } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { databaseAfter } from '../../api/session/permission.ts';
import { BAD_ONCE, type Session } from '../../api/session/session.ts';
import { BUSY, DONE, type ExecutionResult } from '../../api/session/verdict.ts';
import { FLAG } from '../../api/spec/spec.ts';
import type { Attempt } from '../acquire/attempt.ts';
import { flagsWithScript, type GateFacts, isPaused, refuseByFlags } from '../admit/gate.ts';
import { routeError, SEVERAL_SHARDS } from '../admit/shard-router.ts';
import type { CompoundOperation } from '../run/compound-operation.ts';
import type { Executor } from '../run/executor.ts';
import { hasUnnamedKeys, ONLY_IN_EXEC, UNNAMED_KEYS } from '../run/versioned-commands.ts';
import { ClientSnapshot, type ClientViews, ENDED } from './client-views.ts';
import { OnceRecord } from './once-record.ts';

const NO_WRITE = 'ERR CLIENT ONCE must be followed by a write command, a script or a transaction';
const AFTER_BAD_ONCE = 'ERR The request was not executed because the preceding CLIENT ONCE failed';
const HISTORY_IS_FIXED = 'SNAPSHOT A connection cannot write after CLIENT SNAPSHOT AT';
const NO_TRACKING = 'SNAPSHOT A connection with CLIENT TRACKING cannot read a snapshot';

/**
 * How much one worker's stored replies may still grow while maxmemory is exceeded, so that clients can keep draining
 * their queues.
 */
const SPARE_BYTES = 2 * 2 ** 20;

type KeyVisitor = (shard: number, db: number, hash: number, key: Buffer, isWritten: boolean) => boolean;

/** Returns the error for a command that cannot follow CLIENT ONCE, or null. */
export function refuseByMode(session: Session, command: Command): string | null {
  if (session.onceNumber === 0 || command.spec.duringMulti !== undefined) return null;
  return command.isScript || (command.isWrite && command.run !== null) ? null : NO_WRITE;
}

/** Returns true if the command is a data command that reads or writes keys, as opposed to a script or EXEC. */
export function usesKeys(command: Command): boolean {
  return command.run !== null && (command.flagBits & (FLAG.write | FLAG.readonly)) !== 0;
}

/** Applies CLIENT ONCE and CLIENT SNAPSHOT to one request at a time, under the latches of a CompoundOperation. */
export class SessionModes {
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly compound: CompoundOperation;
  private readonly facts: GateFacts;
  private readonly readViews: ClientViews;
  private spareBytes = SPARE_BYTES;
  // These fields describe the running request.
  private session!: Session;
  private command!: Command;
  /** The arguments of the command, or null for EXEC. */
  private args: Args | null = null;
  private once: OnceRecord | null = null;
  /** True if the request is an EXEC that writes while a snapshot is open. Such an EXEC closes the snapshot. */
  private commits = false;

  constructor(parts: { executor: Executor; compound: CompoundOperation; facts: GateFacts; readViews: ClientViews }) {
    this.executor = parts.executor;
    this.ctx = parts.executor.ctx;
    this.compound = parts.compound;
    this.facts = parts.facts;
    this.readViews = parts.readViews;
  }

  /** Works like Transactions.run for a command with `usesKeys`. */
  run(
    session: Session,
    command: Command,
    args: Args,
    reply: ReplyWriter,
    gateBits: number,
    attempt: Attempt,
  ): ExecutionResult {
    const { compound, executor, ctx } = this;
    const shard = executor.router.route(command.wide ?? command, args, session.db);
    if (shard < SEVERAL_SHARDS) {
      reply.error(routeError(shard));
      return DONE;
    }
    compound.collected.clear();
    for (let i = 0; i < ctx.commandShards.count; i++) compound.collected.add(ctx.commandShards.ids[i]);
    this.begin(session, command, args);
    const outcome = this.latchCollected(reply, command.isWrite, gateBits, attempt);
    if (outcome !== DONE) return outcome;
    const mark = reply.pos;
    if (!this.answers(reply)) {
      if (compound.runNested(command, args, reply, session.db, session.noTouch) !== DONE) {
        // Route again: SCAN selects its shards by their key counts, which changed before the latches were acquired.
        compound.releaseLatches();
        return this.run(session, command, args, reply, gateBits, attempt);
      }
      this.finish(reply, mark);
    }
    if (compound.end(reply, command, mark) && !command.handsOut) executor.dependencies.written.add(mark);
    return DONE;
  }

  /** Begins a request. Call it after its shards are collected. */
  begin(session: Session, command: Command, args: Args | null): void {
    this.session = session;
    this.command = command;
    this.args = args;
    this.commits = args === null && session.readView !== null && this.commands().some((one) => this.mayWrite(...one));
    this.once = session.onceNumber > 0 ? new OnceRecord(this.ctx, session, this.commands()) : null;
    if (this.once !== null) this.compound.collected.add(this.once.ks.shard);
  }

  /** Works like CompoundOperation.latchCollected. It also returns BUSY while a large old value is copied. */
  latchCollected(reply: ReplyWriter, writes: boolean, gateBits: number, attempt: Attempt): ExecutionResult {
    const { compound, executor, once } = this;
    const snapshot = this.session.readView instanceof ClientSnapshot ? this.session.readView : null;
    // Storing the CLIENT ONCE record is a write, so a write pause applies even if the request only reads.
    if (snapshot?.isCopying || (once !== null && isPaused(FLAG.write, gateBits))) {
      if (attempt.priority) executor.latching.leavePriority();
      return BUSY;
    }
    this.readViews.trimCopies();
    const outcome = compound.latchCollected(reply, writes || once !== null, gateBits, attempt);
    if (outcome === DONE && compound.hasLocks && this.needsLockedKey()) return compound.waitForLocks();
    if (outcome !== DONE || snapshot === null || this.prepare(snapshot)) return outcome;
    compound.releaseLatches();
    return BUSY;
  }

  /** Returns true if the request needs a key that MIGRATE has locked. EXEC and scripts check their own keys. */
  private needsLockedKey(): boolean {
    const { once, args, executor } = this;
    if (once !== null && executor.locks.isLocked(once.key, 0, once.key.length)) return true;
    return args !== null && executor.locks.blocksCommand(this.command, args);
  }

  private prepare(snapshot: ClientSnapshot): boolean {
    const isReady = this.everyKey(
      (shard, db, hash, key, isWritten) => isWritten || snapshot.prepare(shard, db, hash, key),
    );
    snapshot.owner.isPreparing = !isReady;
    return isReady;
  }

  /** If the request must not run, writes its stored reply or an error and returns true. The latches must be held. */
  answers(reply: ReplyWriter): boolean {
    const { session, executor } = this;
    const answer = this.answerOnce(reply.resp) ?? this.refuseInView();
    if (answer === null) {
      executor.versioned.readView = session.readView;
      executor.versioned.writable.clear();
      return false;
    }
    if (typeof answer === 'string') reply.error(answer);
    else reply.raw(answer, 0, answer.length);
    this.showAllChanges();
    return true;
  }

  /**
   * Makes the reply wait until all latched shards are durable, because it reveals changes that this request's commands
   * did not make (rule "durable before visible").
   */
  private showAllChanges(): void {
    for (const shard of this.executor.latched.shards) this.executor.dependencies.touch(shard);
  }

  private answerOnce(resp: number): Buffer | string | null {
    const { once, facts, session } = this;
    if (once === null) return session.onceNumber === BAD_ONCE ? AFTER_BAD_ONCE : null;
    const refusal = refuseByFlags(FLAG.write | FLAG.allow_busy, facts, facts.stateBits());
    return refusal ?? once.answer(resp, facts.overMemory());
  }

  private refuseInView(): string | null {
    const { readView, tracking } = this.session;
    if (readView === null) return null;
    // A client-side cache would keep an old value forever, because that value's invalidation has already happened.
    if (tracking !== null) return NO_TRACKING;
    if (!(readView instanceof ClientSnapshot)) return this.commits || this.command.isWrite ? HISTORY_IS_FIXED : null;
    if (this.command.isWrite) return ONLY_IN_EXEC;
    if (!this.commits) return readView.hasEnded() ? ENDED : null;
    return this.commands().some(([command, args]) => command.isWrite && hasUnnamedKeys(command, args))
      ? UNNAMED_KEYS
      : null;
  }

  /**
   * Returns true if a key that EXEC writes has changed since the snapshot: the first committer wins. Call it after
   * `answers`.
   */
  hasConflict(): boolean {
    if (!this.commits) return false;
    const snapshot = this.session.readView as ClientSnapshot;
    const { writable } = this.executor.versioned;
    const isFirst: KeyVisitor = (shard, db, hash, key, isWritten) => {
      if (!isWritten) return true;
      writable.add(hash);
      return !snapshot.hasChanged(this.ctx, shard, db, hash, key);
    };
    if (!snapshot.hasEnded() && this.everyKey(isFirst)) return false;
    this.showAllChanges();
    return true;
  }

  /**
   * Stores the CLIENT ONCE record, if any, for the request whose reply begins at `mark`. `isWhole` is false if part of
   * the reply arrives later from another thread; the reply is then not stored.
   */
  finish(reply: ReplyWriter, mark: number, isWhole = true): void {
    const { once, executor } = this;
    this.args = null;
    if (once === null) return;
    // Do not store replies of admin commands such as CONFIG GET, because any user who may read all keys could see them.
    const hasSecrets = this.session.multi?.commands.some(({ flagBits }) => (flagBits & FLAG.admin) !== 0);
    if (!this.facts.overMemory()) this.spareBytes = SPARE_BYTES;
    try {
      this.spareBytes -= once.store(reply, mark, isWhole && !hasSecrets, Math.max(this.spareBytes, 0));
    } catch (error) {
      executor.poison(error);
    }
    executor.dependencies.touch(once.ks.shard);
  }

  /** Closes the snapshot after an EXEC that writes. Call it when EXEC has released its latches. */
  endTransaction(): void {
    if (this.commits) this.session.closeView();
  }

  // ---- the commands and keys of the request

  private *commands(): Generator<[Command, Args]> {
    if (this.args !== null) return yield [this.command, this.args];
    for (const [command, args] of this.session.multi!.calls()) yield [withHandlers(command), args];
  }

  private mayWrite(command: Command, args: Args): boolean {
    if (!command.isScript) return command.isWrite;
    return (
      this.args === null && (flagsWithScript(this.session.server.scripting, command, args) & FLAG.may_replicate) !== 0
    );
  }

  /** Visits the keys that the request names, until `visit` returns false. Their shards are latched. */
  private everyKey(visit: KeyVisitor): boolean {
    const { router } = this.executor;
    let { db } = this.session;
    for (const [command, args] of this.commands()) {
      db = databaseAfter(this.session, command, args, db);
      const keys = command.isScript || usesKeys(command) ? router.keysOf(command, args) : 0;
      const isWritten = this.mayWrite(command, args);
      for (let i = 0; i < keys; i++) {
        const arg = router.keyArgs[i];
        const shard = router.locateAhead(args, arg);
        args.located = 0;
        // Skip a key that is too long: its command has no latches and will fail.
        if (shard < 0 || !this.executor.latched.has(shard)) continue;
        if (!visit(shard, db, args.keyHash, args.buf.subarray(args.starts[arg], args.ends[arg]), isWritten))
          return false;
      }
    }
    return true;
  }
}
