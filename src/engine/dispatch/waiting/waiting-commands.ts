/**
 * The commands of this worker's clients that are waiting for latches. They are retried each time the thread is woken.
 *
 * Invariant 1: before a command runs, it passes the gate's server state checks again (rule "decide under the latch").
 * Invariant 2: only one command per thread may request latch priority at a time (rule "wait without latches").
 */

import type { LatchPriority } from '../../../../native-free-shm/sync/latch-priority.ts';
import { ASSERTS_LATCHES } from '../../../env/runtime.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { GENERATION_BITS, STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Command } from '../../api/command.ts';
import type { PrivateBlocks } from '../../api/large-values.ts';
import type { Placement } from '../../api/session/placement.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import {
  BUSY,
  CONFIRM,
  type CommandResult,
  DONE,
  ERROR_COUNTED,
  GATE,
  RETRY,
  type Redirect,
  RUN,
} from '../../api/session/verdict.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { CLIENT_FLAG } from '../../stats/client-records.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import { CALLER } from '../account/command-timing.ts';
import { type Attempt, type WaitingRead, waitingAttempt } from '../acquire/attempt.ts';
import { checkState, execRefused, type GateFacts, gateFlags, isPostponed, withoutRoleBits } from '../admit/gate.ts';
import { refuseByRights } from '../admit/rights.ts';
import type { Evictor } from '../maintenance/evictor.ts';
import type { CommandReplies } from '../reply/command-replies.ts';
import type { RingTransport } from '../rings/ring-transport.ts';
import type { Executor } from '../run/executor.ts';
import { type CommandStrategies, isStepped, Progress, SESSION } from './command-strategies.ts';
import type { ReadyKeys } from './ready-keys.ts';
import { SLICE_MS } from './stepped-commands.ts';
import type { SteppedCopies } from './stepped-copy.ts';

/** A waiting command runs one step of its build per attempt. */
const ONE_STEP = (): boolean => false;

interface WaitingCommand extends WaitingRead {
  readonly session: Session;
  readonly command: Command;
  readonly args: Args;
  /** True if the keys that the command reads are tracked for client-side caching. */
  readonly tracks: boolean;
  attempts: number;
  /** The command's execution time so far, excluding time spent waiting. */
  spentMs: number;
  /** See CommandLatches.beginWait. */
  waitBeganMs: number;
  /** True while the command waits for snapshot memory and is counted as a throttled write in INFO. */
  throttled: boolean;
  /** The private blocks into which the command's large values have already been copied. */
  privates: PrivateBlocks | null;
  readonly progress: Progress;
}

export interface WaitingCommandsDeps {
  server: ServerContext;
  executor: Executor;
  copies: SteppedCopies;
  facts: GateFacts;
  evictor: Evictor;
  reply: ReplyWriter;
  replies: CommandReplies;
  transport: RingTransport;
  strategies: CommandStrategies;
  calls: CallStatistics;
  latchPriority: LatchPriority;
  readyKeys: ReadyKeys;
  dispatchAgain: (session: Session, args: Args) => void;
  /** This thread's counters. */
  counters: Float64Array;
}

/** One worker's queue of waiting commands. `add` copies the arguments, so the input buffer may be reused. */
export class WaitingCommands {
  /** The number of time slices after which a long-running command has yielded to the event loop. */
  slices = 0;
  private readonly deps: WaitingCommandsDeps;
  private items: WaitingCommand[] = [];
  /** The waiter that holds or has requested this thread's latch priority, or null. */
  private prioritized: WaitingCommand | ReadyKeys | null = null;

  constructor(deps: WaitingCommandsDeps) {
    this.deps = deps;
  }

  get isEmpty(): boolean {
    return this.items.length === 0 && this.deps.copies.isIdle;
  }

  /**
   * Parks the session of a command that did not get its latches. `tracks` is true if the keys that it reads are
   * tracked.
   */
  add(session: Session, command: Command, args: Args, tracks: boolean): void {
    this.addOwned(session, command, this.copyArguments(args), tracks);
  }

