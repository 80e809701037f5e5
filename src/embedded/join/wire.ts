/** One `db` connection to one owner, as the program's thread sees it. */

import { isGranted } from '../../../native-free-shm/system-room.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { FAREWELL } from './door-messages.ts';

const PUSH = '>'.charCodeAt(0);

export interface WireListener {
  /** Gets a push. Returns false if that is a reply, as the confirmations of SUBSCRIBE are. */
  onPush(push: Buffer): boolean;
  /** Called after replies have arrived, the other side has closed, or a failed allocation has closed the wire. */
  onChange(): void;
}

/** Queues the replies of a stream undecoded. It uses no promise, because a synchronous call may be waiting. */
export class Wire {
  /** The whole replies that nobody has taken yet. */
  readonly replies: Buffer[] = [];
  isClosed = false;
  /** True if the owner has said FAREWELL. */
  wasDismissed = false;
  private readonly stream: ByteStream;
  private readonly listener: WireListener;
  private readonly input = new ReplySplitter();

  constructor(stream: ByteStream, listener: WireListener) {
    this.stream = stream;
    this.listener = listener;
    stream.on('data', (bytes) => this.onBytes(bytes));
    stream.on('close', () => {
      this.isClosed = true;
      listener.onChange();
    });
  }

  /** The bytes must not change afterwards. */
  send(bytes: Buffer): void {
    this.stream.write(bytes);
  }

  close(): void {
    this.isClosed = true;
    this.stream.destroy();
  }

  private onBytes(bytes: Buffer): void {
    const { input } = this;
    if (!isGranted(() => input.add(bytes))) this.close();
    while (!this.isClosed && input.next()) {
      const reply = input.current();
      if (reply[0] === PUSH && reply.equals(FAREWELL)) this.wasDismissed = true;
      else if (reply[0] !== PUSH || !this.listener.onPush(reply)) this.replies.push(reply);
    }
    this.listener.onChange();
  }
}
