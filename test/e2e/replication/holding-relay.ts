/**
 * A link that can stop forwarding the master's bytes at an exact offset, so a short sync phase lasts until the test
 * ends it.
 */
import { once } from 'node:events';
import net from 'node:net';
import type { StartOptions } from '../../support/server-process.ts';
import type { Address, Link } from './server-pair.ts';

export class HoldingRelay implements Link {
  /** Each connection forwards at most this many bytes from the master. */
  limit = Number.POSITIVE_INFINITY;
  private readonly held = new Set<net.Socket>();
  private readonly server = net.createServer({ noDelay: true }, (replica) => this.relay(replica));
  private masterPort = 0;

  static async open(): Promise<HoldingRelay> {
    const relay = new HoldingRelay();
    await once(relay.server.listen(0, '127.0.0.1'), 'listening');
    return relay;
  }

  get isHolding(): boolean {
    return this.held.size > 0;
  }

  private relay(replica: net.Socket): void {
    const master = net.connect({ host: '127.0.0.1', port: this.masterPort, noDelay: true });
    let passed = 0;
    replica.on('data', (bytes) => master.write(bytes));
    master.on('data', (bytes: Buffer) => {
      replica.write(bytes.subarray(0, Math.max(this.limit - passed, 0)));
      passed += bytes.length;
      if (passed > this.limit) this.held.add(master.pause());
    });
    master.on('error', () => {}).on('close', () => replica.destroySoon());
    replica.on('error', () => {}).on('close', () => master.destroy());
  }

  place(_end: number, start: StartOptions): StartOptions {
    return start;
  }

  routeTo(_end: number, port: number): Address {
    this.masterPort = port;
    return ['127.0.0.1', (this.server.address() as net.AddressInfo).port];
  }

  /** Closes the connections that were held, so their remaining bytes never arrive. */
  heal(): void {
    this.limit = Number.POSITIVE_INFINITY;
    for (const socket of this.held) socket.destroy();
    this.held.clear();
  }

  close(): void {
    this.heal();
    this.server.close();
  }
}
