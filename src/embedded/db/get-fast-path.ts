/**
 * The fast path of `db.get`, the only execution path that runs no handler (see src/engine/dispatch). It decodes a short
 * string straight from the shard's memory, so no reply is written and parsed.
 *
 * Invariant: a GET that could be refused, have to wait, be timed, or be reported to a client goes to the dispatcher.
 */

import type { Session } from '../../engine/api/session/session.ts';
import { passesGate, type ThreadFacts } from '../../engine/dispatch/admit/gate.ts';
import type { Dispatcher } from '../../engine/dispatch/dispatcher.ts';
import type { Executor } from '../../engine/dispatch/run/executor.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { COMMANDS } from '../../features/list.ts';
import type { Args } from '../../resp/args.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { GENERATION_BITS } from '../../storage/shard/shared-memory.ts';
import { textOf } from './reply-values.ts';

// Module-level copies of imported constants, which the compiler can inline as immediates.
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const GENERATION = GENERATION_BITS;
/**
 * The size limit for the request and the value. Longer values go through the dispatcher, which copies them outside the
 * latch.
 */
const MAX_BYTES = 16 * 1024;

/** Answers GET on the server's thread. It acquires and releases the latch itself. */
export class GetFastPath {
  readonly command = COMMANDS.byName('GET')!;
  private readonly worker: WorkerThread;
  private readonly dispatcher: Dispatcher;
  private readonly executor: Executor;
  private readonly facts: ThreadFacts;
  private readonly journals: readonly Journal[];

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.dispatcher = worker.dispatcher;
    this.executor = worker.executor;
    this.facts = worker.deps.facts;
    this.journals = worker.durability.journals;
  }

  /** Returns the value, null for a missing key, or undefined if the dispatcher must run the command. */
  get(session: Session, args: Args): string | null | undefined {
    const { command, worker, executor } = this;
    const { ctx } = executor;
    const bits = this.facts.stateBits();
    if (!this.admits(session, args, bits)) return undefined;
    const shard = executor.router.route(command, args, session.db);
    if (!executor.latched.tryAcquire(shard)) return undefined;
    ctx.begin(args, worker.reply, session.db, executor.time.enter(), false);
    const mayRead =
      ctx.listening === 0 &&
      !executor.time.isOperationAhead &&
      executor.latching.isStateUnchanged(bits) &&
      this.isStored(shard);
    const text = mayRead ? this.readString(ctx.spaces[shard], args) : undefined;
    executor.latched.release();
    if (text === undefined) return undefined;
    worker.counters[text === null ? MISSES : HITS]++;
    this.dispatcher.calls.countUnobservedCall(session, command);
    return text;
  }

  private admits(session: Session, args: Args, bits: number): boolean {
    const { command, dispatcher } = this;
    return (
      dispatcher.calls.isUnobserved(command) &&
      // `ctx` still describes the previous operation. If that operation had listeners, this GET probably has listeners
      // as well.
      this.executor.ctx.listening === 0 &&
      args.frameEnd <= MAX_BYTES &&
      (bits & GENERATION) === dispatcher.generation &&
      dispatcher.placement === null &&
      passesGate(session, command, args, bits)
    );
  }

  /**
   * Returns true if no reply would have to wait for the shard's journal (rule "durable before visible"). The caller
   * must hold the shard's latch.
   */
  private isStored(shard: number): boolean {
    const journal = this.journals[shard];
    if (!journal.enabled) return true;
    const { durability } = this.worker;
    if (journal.undrained() || durability.diskBroken()) return false;
    const needsSync = durability.isAlways(shard) || this.executor.ctx.rules?.hasAlways === true;
    return !needsSync || journal.durable() >= journal.latchedHead();
  }

  private readString(ks: Keyspace, args: Args): string | null | undefined {
    const { ctx } = this.executor;
    const h = ks.find(ctx.db, ctx.hashes[1], args.buf, args.starts[1], args.ends[1]);
    if (h === 0) return null;
    if (ks.typeOf(h) !== TYPE_STRING || ctx.isExpired(ks, h)) return undefined;
    if (!ks.quickValue(h) || ks.vEnd - ks.vStart > MAX_BYTES) return undefined;
    ks.touch(h);
    return textOf(ks.vBuf, ks.vStart, ks.vEnd);
  }
}
