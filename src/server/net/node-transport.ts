/**
 * Serves a worker's sockets through the Node.js event loop. This transport works on every platform.
 *
 *   socket read ──► short: copied and queued ──► turn, after all reads of the iteration ──► tasks: replies are sent
 *               └─► long: runs immediately, after the queued reads
 *
 * The commands of one event loop turn run without system calls in between, and share one clock reading. If
 * only one client is active, there are no other reads to wait for, so its commands run inside its read callback.
 *
 * Invariant: a socket has at most one queued read, and its later bytes, its EOF and its close reach the sink after that
 *            read.
 */
import type { Socket } from 'node:net';
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import type { Host } from '../../env/host.ts';
import { adoptSocket, type ByteSink, isEncrypted, type ReadBuffer } from './socket-adoption.ts';
import { ClientSocket, NO_TURN_LISTENER, type ReleasedSocket, type Transport, TurnTasks } from './transport.ts';

/** The maximum number of reads queued for one event loop turn. */
const MAX_READS = 64;
/** A client counts as the only active one after this many consecutive reads from its socket. */
const LONE_READS = 8;

/** The Node.js Transport of one worker. Reads from node:tls sockets are not queued. */
export class NodeTransport implements Transport {
  readonly name = 'node';
  readonly waitedMs = 0;
  readonly waits = 0;
  listener = NO_TURN_LISTENER;
  /** Stores the bytes of the queued reads contiguously. */
  readonly gathered = Buffer.allocUnsafeSlow(MAX_READS * MAX_VIEW_COPY);
  private readonly gatheredView = new DataView(this.gathered.buffer);
  private gatheredEnd = 0;
  private readonly views = new LastView();
  private readonly waiting: (GatheringSocket | null)[] = new Array(MAX_READS).fill(null);
  private waitingCount = 0;
  private readonly tasks = new TurnTasks();
  /**
   * True while a turn is scheduled or is running its commands, in which case that turn will also run newly added tasks.
   */
  private hasTurn = false;
  private lastReader: GatheringSocket | null = null;
  private readsInRow = 0;
  private readonly host: Host;
  private readonly readBuffer: ReadBuffer | null;

  /** Without `readBuffer`, sockets are read through `data` events. */
  constructor(host: Host, readBuffer: ReadBuffer | null) {
    this.host = host;
    this.readBuffer = readBuffer;
  }

  adopt(socket: Socket, makeSink: (socket: ClientSocket) => ByteSink): void {
    adoptSocket(this.host, socket, this.readBuffer, (adopted) =>
      isEncrypted(adopted) ? makeSink(new ClientSocket(adopted)) : new GatheringSocket(adopted, this, makeSink),
    );
  }

  afterTurn(run: () => void): void {
    this.tasks.add(run);
    this.scheduleTurn();
  }

  flush(): void {}

  yieldToLoop(): void {}

  close(): void {}

  /** Handles a read of a socket. See ByteSink.onBytes. */
  take(socket: GatheringSocket, buf: Buffer, start: number, end: number): boolean {
    this.readsInRow = socket === this.lastReader ? Math.min(this.readsInRow + 1, LONE_READS) : 0;
    this.lastReader = socket;
    if (this.readsInRow === LONE_READS && !this.hasTurn) return this.serveAlone(socket, buf, start, end);
    const length = end - start;
    if (length > MAX_VIEW_COPY || socket.hasRead || this.waitingCount === MAX_READS) {
      const { hasRead } = socket;
      socket.holdsBytes = true;
      this.deliver();
      socket.holdsBytes = false;
      const readsOn = socket.sink.onBytes(buf, start, end);
      // Delivering the socket's earlier, queued read may have paused the socket.
      if (readsOn && hasRead) socket.resume();
      return readsOn;
    }
    copyByView(this.gatheredView, this.gatheredEnd, this.views.of(buf), start, length);
    socket.readStart = this.gatheredEnd;
    socket.readEnd = this.gatheredEnd += length;
    this.waiting[this.waitingCount++] = socket;
    this.scheduleTurn();
    return true;
  }

  private serveAlone({ sink }: GatheringSocket, buf: Buffer, start: number, end: number): boolean {
    this.hasTurn = true;
    const readsOn = sink.onBytes(buf, start, end);
    this.hasTurn = false;
    // If this read pauses the socket, defer the tasks: a task may resume the socket, and the return value of this read
    // would pause it again.
    if (readsOn) this.tasks.run();
    else this.scheduleTurn();
    return readsOn;
  }

  private scheduleTurn(): void {
    if (this.hasTurn) return;
    this.hasTurn = true;
    this.host.soon(this.turn);
  }

  private readonly turn = (): void => {
    this.deliver();
    this.hasTurn = false;
    this.tasks.run();
  };

  /** Passes the queued reads to their connections, which run the commands. */
  deliver(): void {
    const { waiting, waitingCount, gathered } = this;
    if (waitingCount === 0) return;
    this.listener.beginTurn();
    for (let i = 0; i < waitingCount; i++) {
      waiting[i]!.passOn(gathered);
      waiting[i] = null;
    }
    this.listener.endTurn();
    this.waitingCount = this.gatheredEnd = 0;
  }

  /** Drops the reference to a socket that has closed or moved. */
  forget(socket: GatheringSocket): void {
    if (this.lastReader === socket) this.lastReader = null;
  }
}

/**
 * A socket whose short reads are queued until the event loop turn. It sits between the Node.js socket and the
 * connection.
 */
class GatheringSocket extends ClientSocket implements ByteSink {
  readonly sink: ByteSink;
  /** The queued read, as a range of the transport's `gathered` buffer. */
  readStart = 0;
  readEnd = 0;
  /**
   * True while bytes read from this socket are still undelivered. `readNow`, which runs during a slow script, must then
   * not read ahead of them.
   */
  holdsBytes = false;
  private readonly transport: NodeTransport;

  constructor(socket: Socket, transport: NodeTransport, makeSink: (socket: ClientSocket) => ByteSink) {
    super(socket);
    this.transport = transport;
    this.sink = makeSink(this);
  }

  get hasRead(): boolean {
    return this.readStart < this.readEnd;
  }

  onBytes(buf: Buffer, start: number, end: number): boolean {
    return this.transport.take(this, buf, start, end);
  }

  onEnd(): void {
    if (this.hasRead) this.transport.deliver();
    this.sink.onEnd();
  }

  onClose(): void {
    if (this.hasRead) this.transport.deliver();
    this.transport.forget(this);
    this.sink.onClose();
  }

  passOn(gathered: Buffer): void {
    const { readStart, readEnd } = this;
    this.readStart = readEnd;
    if (readStart < readEnd && !this.sink.onBytes(gathered, readStart, readEnd, readStart)) this.socket.pause();
  }

  override readNow(buf: Buffer): number {
    if (!this.hasRead) return this.holdsBytes ? 0 : super.readNow(buf);
    const copied = this.transport.gathered.copy(buf, 0, this.readStart, this.readEnd);
    this.readStart += copied;
    return copied;
  }

  override release(): ReleasedSocket {
    const input = [Buffer.from(this.transport.gathered.subarray(this.readStart, this.readEnd))];
    this.readStart = this.readEnd;
    this.transport.forget(this);
    return { handle: super.release().handle, input };
  }
}