  /** Works like `add` for arguments that the caller gives away, so it allocates no buffer that could be refused. */
  addOwned(session: Session, command: Command, ownArgs: Args, tracks: boolean): void {
    const { latching, large } = this.deps.executor;
    session.park();
    this.items.push({
      session,
      command,
      args: ownArgs,
      tracks,
      attempts: 0,
      needsExclusive: false,
      spentMs: 0,
      waitBeganMs: latching.beginWait(),
      throttled: false,
      privates: large.detachPrivates(),
      progress: new Progress(true, ONE_STEP),
    });
    // Schedule an immediate retry, which registers this thread as a waiter on the latches.
    this.deps.transport.pollAgain();
  }

  /**
   * Copies the arguments. If the allocation fails, frees the blocks with the command's large values and rethrows,
   * because the command will never run.
   */
  private copyArguments(args: Args): Args {
    try {
      return args.copyOwned();
    } catch (error) {
      this.deps.executor.ctx.large.dropPrivates();
      throw error;
    }
  }

  retry(): void {
    const { readyKeys, latchPriority } = this.deps;
    if (readyKeys.isUnsettled) this.serveBlockedClients();
    if (this.items.length > 0) this.attemptAll();
    this.deps.copies.releaseUnusedLock();
    // Release latch priority that is no longer needed. A request cannot be withdrawn, only released once it is granted.
    if (this.prioritized === null && !this.deps.executor.latching.keepsPriority && latchPriority.mine())
      latchPriority.end();
  }

  /**
   * Retries all waiting commands. Stepped commands share one time slice in round-robin order, so that many of them
   * delay other clients no longer than a single one does.
   */
  private attemptAll(): void {
    const { server, transport } = this.deps;
    const { items } = this;
    const hadTurn: WaitingCommand[] = [];
    let endMs = Number.POSITIVE_INFINITY;
    this.items = [];
    for (const item of items) {
      if (!item.command.hasSteps || item === this.prioritized) {
        if (!this.attempt(item)) this.items.push(item);
      } else if (server.uptimeMs() < endMs) {
        endMs = Math.min(endMs, server.uptimeMs() + SLICE_MS);
        if (!this.attempt(item)) hadTurn.push(item);
      } else {
        this.items.push(item);
        transport.pollAgain();
      }
    }
    for (const item of hadTurn) this.items.push(item);
  }

  /** Serves blocked clients that need latches of several shards. */
  private serveBlockedClients(): void {
    const { executor, server, readyKeys, latchPriority } = this.deps;
    executor.time.quantumClockMs = server.nowMs();
    const priority = this.prioritized === null || this.prioritized === readyKeys;
    if (priority) this.prioritized = readyKeys;
    if (readyKeys.settle(priority) || !latchPriority.requested()) this.prioritized = null;
  }

  /**
   * Tries to run a command. Returns false if it keeps waiting; this thread is then woken when it should be tried again.
   */
  private attempt(item: WaitingCommand): boolean {
    const { executor, reply, replies, server, transport, evictor, facts } = this.deps;
    const { large, placement } = executor.ctx;
    large.attachPrivates(item.privates);
    executor.latching.endWait(item.waitBeganMs);
    const { peer } = item.session;
    if (peer === null) {
      this.abandon(item);
      return true;
    }
    executor.time.quantumClockMs = server.nowMs();
    const start = reply.mark();
    const { resp, max } = reply;
    reply.resp = item.session.resp;
    reply.max = start + peer.outputCapacity;
    evictor.ensureCapacityFor(item.command, item.args, item.session.db);
    const bits = facts.stateBits();
    const outcome = placement === null ? this.run(item, bits, false) : this.runIfPlaced(item, bits, placement);
    if (ASSERTS_LATCHES) executor.assertIdle('after an attempt of a waiting command');
    reply.resp = resp;
    reply.max = max;
    if (typeof outcome === 'string') {
      this.abandon(item);
      replies.redirect(item.session, item.command, outcome, start);
      replies.complete(item.session, start);
      return true;
    }
    if (outcome === RETRY) {
      this.abandon(item);
      item.session.parked = false;
      this.deps.dispatchAgain(item.session, item.args);
      return true;
    }
    if (outcome === GATE) transport.pollAgain();
    if (outcome === BUSY || outcome === GATE) {
      this.keepWaiting(item, bits);
      return false;
    }
    this.leavePriority(item);
    this.deps.strategies.end(item.session, item.progress);
    this.answer(item, start, outcome === ERROR_COUNTED);
    return true;
  }

