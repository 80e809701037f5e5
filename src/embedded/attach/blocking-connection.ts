/** Synchronous calls of an attached thread. */
import { ReplyScanner } from '../../resp/reply-end.ts';
import { withCause } from '../db/db-connection.ts';
import { replyValue } from '../db/reply-values.ts';
import { Request } from '../db/request.ts';
import type { Channel, ChannelListener } from './channels.ts';
import type { ServerLink } from './server-link.ts';

const FIRST_BYTES = 16 * 1024;
/** A buffer that has grown beyond this is not kept for the next reply. */
const KEPT_BYTES = 1024 * 1024;
const MINUS = '-'.charCodeAt(0);

/**
 * The connection on which an attached thread makes its synchronous calls. It sends a request, and blocks the thread
 * until the reply is there. A request that ends without its reply closes the connection.
 */
export class BlockingConnection implements ChannelListener {
  private readonly link: ServerLink;
  private readonly channel: Channel;
  private readonly scanner = new ReplyScanner();
  /** The replies to the current request are buf[0, end). */
  private buf: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  private end = 0;
  /**
   * The number of replies that are still to come, and where the next one begins. After the last one, that is where it
   * began.
   */
  private owed = 0;
  private start = 0;
  /** Where the first error among the earlier replies begins, or -1. */
  private causeAt = -1;
  private db = 0;

  constructor(link: ServerLink) {
    this.link = link;
    this.channel = link.open(this);
  }

  get isClosed(): boolean {
    return this.channel.listener === null;
  }

  /** See CommandRunner.run. */
  run(request: Request): unknown {
    if (request.db !== this.db) this.select(request.db);
    return this.exchange(request);
  }

  /** It waits for the reply, because the next request must not run in the old database if this one does not exist. */
  private select(db: number): void {
    const request = new Request();
    request.addCommand(['SELECT', db]);
    this.exchange(request);
    this.db = db;
  }

  private exchange(request: Request): unknown {
    const { link, channel } = this;
    this.owed = request.frames;
    this.end = this.start = 0;
    this.causeAt = -1;
    try {
      link.channels.send(channel, request.buf, 0, request.end);
      link.waitUntil(this.isDone);
    } finally {
      // A late reply would be taken for that of the next request.
      if (this.owed > 0) link.channels.close(channel);
    }
    if (this.owed > 0) throw link.closedError();
    const { buf, causeAt } = this;
    if (buf.length > KEPT_BYTES) this.buf = Buffer.allocUnsafeSlow(FIRST_BYTES);
    try {
      return replyValue(buf, this.start, request.wantsBuffers);
    } catch (error) {
      throw causeAt < 0 ? error : withCause(error as Error, errorAt(buf, causeAt));
    }
  }

  private readonly isDone = (): boolean => this.owed === 0 || this.isClosed;

  onBytes(bytes: Buffer, start: number, end: number): void {
    const needed = this.end + end - start;
    if (needed > this.buf.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.buf.length));
      this.buf.copy(grown, 0, 0, this.end);
      this.buf = grown;
    }
    this.end += bytes.copy(this.buf, this.end, start, end);
    while (this.owed > 0) {
      const next = this.scanner.scan(this.buf, this.start, this.end);
      if (next < 0 || --this.owed === 0) return;
      if (this.causeAt < 0 && this.buf[this.start] === MINUS) this.causeAt = this.start;
      this.start = next;
    }
  }

  onSent(): void {}

  onClosed(): void {}
}

function errorAt(buf: Buffer, start: number): unknown {
  try {
    return replyValue(buf, start, false);
  } catch (error) {
    return error;
  }
}
