/** Sends command replies as JSON. A long response is streamed in chunks, at the rate at which the client reads them. */

import Denque from 'denque';
import { MINUS } from '../../resp/ascii.ts';
import type { ReplySink } from '../../server/net/local-socket.ts';
import type { HttpExchange } from './http-exchange.ts';
import type { JsonReplies } from './json-replies.ts';

/** The approximate chunk length. A shorter response is sent at once, with a Content-Length. */
const PART_CHARACTERS = 64 * 1024;

interface Range {
  buf: Buffer;
  start: number;
  end: number;
}

/** When `onReplies` returns false, this sink retains the bytes without copying them until it calls `client.taken`. */
export class RestAnswer implements ReplySink {
  private readonly exchange: HttpExchange;
  private readonly json: JsonReplies;
  /** True if the response contains a single reply, in which case the HTTP status reflects a command error. */
  private readonly isSingle: boolean;
  private status = 200;
  /** Text that has not been sent. */
  private text = '';
  /** True once the response headers have been sent. */
  private hasBegun = false;
  private isFull = false;
  /** Replies queued after the range that `json` is converting. */
  private readonly later = new Denque<Range>();
  /** The size of the current range, which is reported to the connection as consumed once it has been converted. */
  private kept = 0;

  constructor(exchange: HttpExchange, json: JsonReplies, isSingle: boolean) {
    this.exchange = exchange;
    this.json = json;
    this.isSingle = isSingle;
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    if (this.isFull) {
      this.later.push({ buf, start, end });
      return false;
    }
    if (this.isSingle && buf[start] === MINUS) this.status = statusOf(buf.toString('latin1', start + 1, end));
    this.json.feed(buf, start, end);
    if (this.sendSome()) return true;
    this.kept = end - start;
    return false;
  }

  onClosed(): void {
    this.exchange.fail(500, 'ERR the server has closed the connection');
  }

  /**
   * Converts and sends as much as possible. Returns true if the current range is consumed, and false on backpressure.
   */
  private sendSome(): boolean {
    const { json, exchange } = this;
    while (true) {
      this.text += json.next(PART_CHARACTERS);
      if (json.isDone) {
        if (this.hasBegun) exchange.end(this.text);
        else exchange.sendJson(this.status, this.text);
        return true;
      }
      if (this.text.length >= PART_CHARACTERS && !this.sendPart()) return false;
      if (json.isConsumed) return true;
    }
  }

  /**
   * Sends the accumulated text. Returns false on backpressure; `continue` is then called when the response has drained.
   */
  private sendPart(): boolean {
    const { response } = this.exchange;
    if (!this.hasBegun) response.writeHead(this.status, ['Content-Type', 'application/json']);
    this.hasBegun = true;
    const { text } = this;
    this.text = '';
    if (response.write(text)) return true;
    this.isFull = true;
    response.once('drain', () => this.exchange.attempt(() => this.continue()));
    return false;
  }

  private continue(): void {
    this.isFull = false;
    while (this.sendSome()) {
      this.exchange.client.taken(this.kept);
      this.kept = 0;
      const range = this.later.shift();
      if (range === undefined) return;
      this.json.feed(range.buf, range.start, range.end);
      this.kept = range.end - range.start;
    }
  }
}

function statusOf(error: string): number {
  return error.startsWith('NOAUTH') || error.startsWith('WRONGPASS') ? 401 : 400;
}