  /** Prepares a command for its next attempt. */
  private keepWaiting(item: WaitingCommand, bits: number): void {
    const { large, latching } = this.deps.executor;
    const postpones =
      item.progress.steps === null && isPostponed(gateFlags(item.session, item.command, item.args), bits);
    item.privates = large.detachPrivates();
    item.waitBeganMs = latching.beginWait();
    item.session.park(postpones);
    if (postpones) item.session.peer?.waits();
  }

  private abandon(item: WaitingCommand): void {
    this.deps.strategies.end(item.session, item.progress);
    this.deps.executor.ctx.large.dropPrivates();
    this.setThrottled(item, false);
    this.leavePriority(item);
  }

  /** Runs the command if `placement` allows it (rule "open slots are decided under the latch"). */
  private runIfPlaced(
    item: WaitingCommand,
    bits: number,
    placement: Placement,
  ): CommandResult | Redirect | typeof RETRY {
    const { session, command, args } = item;
    const verdict = placement.resume(session, command, args, bits);
    if (typeof verdict === 'string' || verdict === RETRY) return verdict;
    if (verdict !== CONFIRM) return this.run(item, bits, verdict === BUSY);
    let confirmed = RUN as ReturnType<Placement['confirm']>;
    const confirm = (): boolean => {
      confirmed = placement.confirm(session, command, args);
      return confirmed === RUN;
    };
    const outcome = this.run(item, bits, false, confirm);
    return confirmed === RUN ? outcome : confirmed;
  }

  /**
   * Repeats the gate checks and runs the command. Returns the same results as `Executor.execute`, the gate's error, or
   * RETRY if the command must be dispatched again. `waitsForPlacement` is true if the placement delays the command.
   */
  private run(
    item: WaitingCommand,
    bits: number,
    waitsForPlacement: boolean,
    confirm: Attempt['confirm'] = null,
  ): CommandResult | string | typeof RETRY {
    const { facts, server } = this.deps;
    const { session, command, args, progress } = item;
    if (session.isKilled) return RETRY;
    server.users.sync();
    const state = waitsForPlacement ? withoutRoleBits(bits) : bits;
    // maxmemory is checked only before a payload build starts, so that the partly built value does not cause its own
    // command to be rejected.
    const ignoredFlags = progress.build === null ? 0 : FLAG.denyoom;
    const verdict = this.refuseUser(item) ?? checkState(session, command, args, facts, state, ignoredFlags);
    if (typeof verdict === 'string') return command.runsTransaction ? execRefused(verdict) : verdict;
    const mustPause = waitsForPlacement || verdict === BUSY;
    this.setThrottled(item, mustPause && (bits & STATE.snapshotFull) !== 0);
    // No wake-up needs to be requested, because the end of the pause wakes this thread.
    if (mustPause) {
      // A failover or a shutdown pauses writes, and then waits until no key is locked.
      this.deps.copies.cancel(item.session);
      this.leavePriority(item);
      return BUSY;
    }
    return this.execute(item, bits, confirm);
  }

  /** Runs and times one attempt of a command that has passed the gate. */
  private execute(item: WaitingCommand, bits: number, confirm: Attempt['confirm']): CommandResult | typeof RETRY {
    const { executor, reply, calls, strategies, copies, latchPriority } = this.deps;
    const { session, command, args, progress } = item;
    const strategy = strategies.choose(session, command, args);
    // Only the dispatcher runs session handlers. Routing fails if a region was split while the command waited.
    if (strategy === SESSION || (typeof strategy === 'string' && executor.ctx.hasRegions)) return RETRY;
    if (typeof strategy === 'string') {
      reply.error(strategy);
      return DONE;
    }
    const isFree = this.prioritized === null || this.prioritized === item;
    const priority = ++item.attempts > THRESHOLDS.attemptsBeforePriority && isFree;
    if (priority) this.prioritized = item;
    const began = calls.timing.beginAttempt(command);
    executor.ctx.enter(session, item.tracks);
    const attempt = { ...waitingAttempt(priority, confirm), read: item };
    const outcome = strategies.run(strategy, session, command, args, bits, attempt, progress);
    executor.ctx.exit();
    const ms = calls.timing.stop(began);
    const hasProgress = progress.steps !== null || progress.build !== null || copies.isRunning(session);
    if (hasProgress || (outcome !== BUSY && outcome !== GATE)) item.spentMs += ms;
    if (outcome === GATE && isStepped(strategy)) {
      item.attempts = 0;
      item.needsExclusive = false;
      this.slices++;
    }
    if (priority && !latchPriority.requested()) this.prioritized = null;
    return outcome;
  }

