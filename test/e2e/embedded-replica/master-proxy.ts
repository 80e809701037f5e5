/**
 * A TCP proxy in front of a master. It can withhold data from the replication link or from client connections, close
 * either kind of connection, and route new connections to another server.
 */
import { once } from 'node:events';
import net from 'node:net';

/** A connection counts as a `link` (replication link) once it has sent PSYNC, and as a `client` before that. */
type Kind = 'link' | 'client';

interface Relayed {
  kind: Kind;
  readonly near: net.Socket;
  readonly withheld: Buffer[];
}

export class MasterProxy {
  /** The port to which new connections are forwarded. */
  target: number;
  private readonly held = new Set<Kind>();
  private readonly relayed = new Set<Relayed>();
  private readonly server = net.createServer({ noDelay: true }, (near) => this.relay(near));

  private constructor(target: number) {
    this.target = target;
  }

  static async open(target: number): Promise<MasterProxy> {
    const proxy = new MasterProxy(target);
    await once(proxy.server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get port(): number {
    return (this.server.address() as net.AddressInfo).port;
  }

  /** Withholds data that the master sends on current and future connections of this kind, until release() is called. */
  hold(kind: Kind): void {
    this.held.add(kind);
  }

  release(kind: Kind): void {
    this.held.delete(kind);
    for (const one of this.relayed) if (one.kind === kind) one.near.write(Buffer.concat(one.withheld.splice(0)));
  }

  /** Closes the connections of this kind, and discards their withheld data. */
  cut(kind: Kind): void {
    for (const one of this.relayed) if (one.kind === kind) one.near.destroy();
  }

  close(): void {
    for (const { near } of this.relayed) near.destroy();
    this.server.close();
  }

  private relay(near: net.Socket): void {
    const far = net.connect({ host: '127.0.0.1', port: this.target, noDelay: true });
    const one: Relayed = { kind: 'client', near, withheld: [] };
    this.relayed.add(one);
    near.on('data', (bytes: Buffer) => {
      if (bytes.includes('PSYNC')) one.kind = 'link';
      far.write(bytes);
    });
    far.on('data', (bytes: Buffer) => (this.held.has(one.kind) ? one.withheld.push(bytes) : near.write(bytes)));
    // Errors can be ignored: each is followed by 'close', which is propagated to the other socket.
    far.on('error', () => {}).on('close', () => near.destroySoon());
    near.on('error', () => {});
    near.on('close', () => {
      this.relayed.delete(one);
      far.destroy();
    });
  }
}
