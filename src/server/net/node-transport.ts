/**
 * Serves the sockets of a worker through the event loop of Node.js. It works everywhere.
 *
 *   reads of all sockets in one iteration ──► turn: their commands run ──► tasks: replies leave
 *
 * A lone client has nobody to wait for, so its turn runs inside its read.
 */
import type { Socket } from 'node:net';
import type { Host } from '../../env/host.ts';
import { adoptSocket, type ByteSink, isEncrypted, type ReadBuffer } from './socket-adoption.ts';
import { ClientSocket, NO_TURN, type Transport, TurnTasks } from './transport.ts';

/** A client is alone after this many reads in a row. */
const LONE_READS = 8;

/** One worker's Transport. The input of sockets with TLS does not wait for a turn. */
export class NodeTransport implements Transport {
  readonly name = 'node';
  readonly waitedMs = 0;
  readonly waits = 0;
  turn = NO_TURN;
  private readonly tasks = new TurnTasks();
  /** True while a turn is scheduled or runs its commands, so that it will run new tasks. */
  private hasTurn = false;
  private lastReader: ByteSink | null = null;
  private readsInRow = 0;
  private readonly host: Host;
  private readonly readBuffer: ReadBuffer | null;

  /** Without `readBuffer`, sockets are read through `data` events. */
  constructor(host: Host, readBuffer: ReadBuffer | null) {
    this.host = host;
    this.readBuffer = readBuffer;
  }

  adopt(socket: Socket, makeSink: (socket: ClientSocket) => ByteSink): void {
    adoptSocket(this.host, socket, this.readBuffer, (adopted) => {
      const sink = makeSink(new ClientSocket(adopted));
      if (isEncrypted(adopted)) return sink;
      return {
        onBytes: (buf, start, end) => this.take(sink, buf, start, end),
        onEnd: () => sink.onEnd(),
        onClose: () => {
          if (this.lastReader === sink) this.lastReader = null;
          sink.onClose();
        },
      };
    });
  }

  afterTurn(run: () => void): void {
    this.tasks.add(run);
    this.scheduleTurn();
  }

  flush(): void {}

  yieldToLoop(): void {}

  close(): void {}

  /** Handles a read of a socket. See ByteSink.onBytes. */
  private take(sink: ByteSink, buf: Buffer, start: number, end: number): boolean {
    this.readsInRow = sink === this.lastReader ? Math.min(this.readsInRow + 1, LONE_READS) : 0;
    this.lastReader = sink;
    if (this.readsInRow === LONE_READS && !this.hasTurn) return this.serveAlone(sink, buf, start, end);
    this.scheduleTurn();
    return sink.onBytes(buf, start, end, 0, true);
  }

  private serveAlone(sink: ByteSink, buf: Buffer, start: number, end: number): boolean {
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
    this.host.soon(this.runTurn);
  }

  private readonly runTurn = (): void => {
    this.turn.run();
    this.hasTurn = false;
    this.tasks.run();
  };
}