  /**
   * Rechecks the user's ACL permissions, which may have changed while the command waited. EXEC checks its queued
   * commands itself.
   */
  private refuseUser({ session, command, args }: WaitingCommand): string | null {
    return session.user.isUnrestricted || (command.runsTransaction && session.multi !== null)
      ? null
      : refuseByRights(session, command, args);
  }

  private setThrottled(item: WaitingCommand, throttled: boolean): void {
    if (item.throttled === throttled) return;
    item.throttled = throttled;
    this.deps.counters[throttled ? COUNTER.throttledWrites : COUNTER.admittedWrites]++;
  }

  private leavePriority(item: WaitingCommand): void {
    if (this.prioritized === item) this.prioritized = null;
  }

  /** Delivers the reply, which begins at `start` of the reply buffer. */
  private answer(item: WaitingCommand, start: number, isErrorCounted: boolean): void {
    const { session, command, args, spentMs } = item;
    const { reply, replies, calls } = this.deps;
    if (session.blocked !== null) return session.peer?.waits();
    if (session.isDeferred) return;
    calls.endParkedCall(session, command, args, reply, start, spentMs, CALLER.client, isErrorCounted);
    replies.finish(session, command, start);
    // The rest of a spliced reply comes from other threads.
    if (session.spliced === null) replies.complete(session, start);
  }
}

// ---- paused commands
//
// Commands that have not started yet because they wait for the end of CLIENT PAUSE, a brief load or a shutdown, or for
// snapshot memory (rule "announce before changing"). Afterwards they are dispatched again in arrival order, as if newly
// received.

interface Paused {
  session: Session;
  args: Args;
  /** The WAIT_BITS that were set when the command was paused. */
  bits: number;
  /** The generation of the state at that time. */
  generation: number;
}

/**
 * One thread's paused commands. This class does not monitor the server state: commands wait until `resume` is called.
 */
export class PausedCommands {
  private list: Paused[] = [];
  /** This thread's counters. */
  private readonly counters: Float64Array;

  constructor(counters: Float64Array) {
    this.counters = counters;
  }

  /** Parks the session and copies the arguments. `flags` are the command's, and `bits` is the server's state. */
  add(session: Session, args: Args, flags: number, bits: number): void {
    session.park(isPostponed(flags, bits));
    session.server.clients.setFlag(session.record, CLIENT_FLAG.waiting, true);
    this.list.push({ session, args: args.copyOwned(), bits: bits & WAIT_BITS, generation: bits & GENERATION_BITS });
    if ((bits & STATE.snapshotFull) !== 0) this.counters[COUNTER.throttledWrites]++;
  }

  /**
   * Calls `run` for each command for which a reason to wait has cleared in the state `bits`. Drops the commands of
   * disconnected clients. A throttled write also runs again in a new generation, because another node may serve it now.
   */
  resume(bits: number, run: (session: Session, args: Args) => void): void {
    if (this.list.length === 0) return;
    const list = this.list;
    this.list = [];
    for (const item of list) {
      const { session, args } = item;
      const isThrottled = (item.bits & STATE.snapshotFull) !== 0;
      const mayHaveMoved = isThrottled && (bits & GENERATION_BITS) !== item.generation;
      if ((bits & item.bits) === item.bits && !mayHaveMoved && session.peer !== null) {
        this.list.push(item);
        continue;
      }
      if (isThrottled) this.counters[COUNTER.admittedWrites]++;
      if (session.peer === null) continue;
      session.parked = false;
      session.server.clients.setFlag(session.record, CLIENT_FLAG.waiting, false);
      run(session, args);
    }
  }
}
