/** Lets `close()` wait for the pending calls of `db.async`. */
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import { serverClosed } from '../errors.ts';

/**
 * The `maxStallMs` for a server in this process. A joined process uses no limit, because a takeover can take longer.
 */
export const MAX_STALL_MS = 5000;
/**
 * How long `close` waits for `watch()` callbacks. A callback may await anything, even `close()` itself, so this limit
 * also applies in a joined process.
 */
const MAX_WATCH_MS = 5000;

/** Tracks the unsettled promises of one `Db`. */
export class AsyncCalls {
  private readonly calls = new PendingPromises();
  private readonly watches = new PendingPromises();
  private readonly blockingCalls = new PendingPromises();
  private readonly blockingControllers = new Set<AbortController>();
  private closing: Promise<void> | null = null;
  private refusesCalls = false;

  /** Throws SKEIN_SERVER_CLOSED once `close` has been called and has finished waiting for `watch()` callbacks. */
  checkOpen(): void {
    if (this.refusesCalls) throw serverClosed();
  }

  add<T>(call: Promise<T>): Promise<T> {
    return this.calls.add(call);
  }

  /** Starts a call that may block, such as BLPOP. `start` receives a signal that follows both `signal` and `close`. */
  addBlocking<T>(signal: AbortSignal | undefined, start: (signal: AbortSignal) => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    const controller = new AbortController();
    const call = start(controller.signal);
    const abort = (): void => controller.abort(signal!.reason);
    const forget = (): void => {
      signal?.removeEventListener('abort', abort);
      this.blockingControllers.delete(controller);
    };
    signal?.addEventListener('abort', abort);
    this.blockingControllers.add(controller);
    call.then(forget, forget);
    return this.blockingCalls.add(call);
  }

  /** Counts a `watch()` until the returned function is called. Throws SKEIN_SERVER_CLOSED after `close`. */
  beginWatch(): () => void {
    if (this.closing !== null) throw serverClosed();
    const { promise, resolve } = Promise.withResolvers<void>();
    void this.watches.add(promise);
    return resolve;
  }

  /**
   * Waits for running `watch()` callbacks, which may still make calls. Then rejects new calls, and resolves when the
   * pending calls have settled. It also resolves if no call has settled for `maxStallMs`, because CLIENT PAUSE could
   * delay the calls indefinitely. Blocking calls are cancelled last, and awaited because they may have been served.
   */
  close(maxStallMs?: number): Promise<void> {
    return (this.closing ??= this.drain(maxStallMs));
  }

  private async drain(maxStallMs: number | undefined): Promise<void> {
    if (this.watches.count > 0) await this.watches.settled(MAX_WATCH_MS);
    this.refusesCalls = true;
    if (this.calls.count > 0) await this.calls.settled(maxStallMs);
    for (const controller of this.blockingControllers) controller.abort(serverClosed());
    if (this.blockingCalls.count > 0) await this.blockingCalls.settled(maxStallMs);
  }
}

class PendingPromises {
  count = 0;
  private onEmpty: (() => void) | null = null;
  private stallTimer: NodeJS.Timeout | undefined;

  add<T>(promise: Promise<T>): Promise<T> {
    this.count++;
    promise.then(this.onSettled, this.onSettled);
    return promise;
  }

  /** Resolves when `count` drops to 0, or when no promise has settled for `maxStallMs`. Call it only once. */
  settled(maxStallMs: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      this.onEmpty = resolve;
      if (maxStallMs !== undefined) this.stallTimer = setTimeout(resolve, maxStallMs);
    });
  }

  private readonly onSettled = (): void => {
    this.stallTimer?.refresh();
    if (--this.count > 0) return;
    clearTimeout(this.stallTimer);
    this.onEmpty?.();
  };
}
