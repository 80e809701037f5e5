/** The owner's side: it admits other openers of its directory, and serves their connections (door-messages.ts). */
import { existsSync } from 'node:fs';
import net from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { removeQuietly, systemFiles } from '../../env/files.ts';
import { randomHex } from '../../env/random.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { Connection } from '../../server/net/connection.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import { TOO_MANY } from '../../server/net/refused-connections.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { relay } from '../adapters/relay.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { SIZE_SETTINGS, type SizeLimits } from '../db/request-size.ts';
import type { EmbeddedHost } from '../embedded-host.ts';
import type { EmbeddedServer } from '../embedded-server.ts';
import { configSetOf } from './config-set.ts';
import {
  FAREWELL,
  nextMessage,
  PROTOCOL,
  type Proved,
  sendMessage,
  THIS_THREAD,
  type ToOwner,
  type Welcome,
} from './door-messages.ts';
import { DoorPath, gatewayPlace, type Place, proofPath, removeDoor } from './door-path.ts';
import { Gateway } from './gateway.ts';
import { SharedSettings } from './shared-settings.ts';

/** What CLIENT LIST shows. */
const CLIENT_NAME = 'joined';

interface Served {
  readonly server: EmbeddedServer;
  readonly acceptor: Acceptor;
  readonly worker: WorkerThread;
  /** Called after a joiner's settings have been applied, which may change the server's URL. */
  readonly onSettings?: () => void;
}

/** A process that has been admitted. */
interface Joiner {
  readonly startedMs: number;
  lastWelcome: Welcome | null;
}

/** It is open from before the data is loaded until the host ends, so that joiners know that somebody is at work. */
export class Door {
  private readonly place: Place;
  private readonly settings: SharedSettings;
  private readonly host: EmbeddedHost;
  private readonly id = randomHex(8);
  private readonly token = randomHex(16);
  private readonly sockets = new Set<net.Socket>();
  private readonly connections = new Map<Connection, net.Socket>();
  private readonly joiners = new Map<net.Socket, Joiner>();
  /** What waits until the server serves. */
  private readonly waiting = new Map<net.Socket, (served: Served) => void>();
  private served: Served | null = null;
  private gateway: Gateway | null = null;
  private path: DoorPath | null = null;
  private secret = '';

  constructor(place: Place, loaded: LoadedSettings, host: EmbeddedHost) {
    this.place = place;
    this.settings = new SharedSettings(loaded);
    this.host = host;
  }

  /** Begins to listen. The lock of `lockOwnership` must be held. Rejects with system errors. */
  async open(): Promise<void> {
    // A killed owner may have left it, and this one may never start a gateway that would replace it.
    removeDoor(gatewayPlace(this.place));
    const path = (this.path = new DoorPath(this.place));
    const listener = net.createServer({ allowHalfOpen: true }, (socket) => this.host.watch(this.receive(socket)));
    this.host.atExit(() => {
      listener.close();
      path.close();
      for (const socket of this.sockets) socket.destroy();
    });
    this.secret = path.secret;
    await path.listen(listener);
    // An error now is a failed accept. The joiner sees it, too, and connects again.
    listener.on('error', () => {}).unref();
  }

  /** Removes the sockets of the door and the gateway at the exit of the program. Open connections end with it. */
  removeSockets(): void {
    if (this.path?.isOwn === true) for (const place of [gatewayPlace(this.place), this.place]) removeDoor(place);
  }

  /** Lets the joiners in. */
  serve(served: Served): void {
    this.served = served;
    served.acceptor.featureParts.push({
      beforeStop: async () => {
        for (const connection of this.connections.keys()) this.dismiss(connection);
      },
    });
    this.serveWaiting();
  }

