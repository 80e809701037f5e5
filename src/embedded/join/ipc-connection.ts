/** A single `db` connection to one owner, on the application's thread. */

import { tryAllocate } from '../../../native-free-shm/available-memory.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { GOAWAY } from './ipc-messages.ts';

const PUSH = '>'.charCodeAt(0);

export interface IpcConnectionListener {
  /**
   * Called for each RESP3 push. Returns false if the push should be treated as a reply, like the confirmations of
   * SUBSCRIBE.
   */
  onPush(push: Buffer): boolean;
  /** Called after replies have arrived, or after the connection was closed by the peer or by an allocation failure. */
  onChange(): void;
}

/**
 * Splits a byte stream into replies, and queues them undecoded. It uses no promises, because a synchronous call may be
 * blocking the thread.
 */
export class IpcConnection {
  /** The complete replies that have not been consumed yet. */
  readonly replies: Buffer[] = [];
  isClosed = false;
  /** True if the owner has sent GOAWAY. */
  receivedGoaway = false;
  private readonly stream: ByteStream;
  private readonly listener: IpcConnectionListener;
  private readonly input = new ReplySplitter();

  constructor(stream: ByteStream, listener: IpcConnectionListener) {
    this.stream = stream;
    this.listener = listener;
    stream.on('data', (bytes) => this.onBytes(bytes));
    stream.on('close', () => {
      this.isClosed = true;
      listener.onChange();
    });
  }

  /** Sends `bytes`. The buffer may be queued, so it must not be modified afterwards. */
  send(bytes: Buffer): void {
    this.stream.write(bytes);
  }

  /** Closes the sending side. See DbConnection.cancel for the response of the server. */
  halfClose(): void {
    this.stream.end();
  }

  close(): void {
    this.isClosed = true;
    this.stream.destroy();
  }

  private onBytes(bytes: Buffer): void {
    const { input } = this;
    if (!tryAllocate(() => input.add(bytes))) this.close();
    while (!this.isClosed && input.next()) {
      const reply = input.current();
      if (reply[0] === PUSH && reply.equals(GOAWAY)) this.receivedGoaway = true;
      else if (reply[0] !== PUSH || !this.listener.onPush(reply)) this.replies.push(reply);
    }
    this.listener.onChange();
  }
}
