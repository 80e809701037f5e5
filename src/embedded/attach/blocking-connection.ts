/** Synchronous calls of an attached thread. */
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import { isFailure, requestResult } from '../db/reply-values.ts';
import { Request } from '../db/request.ts';
import type { Channel, ChannelListener } from './channels.ts';
import type { ServerLink } from './server-link.ts';

/**
 * The connection for an attached thread's synchronous calls. It sends a request and blocks the thread until the reply
 * arrives. If a request fails before its reply arrives, the connection is closed.
 */
export class BlockingConnection implements ChannelListener {
  private readonly link: ServerLink;
  private readonly channel: Channel;
  private readonly input = new ReplySplitter();
  /** The replies received so far for the current request. `owed` is the number of replies still outstanding. */
  private readonly replies: Buffer[] = [];
  private owed = 0;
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

  /**
   * Sends SELECT and waits for its reply. If SELECT were pipelined and failed, the next request would run in the
   * previous database.
   */
  private select(db: number): void {
    const request = new Request();
    request.addCommand(['SELECT', db]);
    this.exchange(request);
    this.db = db;
  }

  private exchange(request: Request): unknown {
    const { link, channel, replies } = this;
    this.owed = request.frames;
    try {
      link.channels.send(channel, request.buf, 0, request.end);
      link.waitUntil(this.isDone);
      if (this.owed > 0) throw link.closedError();
      return requestResult(replies.pop()!, request.wantsBuffers, replies.find(isFailure));
    } finally {
      replies.length = 0;
      // Close the channel, because a late reply would be mistaken for the reply to the next request.
      if (this.owed > 0) link.channels.close(channel);
    }
  }

  private readonly isDone = (): boolean => this.owed === 0 || this.isClosed;

  onBytes(bytes: Buffer, start: number, end: number): void {
    const { input } = this;
    // Copy the bytes, because the ring reuses its memory after this call.
    input.add(copyOf(bytes, start, end));
    while (input.next()) {
      // A reply that no request is waiting for must not become the result of the next request.
      if (this.owed === 0) continue;
      this.replies.push(input.current());
      this.owed--;
    }
  }

  onSent(): void {}

  onClosed(): void {}
}
