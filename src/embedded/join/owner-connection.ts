/**
 * A logical connection of a joined process's `Db`, which survives changes of the owner. It has at most one request in
 * flight, so that a takeover cannot reorder requests. Calls that are queued meanwhile are sent together as the next
 * batch.
 */

import Denque from 'denque';
import type { Timer } from '../../env/host.ts';
import { LF } from '../../resp/ascii.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import type { BlockingLink } from '../attach/server-link.ts';
import { abortable } from '../db/abortable.ts';
import type { PushReceiver } from '../db/command-runner.ts';
import type { PooledConnection } from '../db/connection-pool.ts';
import { errorText, isFailure, replyValue, requestResult } from '../db/reply-values.ts';
import type { Request } from '../db/request.ts';
import { replyError, skeinError } from '../errors.ts';
import { ExactlyOnceSender, newOnceSession, type OnceSession, type Steps } from './exactly-once-sender.ts';
import type { JoinHost } from './join-host.ts';
import { type Heartbeat, TICK_MS } from './link-data.ts';
import { combined, isBatchable, type Outgoing, outgoingOf } from './outgoing.ts';

/** The maximum number of calls and bytes in one batch. */
const MAX_BATCH_CALLS = 128;
const MAX_BATCH_BYTES = 64 * 1024;

export interface OwnerConnectionDeps {
  readonly host: JoinHost;
  readonly link: BlockingLink;
  readonly heartbeat: Heartbeat;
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
  isBatchable: boolean;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

interface Batch {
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
  private readonly sender: ExactlyOnceSender;
  private readonly queue = new Denque<Call>();
  private batch: Batch | null = null;
  private timer: Timer | null = null;
  /** True during `run`, which checks the heartbeat itself and so needs no timer. */
  private isBlocking = false;
  private receiver: { pushes: PushReceiver; wantsBuffers: boolean } | null = null;
  /** The confirmed subscribe request, which is resent to each new owner. */
  private subscription: Outgoing | null = null;

  constructor(deps: OwnerConnectionDeps) {
    this.deps = deps;
    this.session = deps.sessions.pop() ?? newOnceSession(deps.host.random);
    const listener = {
      onPush: (push: Buffer) => this.onPush(push),
      onChange: () => this.advance(),
      onGreeting: deps.onGreeting,
    };
    this.sender = new ExactlyOnceSender(deps.link, listener, this.session);
  }

  get isIdle(): boolean {
    return this.batch === null && this.queue.isEmpty();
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
    const outgoing = outgoingOf(request);
    // Poll first, to detect an owner that has exited since the last call. A request that is never sent to that owner
    // cannot have an unknown outcome.
    link.poll();
    try {
      this.isBlocking = true;
      this.add({ request: outgoing, wantsBuffers: request.wantsBuffers, isBatchable: false, resolve, reject });
      link.waitUntil(() => {
        if (result === null) this.checkHeartbeat();
        return result !== null;
      });
    } catch (error) {
      this.failAll(error, error);
    } finally {
      this.isBlocking = false;
    }
    return result!();
  }

  /** See CommandRunner.runAsync. Aborting `signal` ends the connection. */
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    return this.send(outgoingOf(request), request.wantsBuffers, isBatchable(request), signal);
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

  private send(request: Outgoing, wantsBuffers: boolean, isBatchable: boolean, signal?: AbortSignal): Promise<unknown> {
    if (this.isClosed) return Promise.reject(this.deps.link.closedError());
    return abortable(
      signal,
      (reason) => (this.sender.mayHaveRun ? this.sender.cancel(reason) : this.end(reason)),
      (resolve, reject) => this.add({ request, wantsBuffers, isBatchable, resolve, reject }),
    );
  }

  private add(call: Call): void {
    this.queue.push(call);
    if (this.batch === null) this.advance();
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
    const failure = this.receiver === null ? undefined : this.sender.connection?.replies.find(isFailure);
    // A failed subscribe command gets a single error reply, not one reply per channel.
    if (failure !== undefined) this.end(replyError(errorText(failure)));
    for (let batch: Batch | null; (batch = this.batch ??= this.nextBatch()) !== null; this.batch = null) {
      try {
        if (batch.steps.next().done) continue;
        if (!this.isBlocking) this.timer ??= this.deps.host.every(TICK_MS, () => this.checkHeartbeat()).unref();
        return;
      } catch (error) {
        this.giveUp(batch, error);
      }
    }
    this.becomeIdle();
  }

