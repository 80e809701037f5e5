/**
 * The address in the `url` of a joined process. It is the server's own if that outlives the application, and is in the
 * same network namespace. Otherwise the process opens a port, and forwards its clients to the owner.
 *
 * Invariant 1: the port of a background server stays valid across takeovers, because clients reconnect to it. The next
 *              background server opens it. While any other owner serves, one of the joined processes forwards it.
 */
import { isSystemError } from '../../env/thrown.ts';
import { ForwardingPort, type WithOwner } from './forwarding-port.ts';
import type { Welcome } from './ipc-messages.ts';
import type { LinkData } from './link-data.ts';

const LOOPBACK = '127.0.0.1';

/** Follows the owners of a directory, on the link thread. `port` is 0 while the process has no URL. */
export class UrlPort {
  host = LOOPBACK;
  port = 0;
  private readonly wish: LinkData['portWish'];
  private readonly network: string;
  private readonly forwarding: ForwardingPort;
  /** Whose port it is. */
  private origin: 'own' | 'background' | 'program' = 'own';
  /** The first port of a background server in `url`, to which the application's clients reconnect. */
  private knownPort = 0;
  /** True while the owner does not listen on `knownPort`. */
  private isOrphaned = false;

  /** `network` is this process's network namespace. */
  constructor(wish: LinkData['portWish'], network: string, withOwner: WithOwner) {
    this.wish = wish;
    this.network = network;
    this.forwarding = new ForwardingPort(withOwner);
  }

  /** Adapts the address to a welcome. Rejects with system errors. */
  async update({ owner, network, host, port, changes }: Welcome): Promise<void> {
    const { wish } = this;
    const isClosed = changes.settings.some(([name, value]) => name === 'port' && value === 0);
    const isReachable = port !== 0 && network === this.network;
    this.isOrphaned = false;
    if (wish === 'fixed') return this.use('own', host, port);
    if (wish === 'none' || (wish === 'default' && isClosed)) return this.use('own', LOOPBACK, 0);
    if (this.origin === 'own' && this.port !== 0) return;
    if (this.origin === 'background') {
      // Another program may have the old port, so the URL and its password follow a server that has moved.
      if (isReachable && owner !== 'application') [this.host, this.port] = [host, port];
      this.isOrphaned = !isReachable || port !== this.knownPort;
      return this.isOrphaned ? this.adoptOrphan() : this.forwarding.stopListening();
    }
    if (isReachable && owner !== 'application') return this.use(owner, host, port);
    this.use('own', LOOPBACK, 0);
    this.port = await this.forwarding.listen(0);
  }

  /** Forwards an orphaned port, unless another process does. Call it periodically, because that process may exit. */
  async adoptOrphan(): Promise<void> {
    if (!this.isOrphaned || this.forwarding.isListening) return;
    try {
      await this.forwarding.listen(this.knownPort);
      if (!this.isOrphaned) this.forwarding.stopListening();
    } catch (error) {
      if (!isSystemError(error)) throw error;
    }
  }

  /** Leaves the port of a background server to the next one. */
  onOwnerLost(): void {
    this.isOrphaned = false;
    if (this.origin === 'background') this.forwarding.stopListening();
  }

  /** The port that the next background server should open, or 0. */
  get inherited(): number {
    return this.origin === 'background' ? this.port : 0;
  }

  /** See ForwardingPort.close. */
  close(): Promise<void> {
    this.isOrphaned = false;
    return this.forwarding.close();
  }

  private use(origin: UrlPort['origin'], host: string, port: number): void {
    this.forwarding.stopListening();
    [this.origin, this.host, this.port, this.knownPort] = [origin, host, port, port];
  }
}
