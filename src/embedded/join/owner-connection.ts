/**
 * A logical connection of a joined process's `Db`, which survives changes of the owner. It has at most one request in
 * flight, so that a takeover cannot reorder requests. Calls that are queued meanwhile are sent together as the next
 * batch.
 */
import Denque from 'denque';
import { clearInterval, setInterval } from '../../env/real-time.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import type { ServerLink } from '../attach/server-link.ts';
import { abortable } from '../db/abortable.ts';
import type { PushReceiver } from '../db/command-runner.ts';
import type { PooledConnection } from '../db/connection-pool.ts';
import { errorText, isFailure, replyValue, requestResult } from '../db/reply-values.ts';
import type { Request } from '../db/request.ts';
import { replyError, skeinError } from '../errors.ts';
import { Deliveries, newOnceSession, type OnceSession, type Steps } from './deliveries.ts';
import { type Pulse, TICK_MS } from './link-data.ts';
import { combined, mayShareTrip, type Outgoing, outgoingOf } from './outgoing.ts';

/** The maximum number of calls and bytes in one batch. */
const MAX_TRIP_CALLS = 128;
const MAX_TRIP_BYTES = 64 * 1024;
const LF = 10;

export interface OwnerConnectionDeps {
  readonly link: ServerLink;
  readonly pulse: Pulse;
  /**
   * The CLIENT ONCE sessions of closed connections. They are reused, because each session occupies a key for an hour.
   */
  readonly sessions: OnceSession[];
  onGreeting(ownerId: string): void;
  /**
   * Called before a connection's calls are rejected because of a timeout. `unsentError` is the error for calls that
   * were not sent.
   */
  onTimeout(connection: OwnerConnection, unsentError: Error): void;
}

interface Call {
  readonly request: Outgoing;
  readonly wantsBuffers: boolean;
  mayShareTrip: boolean;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

interface Trip {
  readonly calls: readonly Call[];
  readonly steps: Steps<void>;
  readonly startTick: number;
}

/**
 * Sends requests for any database to the current owner. It remains usable after a timeout, but not after `close` or an
 * abort.
 */
export class OwnerConnection implements PooledConnection {
  isClosed = false;
  onIdle = (): void => {};
  private readonly deps: OwnerConnectionDeps;
  private readonly session: OnceSession;
  private readonly deliveries: Deliveries;
  private readonly queue = new Denque<Call>();
  private trip: Trip | null = null;
  private timer: NodeJS.Timeout | null = null;
  private receiver: { pushes: PushReceiver; wantsBuffers: boolean } | null = null;
  /** The confirmed subscribe request, which is resent to each new owner. */
  private subscription: Outgoing | null = null;

  constructor(deps: OwnerConnectionDeps) {
    this.deps = deps;
    this.session = deps.sessions.pop() ?? newOnceSession();
    const listener = {
      onPush: (push: Buffer) => this.onPush(push),
      onChange: () => this.advance(),
      onGreeting: deps.onGreeting,
    };
    this.deliveries = new Deliveries(deps.link, listener, this.session);
  }

  get isIdle(): boolean {
    return this.trip === null && this.queue.isEmpty();
  }

  /** See CommandRunner.run. It blocks the thread. */
  run(request: Request): unknown {
    const { link } = this.deps;
    let result: (() => unknown) | null = null;
    const resolve = (value: unknown): void => void (result = () => value);
    const reject = (error: unknown): void => {
      result = () => {
        throw error;
      };
    };
    // Poll first, to detect an owner that has exited since the last call. A request that is never sent to that owner
    // cannot have an unknown outcome.
    link.channels.poll();
    this.add({
      request: outgoingOf(request),
      wantsBuffers: request.wantsBuffers,
      mayShareTrip: false,
      resolve,
      reject,
    });
    try {
      link.waitUntil(() => {
        if (result === null) this.checkPulse();
        return result !== null;
      });
    } catch (error) {
      this.failAll(error, error);
    }
    return result!();
  }

  /** Aborting `signal` closes the connection, which cancels a command that is still waiting. */
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    return this.send(outgoingOf(request), request.wantsBuffers, mayShareTrip(request), signal);
  }

  async subscribe(request: Request, count: number, pushes: PushReceiver): Promise<void> {
    // Expect at least one reply: a subscribe command without channels gets an error instead of confirmations.
    const subscription = { ...outgoingOf(request), frames: Math.max(count, 1) };
    this.receiver = { pushes, wantsBuffers: request.wantsBuffers };
    await this.send(subscription, false, false);
    this.subscription = subscription;
    this.advance();
  }

  close(): void {
    if (!this.isClosed) this.end(this.deps.link.closedError());
  }

