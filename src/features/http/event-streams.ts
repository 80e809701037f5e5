/**
 * Serves SUBSCRIBE, PSUBSCRIBE and MONITOR as server-sent events, in Upstash's form:
 *
 *   data: subscribe,news,1
 *   data: message,news,hello
 */

import { joinBuffers } from '../../../native-free-shm/available-memory.ts';
import { clearInterval, setInterval } from '../../env/real-time.ts';
import { decodeReplies, type Reply } from '../../resp/reply-decoder.ts';
import { replyEnd } from '../../resp/reply-end.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { ReplySink } from '../../server/net/local-socket.ts';
import { standardEvent, upstashEvent } from './event-encoding.ts';
import type { HttpExchange } from './http-exchange.ts';

/** The interval between keep-alive comment lines. Proxies close connections that stay idle. */
const COMMENT_MS = 25_000;
/** Buffered replies are converted to events in chunks of about this size. */
const PART_BYTES = 64 * 1024;
const HEAD = ['Content-Type', 'text/event-stream', 'Cache-Control', 'no-cache', 'X-Accel-Buffering', 'no'];

/** Serves `/subscribe/channel/…`, `/psubscribe/pattern/…` or `/monitor`. */
export function streamEvents(exchange: HttpExchange): void {
  const words = exchange.pathSegments();
  if (words === null) return;
  // Discard the request body, in which clients send an empty command.
  exchange.request.resume();
  exchange.client.run([words], new EventStream(exchange));
}

class EventStream implements ReplySink {
  private readonly exchange: HttpExchange;
  private readonly encode: (reply: Reply) => Buffer;
  private hasBegun = false;
  /**
   * The number of reply bytes whose events the client has not read yet. They count towards client-output-buffer-limit.
   */
  private kept = 0;
  /**
   * Replies that arrived while the response was under backpressure; the unsent ones start at `laterStart`. They are
   * buffered as RESP, because as events they would use many times more heap.
   */
  private later = new ReplyWriter(1024);
  private laterStart = 0;

  constructor(exchange: HttpExchange) {
    this.exchange = exchange;
    const isUpstash = Object.keys(exchange.request.headers).some((name) => name.startsWith('upstash-'));
    this.encode = isUpstash ? upstashEvent : standardEvent;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    if (this.kept > 0) this.later.raw(buf, start, end);
    else if (this.write(buf, start, end)) return true;
    this.kept += end - start;
    return false;
  }

  /**
   * Writes replies as events. Returns false on backpressure; `continue` is then called when the response has drained.
   */
  private write(buf: Buffer, start: number, end: number): boolean {
    const { response } = this.exchange;
    const events = decodeReplies(buf.subarray(start, end), { encoding: 'utf8' });
    const [first] = events;
    if (!this.hasBegun && first?.kind === 'error') {
      this.exchange.fail(400, first.text);
      return true;
    }
    if (!this.hasBegun) this.begin();
    if (response.write(joinBuffers(events.map(this.encode)))) return true;
    response.once('drain', () => this.exchange.attempt(() => this.continue()));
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
    const { buf, pos } = this.later;
    let stillKept = 0;
    while (this.laterStart < pos && stillKept === 0) {
      const start = this.laterStart;
      while (this.laterStart < Math.min(pos, start + PART_BYTES)) this.laterStart = replyEnd(buf, this.laterStart);
      if (!this.write(buf, start, this.laterStart)) stillKept = pos - start;
    }
    if (this.laterStart > pos / 2) {
      this.later = new ReplyWriter(1024);
      this.later.raw(buf, this.laterStart, pos);
      this.laterStart = 0;
    }
    const taken = this.kept - stillKept;
    this.kept = stillKept;
    this.exchange.client.taken(taken);
  }
}
