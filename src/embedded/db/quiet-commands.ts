/**
 * The short way for a command that nobody else has to hear of: it has one key, and there is no journal, replica, monitor, subscriber of events,
 * watch or blocked client. That is the usual call of a cache, and leaving out the dispatcher's other work saves a tenth of its time.
 *
 * Invariant: a command that could be refused, have to wait, or have to be published goes to the dispatcher, before anything has changed.
 */
import type { Command } from '../../engine/api/command.ts';
import type { Session } from '../../engine/api/session.ts';
import type { Dispatcher } from '../../engine/dispatch/dispatcher.ts';
import type { Executor } from '../../engine/dispatch/executor.ts';
import type { ThreadFacts } from '../../engine/dispatch/gate.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { GENERATION_BITS, PROCESS_BITS } from '../../storage/shard/shared-memory.ts';

// The compiler turns constants of this module into immediates.
const COMMANDS_PROCESSED = COUNTER.commandsProcessed;
const GENERATION = GENERATION_BITS;
const PROCESS = PROCESS_BITS;
/** Longer commands may have values that are copied or built outside the latch. */
const MAX_BYTES = 16 * 1024;

export class QuietCommands {
  private readonly worker: WorkerThread;
  private readonly dispatcher: Dispatcher;
  private readonly executor: Executor;
  private readonly facts: ThreadFacts;
  /** All shards have a journal, or none has. */
  private readonly journal: Journal;
  /** The number of calls until the next timed one, by command id (CommandTiming). */
  private readonly untimedCalls: Int32Array;
  /** With `rename-command` only the dispatcher knows which command a name stands for. */
  private readonly hasRenames: boolean;

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.dispatcher = worker.dispatcher;
    this.executor = worker.executor;
    this.facts = worker.parts.facts;
    this.journal = worker.durability.journals[0];
    this.untimedCalls = worker.timing.countdown;
    this.hasRenames = worker.settings.text('rename-command') !== '';
  }

  /** Runs a command of the program's own client, outside a transaction. Returns false if the dispatcher has to. */
  run(session: Session, command: Command, args: Args, reply: ReplyWriter): boolean {
    const { executor, worker } = this;
    const { ctx } = executor;
    // The context still shows the last operation. If that was not quiet, this one is unlikely to be.
    if (!this.isQuiet()) return false;
    const bits = this.facts.stateBits();
    if (!this.isOrdinary(command, args, bits)) return false;
    const latch = executor.latching.latches[executor.router.route(command, args, session.db)];
    executor.gateBits = bits & PROCESS;
    if (!latch.tryAcquire()) return false;
    ctx.begin(args, reply, session.db, executor.enterShards(), false);
    // The checks are repeated (rule "decide under the latch").
    if (!this.isQuiet() || !executor.isStateUnchanged()) {
      latch.release();
      return false;
    }
    const start = reply.pos;
    worker.pushes.reads.begin(session, false);
    executor.runCommand(command, args, reply);
    executor.publish();
    latch.release();
    if (ctx.large.active) executor.finishLarge(reply, start, command);
    this.untimedCalls[command.id]--;
    worker.counters[COMMANDS_PROCESSED]++;
    session.newCommands++;
    session.lastCommand = command.id;
    this.dispatcher.replies.finish(session, command, start);
    return true;
  }

  /** Returns true if the context's operation has nothing to record or report, and need not wait for the clock. */
  private isQuiet(): boolean {
    const { ctx, isAhead } = this.executor;
    return ctx.listening === 0 && !ctx.records.isStreaming && !this.journal.enabled && !isAhead;
  }

  /** Returns true if the gate would pass the command without any work, and neither a monitor nor the timing wants it. */
  private isOrdinary(command: Command, args: Args, bits: number): boolean {
    const { dispatcher } = this;
    return (
      command.fitsPipelineBatch &&
      !command.hasSteps &&
      !this.hasRenames &&
      command.arityFits(args.count) &&
      args.frameEnd <= MAX_BYTES &&
      this.untimedCalls[command.id] > 0 &&
      (bits & (command.gateBits | GENERATION)) === dispatcher.generation &&
      dispatcher.placement === null &&
      !(command.isWrite && this.executor.memory.isLimited) &&
      !this.worker.pushes.log.anyMonitor
    );
  }
}
