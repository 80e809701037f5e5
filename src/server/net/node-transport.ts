/**
 * Serves the sockets of a worker through the event loop of Node.js. It works everywhere.
 *
 *   read of a socket ──► short: copied, waits for the others ──► turn, after all reads of the iteration ──► tasks: replies leave
 *                    └─► long: runs at once, after those that wait
 *
 * The commands of a turn run without a system call between them, and their keys are prefetched together. A lone client
 * has nobody to wait for, so its turn runs inside its read.
 *
 * Invariant: a socket has at most one waiting read, and its later bytes, its end and its close reach the sink after
 * that read.
 */
import type { Socket } from 'node:net';
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import type { Host } from '../../env/host.ts';
import { adoptSocket, type ByteSink, isEncrypted, type ReadBuffer } from './socket-adoption.ts';
import { ClientSocket, NO_TURN_LISTENER, type ReleasedSocket, type Transport, TurnTasks } from './transport.ts';

/** This many reads may wait for a turn. */
const MAX_READS = 64;
/** A client is alone after this many reads in a row. */
const LONE_READS = 8;

/** One worker's Transport. Sockets with TLS bypass the gathering of reads. */
export class NodeTransport implements Transport {
  readonly name = 'node';
  readonly waitedMs = 0;
  readonly waits = 0;
  listener = NO_TURN_LISTENER;
  /** Holds the reads that wait, one after the other. */
  readonly gathered = Buffer.allocUnsafeSlow(MAX_READS * MAX_VIEW_COPY);
  private readonly gatheredView = new DataView(this.gathered.buffer);
  private gatheredEnd = 0;
  private readonly views = new LastView();
  private readonly waiting: (GatheringSocket | null)[] = new Array(MAX_READS).fill(null);
  private waitingCount = 0;
  private readonly tasks = new TurnTasks();
  /** True while a turn is scheduled or runs its commands, so that it will run new tasks. */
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
      // Its earlier read may have paused it.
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
    // A task may resume the socket, and the result of this read would stop it again.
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

  /** Passes the reads that wait to their connections, which run commands. */
  deliver(): void {
    const { waiting, waitingCount, gathered } = this;
    if (waitingCount === 0) return;
    if (waitingCount > 1) for (let i = 0; i < waitingCount; i++) waiting[i]!.announce(gathered);
    this.listener.beginTurn();
    for (let i = 0; i < waitingCount; i++) {
      waiting[i]!.passOn(gathered);
      waiting[i] = null;
    }
    this.listener.endTurn();
    this.waitingCount = this.gatheredEnd = 0;
  }

  /** Lets go of a socket that has closed. */
  forget(socket: GatheringSocket): void {
    if (this.lastReader === socket) this.lastReader = null;
  }
}

/** A socket whose short reads wait for the turn. It stands between Node.js and the connection. */
class GatheringSocket extends ClientSocket implements ByteSink {
  readonly sink: ByteSink;
  /** The read that waits, as a range of the transport's `gathered`. */
  readStart = 0;
  readEnd = 0;
  /** True while bytes that it has read wait elsewhere, so that a slow script must not read the next ones. */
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

  announce(gathered: Buffer): void {
    if (this.hasRead) this.sink.lookAhead?.(gathered, this.readStart, this.readEnd);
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
