/**
 * The short way for a command that nobody else has to hear of: it has one key, and there is no journal, monitor,
 * subscriber of events, watch or blocked client, and for a write no replica. That is the usual call of a cache or an
 * embedded replica. GET changes nothing, so it also goes this way beside a journal that has nothing left to store.
 *
 * Invariant: a command that could be refused, have to wait, or have to be reported to a client goes to the dispatcher,
 * before anything has changed.
 */
import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import type { Command } from '../../engine/api/command.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Dispatcher } from '../../engine/dispatch/dispatcher.ts';
import type { Executor } from '../../engine/dispatch/executor.ts';
import type { ThreadFacts } from '../../engine/dispatch/gate.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { COMMANDS } from '../../features/list.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { GENERATION_BITS, PROCESS_BITS } from '../../storage/shard/shared-memory.ts';
import { textOf } from './reply-values.ts';

// The compiler turns constants of this module into immediates.
const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
const LATCH_HOLDS = COUNTER.latchHolds;
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const STRING = TYPE_STRING;
const GENERATION = GENERATION_BITS;
const PROCESS = PROCESS_BITS;
/** Longer commands may have values that are copied or built outside the latch. */
const MAX_BYTES = 16 * 1024;

/** Runs such commands on the server's thread. It takes and releases the latch itself. */
export class QuietCommands {
  readonly getCommand = COMMANDS.byName('GET')!;
  private readonly worker: WorkerThread;
  private readonly dispatcher: Dispatcher;
  private readonly executor: Executor;
  private readonly facts: ThreadFacts;
  /** All shards have a journal, or none has. */
  private readonly journals: readonly Journal[];
  /** The number of calls until the next timed one, by command id (CommandTiming). */
  private readonly untimedCalls: Int32Array;
  /** With `rename-command` only the dispatcher knows which command a name stands for. */
  private readonly hasRenames: boolean;

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.dispatcher = worker.dispatcher;
    this.executor = worker.executor;
    this.facts = worker.deps.facts;
    this.journals = worker.durability.journals;
    this.untimedCalls = worker.timing.countdown;
    this.hasRenames = worker.settings.text('rename-command') !== '';
  }

  /** Runs a command of the program's own client, outside a transaction. Returns false if the dispatcher has to. */
  run(session: Session, command: Command, args: Args, reply: ReplyWriter): boolean {
    const { executor, worker } = this;
    const latch = this.journals[0].enabled ? null : this.enter(session, command, args);
    if (latch === null) return false;
    // The check is repeated (rule "decide under the latch").
    if (this.journals[0].enabled) {
      latch.release();
      return false;
    }
    const start = reply.pos;
    const began = this.count(session, command) < 0 ? worker.timing.begin(command.id) : 0;
    worker.pushes.reads.begin(session, false);
    worker.counters[LATCH_HOLDS]++;
    executor.runCommand(command, args, reply);
    executor.publish();
    latch.release();
    if (executor.ctx.large.active) executor.finishLarge(reply, start, command);
    if (began !== 0) worker.timing.end(command, args, began, session);
    this.dispatcher.replies.finish(session, command, start);
    return true;
  }

  /**
   * Answers GET without its handler: the string is made from the shard's memory, so no reply is written and parsed.
   * Returns undefined if the handler has to run, because the call is timed, or the value has expired, is long, is no
   * string, or may not be stored yet.
   */
  get(session: Session, args: Args): string | null | undefined {
    const { getCommand, worker } = this;
    const { ctx } = this.executor;
    const latch = this.untimedCalls[getCommand.id] > 0 ? this.enter(session, getCommand, args) : null;
    if (latch === null) return undefined;
    const shard = ctx.held[0];
    const text = this.isStored(shard) ? this.readString(ctx.spaces[shard], args) : undefined;
    latch.release();
    if (text === undefined) return undefined;
    this.count(session, getCommand);
    worker.counters[text === null ? MISSES : HITS]++;
    worker.server.commandStats.called(getCommand.id, 0, false);
    return text;
  }

  /** Returns true if no reply would have to wait for a latched shard's journal (rule "durable before visible"). */
  private isStored(shard: number): boolean {
    const journal = this.journals[shard];
    if (!journal.enabled) return true;
    const { durability } = this.worker;
    if (journal.undrained() || journal.partsUndrained() || durability.diskBroken()) return false;
    const needsSync = durability.isAlways(shard) || this.executor.ctx.rules?.hasAlways === true;
    return !needsSync || journal.durable() >= journal.latchedHead();
  }

  private readString(ks: Keyspace, args: Args): string | null | undefined {
    const { ctx } = this.executor;
    const h = ks.find(ctx.db, ctx.hashes[1], args.buf, args.starts[1], args.ends[1]);
    if (h === 0) return null;
    if (ks.typeOf(h) !== STRING || ctx.isExpired(ks, h)) return undefined;
    ks.value(h);
    if (ks.vEnd - ks.vStart > MAX_BYTES) return undefined;
    ks.touch(h);
    return textOf(ks.vBuf, ks.vStart, ks.vEnd);
  }

  /** Begins an operation, and returns the latch that it holds. Returns null if the command is not quiet. */
  private enter(session: Session, command: Command, args: Args): Latch | null {
    const { executor } = this;
    // The context still shows the last operation. If that was not quiet, this one is unlikely to be.
    if (!this.isQuiet(command)) return null;
    const bits = this.facts.stateBits();
    if (!this.isOrdinary(command, args, bits)) return null;
    const latch = executor.latching.latches[executor.router.route(command, args, session.db)];
    executor.gateBits = bits & PROCESS;
    if (!latch.tryAcquire()) return null;
    executor.ctx.begin(args, this.worker.reply, session.db, executor.enterShards(), false);
    // The checks are repeated (rule "decide under the latch").
    if (this.isQuiet(command) && executor.isStateUnchanged()) return latch;
    latch.release();
    return null;
  }

  /** Counts a call. The result is negative if the call must be timed. */
  private count(session: Session, command: Command): number {
    this.worker.counters[COMMANDS_PROCESSED]++;
    session.newCommands++;
    session.lastCommand = command.id;
    return --this.untimedCalls[command.id];
  }

  /** Returns true if the context's operation has nothing to report, and need not wait for a replica or the clock. */
  private isQuiet(command: Command): boolean {
    const { ctx, isAhead } = this.executor;
    return ctx.listening === 0 && !(command.isWrite && ctx.records.isStreaming) && !isAhead;
  }

  /** Returns true if the gate would pass the command without any work, and no monitor wants it. */
  private isOrdinary(command: Command, args: Args, bits: number): boolean {
    const { dispatcher } = this;
    return (
      command.fitsPipelineBatch &&
      !command.hasSteps &&
      !this.hasRenames &&
      command.arityFits(args.count) &&
      args.frameEnd <= MAX_BYTES &&
      (bits & (command.gateBits | GENERATION)) === dispatcher.generation &&
      dispatcher.placement === null &&
      !(command.isWrite && this.executor.memory.isLimited) &&
      !this.worker.pushes.log.anyMonitor
    );
  }
}
