/** One `db` connection to one owner, as the program's thread sees it. */

import { isGranted } from '../../../native-free-shm/system-room.ts';
import { ReceivedBytes } from '../../resp/received-bytes.ts';
import { ReplyScanner } from '../../resp/reply-end.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { FAREWELL } from './door-messages.ts';

const PUSH = '>'.charCodeAt(0);

export interface WireListener {
  /** Gets a push. Returns false if that is a reply, as the confirmations of SUBSCRIBE are. */
  onPush(push: Buffer): boolean;
  /** Called after replies have arrived, or the other side has closed. */
  onChange(): void;
}

/** Cuts the bytes of a stream into replies. It uses no promise, because a synchronous call may be waiting. */
export class Wire {
  /** The whole replies that nobody has taken yet. */
  readonly replies: Buffer[] = [];
  isClosed = false;
  /** True if the owner has said FAREWELL. */
  wasDismissed = false;
  private readonly stream: ByteStream;
  private readonly listener: WireListener;
  private readonly scanner = new ReplyScanner();
  private readonly input = new ReceivedBytes();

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
    if (!isGranted(() => input.add(bytes))) return this.close();
    while (input.length > 0 && !this.isClosed) {
      const { buf, start } = input;
      const end = this.scanner.scan(buf, start, buf.length);
      if (end < 0) break;
      input.skip(end - start);
      const reply = buf.subarray(start, end);
      if (reply[0] === PUSH && reply.equals(FAREWELL)) this.wasDismissed = true;
      else if (reply[0] !== PUSH || !this.listener.onPush(reply)) this.replies.push(reply);
    }
    this.listener.onChange();
  }
}
