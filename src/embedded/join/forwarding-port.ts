/** The TCP port of a joined process, which forwards Redis clients to the current owner. */
import { once } from 'node:events';
import net, { type AddressInfo } from 'node:net';
import { pause } from '../../env/pauses.ts';
import { MAX_DELIVERY_MS } from '../../server/net/local-socket.ts';
import { relay } from '../adapters/relay.ts';
import { ClientSocket } from './client-socket.ts';
import type { Endpoint } from './ipc-messages.ts';

/** Calls `run` as soon as an owner has admitted this process. Returns a function that cancels the call. */
export type WithOwner = (run: (endpoint: Endpoint) => void) => () => void;

/** Relays each client over its own connection to the owner. Clients wait while there is no owner. */
export class ForwardingPort {
  private readonly listener: net.Server;
  /** Each client's connection to the owner, or null while the client waits for an owner. */
  private readonly upstreams = new Map<net.Socket, net.Socket | null>();

  constructor(withOwner: WithOwner) {
    this.listener = net.createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
      this.upstreams.set(client, null);
      const cancel = withOwner((endpoint) => this.forward(client, endpoint));
      client.on('error', () => client.destroy());
      client.on('close', cancel).on('close', () => this.upstreams.delete(client));
    });
    // After `listen`, an error means that an accept failed. Ignore it: the client also sees the failure and reconnects.
    this.listener.on('error', () => {});
  }

  /**
   * Listens on `port`, where 0 chooses a free one, and resolves with its number. Binds only the loopback address,
   * because the owner treats forwarded clients as local, so protected mode cannot reject remote clients.
   */
  async listen(port: number): Promise<number> {
    const { listener } = this;
    await once(listener.listen({ host: '127.0.0.1', port, exclusive: true }), 'listening');
    return (listener.address() as AddressInfo).port;
  }

  get isListening(): boolean {
    return this.listener.listening;
  }

  /** Closes the port. As after CONFIG SET port 0, its clients stay connected. */
  stopListening(): void {
    this.listener.close();
  }

  /**
   * Stops forwarding commands, and waits for at most MAX_DELIVERY_MS until the kernel has accepted the remaining
   * replies, because a reply can contain a popped element. Never rejects.
   */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.listener.close(resolve));
    for (const [client, upstream] of this.upstreams) {
      // Discard further input, because closing a socket with unread input resets the connection.
      client.unpipe().resume();
      if (upstream === null) client.destroy();
      else upstream.end();
    }
    await Promise.race([closed, pause(MAX_DELIVERY_MS)]);
  }

  private forward(client: net.Socket, endpoint: Endpoint): void {
    const upstream = new ClientSocket(endpoint, 'client');
    this.upstreams.set(client, upstream);
    relay(client, upstream);
  }
}
