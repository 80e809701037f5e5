/** A TCP proxy that delays the bytes in each direction, like a link to another region. */
import { once } from 'node:events';
import net from 'node:net';
import { waitForClock } from '../../support/wait-until.ts';

export class DistantLink {
  /** If true, incoming bytes are dropped, and neither side notices. */
  isSilent = false;
  private readonly sockets = new Set<net.Socket>();
  private readonly listener = net.createServer();

  /** Returns the proxy port that forwards to `target`. */
  async open(target: number, delayMs: number): Promise<number> {
    this.listener.on('connection', (near) => {
      const far = net.connect(target, '127.0.0.1');
      this.carry(near, far, delayMs);
      this.carry(far, near, delayMs);
    });
    await once(this.listener.listen(0, '127.0.0.1'), 'listening');
    return (this.listener.address() as net.AddressInfo).port;
  }

  private carry(from: net.Socket, to: net.Socket, delayMs: number): void {
    let last: Promise<unknown> = Promise.resolve();
    const later = (deliver: () => unknown): void => {
      const dueMs = Date.now() + delayMs;
      last = last.then(() => waitForClock(dueMs)).then(deliver);
    };
    this.sockets.add(from.setNoDelay());
    from.on('data', (bytes) => later(() => this.isSilent || to.write(bytes)));
    from.on('close', () => later(() => to.end()));
    from.on('error', () => {});
  }

  /** Closes all connections. Bytes in flight are lost. */
  cut(): void {
    for (const socket of this.sockets) socket.destroy();
    this.sockets.clear();
  }

  close(): void {
    this.cut();
    this.listener.close();
  }
}
