/** Sends the replies of commands as they are: Upstash's response format `resp2`. */

import { copyOf } from '../../../native-free-shm/bytes.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import type { ReplySink } from '../../server/net/local-socket.ts';
import type { HttpExchange } from './http-exchange.ts';

/** Ends the response after `commands` replies. Its status is 200 also if they are errors. */
export class RawAnswer implements ReplySink {
  private readonly exchange: HttpExchange;
  /** The number of replies that are still missing. */
  private missing: number;
  /** The number of bytes that wait for the client. */
  private kept = 0;

  constructor(exchange: HttpExchange, commands: number) {
    this.exchange = exchange;
    this.missing = commands;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    const { response } = this.exchange;
    for (let pos = start; pos < end; pos = replyEnd(buf, pos)) this.missing--;
    // The bytes are copied: the buffer is used again, but the response may keep them.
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