  private nextBatch(): Batch | null {
    if (this.sender.cancellation !== null) return null;
    const { queue, subscription } = this;
    const startTick = this.deps.heartbeat.ticks;
    if (subscription !== null && !this.isClosed && this.sender.connection!.isClosed)
      return { calls: [], steps: this.renew(subscription), startTick };
    const first = queue.shift();
    if (first === undefined) return null;
    const calls = [first];
    for (let bytes = first.request.bytes.length; calls.length < MAX_BATCH_CALLS; calls.push(queue.shift()!)) {
      const next = queue.peekFront();
      if (
        next === undefined ||
        !canBatchTogether(first, next) ||
        (bytes += next.request.bytes.length) > MAX_BATCH_BYTES
      )
        break;
    }
    return { calls, steps: calls.length === 1 ? this.runOne(first) : this.runBatched(calls), startTick };
  }

  private *runOne(call: Call): Steps<void> {
    const replies = yield* this.sender.deliver(call.request);
    settle(call, replies.pop()!, replies.find(isFailure));
  }

  private *runBatched(calls: readonly Call[]): Steps<void> {
    const request = combined(calls.map((call) => call.request));
    const replies = yield* this.sender.deliver(request);
    if (request.repeat === 'again') return calls.forEach((call, i) => void settle(call, replies[i]));
    const results = replies.at(-1)!;
    if (isFailure(results)) {
      // One rejected command aborts the whole transaction. Requeue the calls individually, so that each gets its own
      // reply.
      for (const call of calls.toReversed()) this.queue.unshift({ ...call, isBatchable: false });
      return;
    }
    let start = results.indexOf(LF) + 1;
    for (const call of calls) settle(call, results.subarray(start, (start = replyEnd(results, start))));
  }

  private *renew(subscription: Outgoing): Steps<void> {
    yield* this.sender.reconnect(subscription.db);
    yield* this.sender.deliver(subscription);
  }

  /**
   * Rejects the pending calls if the owner has been unresponsive for too long. A timer calls it; code that blocks the
   * event loop must call it directly.
   */
  checkHeartbeat(): void {
    const { heartbeat, link } = this.deps;
    if (this.batch === null || !heartbeat.isOverdue(this.batch.startTick)) return;
    // Poll before failing, because the reply may have arrived while this thread was busy.
    const { batch } = this;
    link.poll();
    if (this.batch !== batch) return;
    const error = heartbeat.timeoutError(this.sender.mayHaveRun);
    const unsentError = heartbeat.timeoutError(false);
    this.deps.onTimeout(this, unsentError);
    if (this.receiver === null) this.failAll(error, unsentError);
    else this.end(error);
  }

  private giveUp({ calls, steps }: Batch, error: unknown): void {
    const isUnknown = this.deps.link.isClosed && this.sender.mayHaveRun && calls[0]?.request.repeat === 'once';
    this.batch = null;
    steps.return();
    this.sender.disconnect();
    const text = 'The server stopped during the call, which may have been executed';
    for (const call of calls)
      call.reject(isUnknown ? skeinError('SKEIN_OUTCOME_UNKNOWN', text, { cause: error }) : error);
    if (this.receiver !== null) this.end(error);
  }

  /** Rejects the in-flight calls with `error`, and the calls that were not sent with `unsentError`. */
  private failAll(error: unknown, unsentError: unknown): void {
    if (this.batch !== null) this.giveUp(this.batch, error);
    this.sender.disconnect();
    while (!this.queue.isEmpty()) this.queue.shift()!.reject(unsentError);
    this.becomeIdle();
  }

  /** Called when no batch is in flight. Closes the connection if the last batch was cancelled. */
  private becomeIdle(): void {
    this.timer?.close();
    this.timer = null;
    const { cancellation } = this.sender;
    if (cancellation === null || this.isClosed) this.onIdle();
    else this.end(cancellation.reason);
  }
}

function canBatchTogether(a: Call, b: Call): boolean {
  return a.isBatchable && b.isBatchable && a.request.repeat === b.request.repeat && a.request.db === b.request.db;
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