  private end(error: unknown): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.failAll(error, error);
    this.deps.sessions.push(this.session);
    this.receiver?.pushes.onClosed(error as Error);
  }

  private send(
    request: Outgoing,
    wantsBuffers: boolean,
    mayShareTrip: boolean,
    signal?: AbortSignal,
  ): Promise<unknown> {
    if (this.isClosed) return Promise.reject(this.deps.link.closedError());
    return abortable(
      signal,
      (reason) => this.end(reason),
      (resolve, reject) => this.add({ request, wantsBuffers, mayShareTrip, resolve, reject }),
    );
  }

  private add(call: Call): void {
    this.queue.push(call);
    if (this.trip === null) this.advance();
  }

  private onPush(push: Buffer): boolean {
    const value = replyValue(push, 0, this.receiver?.wantsBuffers ?? false) as unknown[];
    if (!String(value[0]).endsWith('message')) return false;
    this.receiver?.pushes.onPush(value, push.length);
    return true;
  }

  /**
   * Resumes the current batch and starts the following batches, until one has to wait for a reply or the queue is
   * empty.
   */
  private advance(): void {
    const failure = this.receiver === null ? undefined : this.deliveries.wire?.replies.find(isFailure);
    // A failed subscribe command gets a single error reply, not one reply per channel.
    if (failure !== undefined) this.end(replyError(errorText(failure)));
    for (let trip: Trip | null; (trip = this.trip ??= this.nextTrip()) !== null; this.trip = null) {
      try {
        if (trip.steps.next().done) continue;
        this.timer ??= setInterval(() => this.checkPulse(), TICK_MS).unref();
        return;
      } catch (error) {
        this.giveUp(trip, error);
      }
    }
    this.stopTimer();
    this.onIdle();
  }

  private nextTrip(): Trip | null {
    const { queue, subscription } = this;
    const startTick = this.deps.pulse.ticks;
    if (subscription !== null && !this.isClosed && this.deliveries.wire!.isClosed)
      return { calls: [], steps: this.renew(subscription), startTick };
    const first = queue.shift();
    if (first === undefined) return null;
    const calls = [first];
    for (let bytes = first.request.bytes.length; calls.length < MAX_TRIP_CALLS; calls.push(queue.shift()!)) {
      const next = queue.peekFront();
      if (next === undefined || !goTogether(first, next) || (bytes += next.request.bytes.length) > MAX_TRIP_BYTES)
        break;
    }
    return { calls, steps: calls.length === 1 ? this.runOne(first) : this.runTogether(calls), startTick };
  }

  private *runOne(call: Call): Steps<void> {
    const replies = yield* this.deliveries.deliver(call.request);
    settle(call, replies.pop()!, replies.find(isFailure));
  }

  private *runTogether(calls: readonly Call[]): Steps<void> {
    const request = combined(calls.map((call) => call.request));
    const replies = yield* this.deliveries.deliver(request);
    if (request.repeat === 'again') return calls.forEach((call, i) => void settle(call, replies[i]));
    const results = replies.at(-1)!;
    if (isFailure(results)) {
      // One rejected command aborts the whole transaction. Requeue the calls individually, so that each gets its own
      // reply.
      for (const call of calls.toReversed()) this.queue.unshift({ ...call, mayShareTrip: false });
      return;
    }
    let start = results.indexOf(LF) + 1;
    for (const call of calls) settle(call, results.subarray(start, (start = replyEnd(results, start))));
  }

  private *renew(subscription: Outgoing): Steps<void> {
    yield* this.deliveries.reconnect(subscription.db);
    yield* this.deliveries.deliver(subscription);
  }

  /**
   * Rejects the pending calls if the owner has been unresponsive for too long. A timer calls it; code that blocks the
   * event loop must call it directly.
   */
  checkPulse(): void {
    const { pulse, link } = this.deps;
    if (this.trip === null || !pulse.isOverdue(this.trip.startTick)) return;
    // Poll before failing, because the reply may have arrived while this thread was busy.
    const { trip } = this;
    link.channels.poll();
    if (this.trip !== trip) return;
    const error = pulse.timeoutError(this.deliveries.mayHaveRun);
    const unsentError = pulse.timeoutError(false);
    this.deps.onTimeout(this, unsentError);
    if (this.receiver === null) this.failAll(error, unsentError);
    else this.end(error);
  }

  private giveUp({ calls, steps }: Trip, error: unknown): void {
    const isUnknown = this.deps.link.isClosed && this.deliveries.mayHaveRun && calls[0]?.request.repeat === 'once';
    this.trip = null;
    steps.return();
    this.deliveries.disconnect();
    const text = 'The server stopped during the call, which may have been executed';
    for (const call of calls)
      call.reject(isUnknown ? skeinError('SKEIN_OUTCOME_UNKNOWN', text, { cause: error }) : error);
    if (this.receiver !== null) this.end(error);
  }

  /** Rejects the in-flight calls with `error`, and the calls that were not sent with `unsentError`. */
  private failAll(error: unknown, unsentError: unknown): void {
    if (this.trip !== null) this.giveUp(this.trip, error);
    this.deliveries.disconnect();
    while (!this.queue.isEmpty()) this.queue.shift()!.reject(unsentError);
    this.stopTimer();
    this.onIdle();
  }

  private stopTimer(): void {
    if (this.timer !== null) clearInterval(this.timer);
    this.timer = null;
  }
}

function goTogether(a: Call, b: Call): boolean {
  return a.mayShareTrip && b.mayShareTrip && a.request.repeat === b.request.repeat && a.request.db === b.request.db;
}

/**
 * Resolves or rejects a call with its reply. `refusal` is the error reply of a queued command that aborted the
 * transaction.
 */
function settle(call: Call, reply: Buffer, refusal?: Buffer): void {
  try {
    call.resolve(requestResult(reply, call.wantsBuffers, refusal));
  } catch (error) {
    call.reject(error);
  }
}