  private async receive(socket: net.Socket): Promise<void> {
    this.sockets.add(socket);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.sockets.delete(socket);
      this.waiting.delete(socket);
      if (this.joiners.delete(socket)) this.host.enter(() => this.sendWelcomes());
    });
    const message = await nextMessage<ToOwner>(socket);
    if (message?.kind === 'join') await this.attend(socket, message.protocol);
    else if (message?.kind === 'db' && message.token === this.token)
      return this.whenServing(socket, (served) => this.serveDb(socket, served));
    else if (message?.kind === 'client' && message.token === this.token)
      return this.whenServing(socket, ({ server }) => relay(socket, server.connect()));
    else if (message?.kind === 'transactions' && message.token === this.token)
      return this.whenServing(socket, (served) => void this.openGateway(socket, served));
    socket.destroySoon();
  }

  /** Admits a joiner, and answers its pings until it leaves. */
  private async attend(socket: net.Socket, protocol: number): Promise<void> {
    const proved = await this.askForProof(socket, protocol);
    if (typeof proved === 'string') return sendMessage(socket, { kind: 'refusal', text: proved });
    this.whenServing(socket, (served) => this.host.watch(this.admit(socket, proved, served)));
    socket.on('drain', () => this.joiners.has(socket) && this.host.enter(() => this.sendWelcomes()));
    while ((await nextMessage<ToOwner>(socket))?.kind === 'ping' && !socket.writableNeedDrain) {
      sendMessage(socket, { kind: 'pong' });
      // A shutdown may have failed since the last ping.
      this.host.enter(() => this.serveWaiting());
    }
  }

  /** Applies the settings of a joiner, and welcomes or refuses it. */
  private async admit(socket: net.Socket, proved: Proved, { worker, onSettings }: Served): Promise<void> {
    // If the server is busy or stops, the joiner connects again, to this owner or to the next.
    const verdict = await this.settings.adopt(proved.settings, proved.isRejoin, configSetOf(worker)).catch(() => null);
    if (verdict === null) socket.destroy();
    else if ('refusal' in verdict) sendMessage(socket, { kind: 'refusal', text: verdict.refusal });
    else if (!socket.destroyed) {
      for (const text of verdict.warnings) sendMessage(socket, { kind: 'warning', text });
      this.joiners.set(socket, { startedMs: proved.startedMs, lastWelcome: null });
    }
    this.host.enter(() => {
      onSettings?.();
      this.sendWelcomes();
    });
  }

  /** Sends a welcome to each joiner whose last one is out of date. A joiner that does not read is skipped. */
  private sendWelcomes(): void {
    const { server, worker } = this.served!;
    const limits = Object.fromEntries(SIZE_SETTINGS.map((name) => [name, worker.settings.number(name)])) as SizeLimits;
    const { host, port, password } = server;
    const common = { token: this.token, settings: this.settings.inherited, host, port, password, limits };
    const youngest = [...this.joiners.values()].sort((a, b) => a.startedMs - b.startedMs).at(-1);
    for (const [socket, joiner] of this.joiners) {
      const welcome: Welcome = { kind: 'welcome', ...common, isSuccessor: joiner === youngest };
      if (socket.writableNeedDrain || isDeepStrictEqual(welcome, joiner.lastWelcome)) continue;
      sendMessage(socket, (joiner.lastWelcome = welcome));
    }
  }

  /** Returns the joiner's answer, or why the joiner is refused. */
  private async askForProof(socket: net.Socket, protocol: number): Promise<Proved | string> {
    if (protocol !== PROTOCOL) return 'it is open with a version of skein-server that this one cannot join';
    // The rights of the socket do not tell of a read-only mount, or of the permission model of Node.js.
    const nonce = randomHex(16);
    const proof = proofPath(this.place, nonce);
    sendMessage(socket, { kind: 'prove', nonce, secret: this.secret });
    const answer = await nextMessage<ToOwner>(socket);
    const isProved = existsSync(proof);
    removeQuietly(systemFiles, proof);
    if (!isProved || answer?.kind !== 'proved') return 'only a process that may write the directory can join its owner';
    if (answer.thread === THIS_THREAD)
      return 'another copy of skein-server has it open in this thread, and would never answer a synchronous call';
    return answer;
  }

  private whenServing(socket: net.Socket, run: (served: Served) => void): void {
    if (!socket.destroyed) this.waiting.set(socket, run);
    this.host.enter(() => this.serveWaiting());
  }

  private serveWaiting(): void {
    const { served } = this;
    if (served === null || served.acceptor.shutdown.hasBegun) return;
    for (const [socket, run] of this.waiting) {
      this.waiting.delete(socket);
      run(served);
    }
  }

  /** Tells a joined process that the gateway listens, or why it cannot. */
  private async openGateway(socket: net.Socket, { acceptor, worker }: Served): Promise<void> {
    const { host, place, token } = this;
    const mayBegin = (): boolean => !acceptor.shutdown.hasBegun;
    this.gateway ??= new Gateway({ host, worker, place, token, clientName: CLIENT_NAME, mayBegin });
    try {
      await this.gateway.open();
      sendMessage(socket, { kind: 'gateway' });
    } catch (error) {
      sendMessage(socket, { kind: 'refusal', text: String(error) });
    }
    socket.destroySoon();
  }

  private serveDb(socket: net.Socket, { acceptor, worker }: Served): void {
    const { guard } = this.host;
    const sink: SinkSocket = new SinkSocket({
      onReplies: (buf, start, end) => {
        try {
          return socket.write(copyOf(buf, start, end));
        } catch (error) {
          if (!isAllocationFailure(error)) throw error;
          worker.control.logAt('warning', 'Closing a joined process whose reply gets no memory');
          socket.destroy();
          return true;
        }
      },
      onClosed: () => {
        this.connections.delete(connection!);
        socket.destroySoon();
      },
    });
    const connection = worker.clients.openInProcess(sink);
    if (connection === null) {
      socket.write(TOO_MANY);
      return socket.destroySoon();
    }
    makeOwnClient(connection.session, CLIENT_NAME);
    this.connections.set(connection, socket);
    const onData = (bytes: Buffer): void => {
      // A write would be refused now, while the next owner can run it.
      if (acceptor.shutdown.hasBegun) this.dismiss(connection);
      if (this.connections.has(connection)) connection.onBytes(bytes, 0, bytes.length);
    };
    const close = guard(() => connection.close(), undefined);
    socket.on('data', guard(onData, undefined)).on('end', close).on('close', close);
    socket.on('drain', () => sink.taken(sink.pendingBytes));
    socket.resume().write(`+${this.id}\r\n`);
  }

  /** Closes a connection with FAREWELL, unless it is owed the reply to something that has run. */
  private dismiss(connection: Connection): void {
    const { session } = connection;
    const socket = this.connections.get(connection);
    if (socket === undefined || connection.owesOutput || (session.parked && !session.waitsUnserved)) return;
    socket.write(FAREWELL);
    connection.close();
  }
}
