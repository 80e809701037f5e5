/**
 * Filters the replies of a transaction: OK for MULTI, QUEUED for each command, then the reply to EXEC. Only the reply
 * to EXEC is sent to the HTTP client.
 */

import { MINUS } from '../../resp/ascii.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import type { ReplySink } from '../../server/net/local-socket.ts';
import type { HttpExchange } from './http-exchange.ts';

/**
 * Passes the reply of EXEC on to `answer`, or sends the first error with status 400. `commands` counts neither MULTI
 * nor EXEC.
 */
export class TransactionAnswer implements ReplySink {
  private readonly exchange: HttpExchange;
  private readonly answer: ReplySink;
  /** The number of replies still expected before the reply to EXEC. */
  private before: number;
  /** The reason why the transaction has not run, or ''. */
  private error = '';

  constructor(exchange: HttpExchange, commands: number, answer: ReplySink) {
    this.exchange = exchange;
    this.answer = answer;
    this.before = commands + 1;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    let pos = start;
    for (; this.before > 0 && pos < end; this.before--) {
      this.recordError(buf, pos);
      // The reply may span several lines, because the request's commands may include an EXEC.
      pos = replyEnd(buf, pos);
    }
    if (pos === end) return true;
    this.recordError(buf, pos);
    if (this.error === '') return this.answer.onReplies(buf, pos, end);
    this.exchange.fail(400, this.error);
    return true;
  }

  /**
   * Records the reply at `pos` if it is the first error. That error is more informative than the EXECABORT that follows
   * it.
   */
  private recordError(buf: Buffer, pos: number): void {
    if (buf[pos] === MINUS && this.error === '') this.error = buf.toString('utf8', pos + 1, replyEnd(buf, pos) - 2);
  }

  onClosed(): void {
    this.answer.onClosed();
  }
}
