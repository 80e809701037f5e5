/** The connection of a joined process's Redis client to the owner. */
import net from 'node:net';
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import { MAX_DELIVERY_MS } from '../../server/net/local-socket.ts';
import { discardWritesAfter } from '../../server/net/node-internals/write-requests.ts';
import { type Endpoint, sendMessage } from './ipc-messages.ts';

/**
 * A socket that, like ConnectionStream, discards writes once the owner no longer reads. The client sees the close after
 * the last reply, whereas a write error would destroy unread replies, which can contain a popped element.
 */
export class ClientSocket extends net.Socket {
  /** Connects to the owner. The caller must handle the event 'error'. */
  constructor({ address, token }: Endpoint, kind: 'client' | 'own-client') {
    super();
    discardWritesAfter(this, ['EPIPE']);
    sendMessage(this.connect(address), { kind, token });
  }

  /**
   * Half-closes the connection, and resolves when the remaining replies have been read and the socket has closed.
   * Destroys the socket after MAX_DELIVERY_MS. Never rejects.
   */
  async closeAfterReplies(): Promise<void> {
    if (this.destroyed) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, MAX_DELIVERY_MS);
    // A reset by the stopped owner must not crash an application that has closed its server.
    this.on('error', () => this.destroy()).on('close', () => resolve());
    this.end();
    // The client does not know of the end yet. This cannot be an overriding method, because connect() resets `write`.
    this.write = discardWrite;
    await promise;
    clearTimeout(timer);
    this.destroy();
  }
}

function discardWrite(...args: unknown[]): boolean {
  const done = args.at(-1);
  if (typeof done === 'function') queueMicrotask(() => done());
  return true;
}
