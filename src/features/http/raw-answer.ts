/** Sends command replies unmodified, for Upstash's response format `resp2`. */

import { copyOf } from '../../../native-free-shm/bytes.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import type { ReplySink } from '../../server/net/local-socket.ts';
import type { HttpExchange } from './http-exchange.ts';

/** Ends the response after `commands` replies. The status is 200 even if the replies are errors. */
export class RawAnswer implements ReplySink {
  private readonly exchange: HttpExchange;
  /** The number of replies still to come. */
  private missing: number;
  /** The number of bytes written under backpressure, which are reported as consumed when the response drains. */
  private kept = 0;

  constructor(exchange: HttpExchange, commands: number) {
    this.exchange = exchange;
    this.missing = commands;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    const { response } = this.exchange;
    for (let pos = start; pos < end; pos = replyEnd(buf, pos)) this.missing--;
    // Copy the bytes, because the caller reuses the buffer while the response may still reference them.
    const bytes = copyOf(buf, start, end);
    if (!response.headersSent) response.writeHead(200, ['Content-Type', 'application/octet-stream']);
    if (this.missing <= 0) {
      this.exchange.end(bytes);
      return true;
    }
    if (response.write(bytes)) return true;
    if (this.kept === 0) response.once('drain', () => this.continue());
    this.kept += bytes.length;
    return false;
  }

  onClosed(): void {
    this.exchange.fail(500, 'ERR the server has closed the connection');
  }

  private continue(): void {
    const { kept } = this;
    this.kept = 0;
    this.exchange.client.taken(kept);
  }
}
