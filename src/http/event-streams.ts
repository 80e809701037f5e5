/**
 * SUBSCRIBE, PSUBSCRIBE and MONITOR as server-sent events, in Upstash's form:
 *
 *   data: subscribe,news,1
 *   data: message,news,hello
 */
import type { ReplyTaker } from './command-connection.ts';
import type { HttpExchange } from './http-exchange.ts';
import { CommandError, type ReplyValue, readReplies } from './reply-values.ts';

/** Proxies cut connections on which nothing comes. */
const COMMENT_MS = 25_000;
const HEAD = ['Content-Type', 'text/event-stream', 'Cache-Control', 'no-cache', 'X-Accel-Buffering', 'no'];

/** `/subscribe/channel/…`, `/psubscribe/pattern/…` or `/monitor`. */
export function streamEvents(exchange: HttpExchange): void {
  const words = exchange.pathWords();
  if (words === null) return;
  // clients send an empty command in the body
  exchange.request.resume();
  exchange.client.run([words], new EventStream(exchange));
}

class EventStream implements ReplyTaker {
  private readonly exchange: HttpExchange;
  private hasBegun = false;
  /** Bytes of replies whose events wait for the client. They count for client-output-buffer-limit. */
  private kept = 0;

  constructor(exchange: HttpExchange) {
    this.exchange = exchange;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    const { response } = this.exchange;
    const events = readReplies(buf, start, end);
    const [first] = events;
    if (!this.hasBegun && first instanceof CommandError) {
      this.exchange.fail(400, first.message);
      return true;
    }
    if (!this.hasBegun) this.begin();
    if (response.write(events.map(eventText).join(''))) return true;
    if (this.kept === 0) response.once('drain', () => this.exchange.attempt(() => this.continue()));
    this.kept += end - start;
    return false;
  }

  onClosed(): void {
    if (this.hasBegun) this.exchange.end();
    else this.exchange.fail(500, 'ERR the server has closed the connection');
  }

  private begin(): void {
    const { response } = this.exchange;
    this.hasBegun = true;
    response.writeHead(200, HEAD);
    const timer = setInterval(() => response.write(':\n\n'), COMMENT_MS);
    response.on('close', () => clearInterval(timer));
  }

  private continue(): void {
    const { kept } = this;
    this.kept = 0;
    this.exchange.client.taken(kept);
  }
}

/** A line end in a message begins another line with `data:`, as the format demands. */
function eventText(reply: ReplyValue): string {
  const text = reply === 'OK' ? '"OK"' : Array.isArray(reply) ? reply.join(',') : String(reply);
  return `data: ${text.replace(/\r\n?|\n/g, '\ndata: ')}\n\n`;
}
