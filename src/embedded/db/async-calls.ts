/** Lets `close()` wait for the pending calls of `db.async`. */
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import { serverClosed } from '../errors.ts';

/** The `maxStallMs` of a server in this process. A joined process has no limit, because a take-over can take longer. */
export const MAX_STALL_MS = 5000;

/** Counts the promises of one `Db` that have not settled. Calls that block, such as BLPOP, are not added. */
export class AsyncCalls {
  private pending = 0;
  private closing: PromiseWithResolvers<void> | null = null;
  private stallTimer: NodeJS.Timeout | undefined;

  /** Throws SKEIN_SERVER_CLOSED after `close`. */
  checkOpen(): void {
    if (this.closing !== null) throw serverClosed();
  }

  add<T>(call: Promise<T>): Promise<T> {
    this.pending++;
    call.then(this.onSettled, this.onSettled);
    return call;
  }

  /**
   * Refuses new calls, and resolves when the pending calls have settled. It also resolves when none of them has settled
   * for `maxStallMs`, because CLIENT PAUSE could delay them without limit.
   */
  close(maxStallMs?: number): Promise<void> {
    if (this.closing !== null) return this.closing.promise;
    const { promise, resolve } = (this.closing = Promise.withResolvers());
    if (this.pending === 0) resolve();
    else if (maxStallMs !== undefined) this.stallTimer = setTimeout(resolve, maxStallMs);
    return promise;
  }

  private readonly onSettled = (): void => {
    this.stallTimer?.refresh();
    if (--this.pending > 0) return;
    clearTimeout(this.stallTimer);
    this.closing?.resolve();
  };
}
