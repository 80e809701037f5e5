/** The link thread's end of the application's channels. The first bytes of a channel say what it is for. */
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { type Channel, Channels } from '../attach/channels.ts';
import { bellOf } from '../attach/link-memory.ts';
import { endMessage, isControlMessage } from '../attach/transaction-messages.ts';
import { relayChannel } from './channel-socket.ts';
import { connectToOwner, type Endpoint, type FromOwner, type Lookup, lineOf, nextMessage } from './ipc-messages.ts';
import { gatewayLocation } from './ipc-path.ts';
import type { IpcFile, JoinHost } from './join-host.ts';
import type { LinkData } from './link-data.ts';

const OPEN_BRACE = '{'.charCodeAt(0);

/** The link thread's knowledge of the owner. */
export interface OwnerDirectory {
  /**
   * Calls `run` as soon as an owner has admitted this process, and returns a function that cancels the call. If the
   * current owner has `silentToken`, it is looked up again first.
   */
  withOwner(run: (endpoint: Endpoint) => void, silentToken?: string): () => void;
  /** Looks the owner up again, because a connection to it got no response. */
  forget(endpoint: Endpoint): void;
  /** True if the current owner serves `polled` connections. */
  pollsSockets(): boolean;
  /** True if the server runs on the link thread. */
  isOwn(): boolean;
  fail(error: unknown): void;
}

/** Answers lookups, and relays the other channels to the owner or its gateway. */
export class ChannelRoutes {
  readonly channels: Channels;
  private readonly data: LinkData;
  private readonly host: JoinHost;
  private readonly owners: OwnerDirectory;
  private gateway: IpcFile | null = null;

  constructor(data: LinkData, host: JoinHost, owners: OwnerDirectory) {
    this.data = data;
    this.host = host;
    this.owners = owners;
    const { requests: input, replies: output } = data.slot;
    this.channels = new Channels({ input, output, bell: bellOf(data.slot), accept: (one) => this.accept(one) });
  }

  close(): void {
    this.gateway?.close();
  }

  /**
   * A channel begins with a Lookup, with CONNECT for a `db` connection, or with the BEGIN of a transaction. No more
   * bytes follow until it has a response.
   */
  private accept(channel: Channel): void {
    const { owners } = this;
    let cancel = (): void => {};
    const onBytes = (buf: Buffer, start: number, end: number): void => {
      const first = copyOf(buf, start, end);
      if (first[0] === OPEN_BRACE) {
        const { kind, silentToken } = JSON.parse(first.toString()) as Lookup;
        const answer = (endpoint: Endpoint): void =>
          this.send(channel, Buffer.from(lineOf(kind === 'db' || owners.pollsSockets() ? endpoint : null)));
        cancel = owners.withOwner(answer, silentToken);
      } else if (isControlMessage(first))
        cancel = owners.withOwner((endpoint) => void this.relayToGateway(channel, endpoint, first).catch(owners.fail));
      else cancel = owners.withOwner((endpoint) => this.relayToOwner(channel, endpoint));
    };
    channel.listener = { onBytes, onSent() {}, onClosed: () => cancel() };
  }

  private send(channel: Channel, bytes: Buffer): void {
    this.channels.send(channel, bytes, 0, bytes.length);
  }

  private relayToOwner(channel: Channel, endpoint: Endpoint): void {
    const socket = connectToOwner(this.host, endpoint, 'db');
    socket.on('close', () => {
      if (socket.bytesRead === 0 && channel.listener !== null) this.owners.forget(endpoint);
    });
    relayChannel(this.channels, channel, socket);
  }

  /** Asks the owner to start its gateway, and relays the channel there. */
  private async relayToGateway(channel: Channel, endpoint: Endpoint, begin: Buffer): Promise<void> {
    const { channels, host, owners } = this;
    // If this thread runs the server, it blocks during a transaction and cannot also relay it. Close the channel, so
    // that the application retries as an attached thread.
    if (owners.isOwn()) return channels.close(channel);
    const request = connectToOwner(host, endpoint, 'transactions').on('error', () => {});
    const answer = await nextMessage<FromOwner>(request);
    request.destroy();
    if (answer?.kind === 'gateway') this.gateway ??= host.openIpcFile(gatewayLocation(this.data.location));
    const found = answer?.kind === 'gateway' ? this.gateway!.find() : null;
    if (found !== null && channel.listener !== null) {
      const socket = connectToOwner(host, { ...endpoint, address: found.address }, 'transactions');
      socket.write(begin);
      return relayChannel(channels, channel, socket);
    }
    if (answer === null) owners.forget(endpoint);
    if (answer?.kind === 'refusal') {
      const error = `-ERR The owner of the directory cannot serve transactions: ${answer.text.split('\n', 1)[0]}\r\n`;
      this.send(channel, endMessage(Buffer.from(error)));
    }
    channels.close(channel);
  }
}
