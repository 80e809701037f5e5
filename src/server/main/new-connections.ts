/** New TCP connections, on the acceptor: which are refused, and which worker gets the others. */

import type net from 'node:net';
import type { PortKind } from '../../config/listeners.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { isLoopback } from '../../env/addresses.ts';
import type { Clock } from '../../env/clock.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER, PROCESS } from '../../storage/shard/shared-memory.ts';
import { TOO_MANY } from '../net/refused-connections.ts';
import { ANY_WORKER } from '../threads/routing-messages.ts';

const DENIED =
  '-DENIED Skein is running in protected mode because protected mode is enabled and no password is set for the default user. ' +
  'In this mode connections are only accepted from the loopback interface. To let other computers connect, set a password ' +
  '(CONFIG SET requirepass), or disable protected mode (CONFIG SET protected-mode no) where the network is trusted.\r\n';
/** A worker whose event loop has not turned for this long gets no new connections (rule "stuck workers"). */
const STUCK_MS = 500;
/** If no worker's event loop has turned for this long, the server shows no sign of life. */
const HUNG_MS = 5000;
/**
 * Connections beyond this number begin on all workers, because they may become subscribers or track keys, and then
 * cannot move. The others move to the serving workers when they run commands.
 */
const FEW_CONNECTIONS = 16;
/**
 * Connections that cannot move would not follow a later load. So a worker starts for each group of this many, before
 * they are given out.
 */
const FIXED_PER_WORKER = 4;
/** Such a connection waits at most this long for a new worker, if another one could serve it. */
const MAX_HOLD_MS = 2000;

/** A connection that waits until `workers` are in service. */
interface Held {
  socket: net.Socket;
  port: PortKind;
  workers: number;
  sinceMs: number;
}

export interface NewConnectionsDeps {
  settings: SettingsStore;
  clock: Clock;
  access: Pick<ShardAccess, 'process' | 'heartbeats' | 'owners'>;
  /** Returns true if clients may run commands without a password. */
  isOpen: () => boolean;
  /** The maximum number of workers. */
  workers: number;
  /** See ConnectionRouter.serving. */
  serving: () => number;
  /** See ConnectionRouter.canMove. */
  canMove: () => boolean;
  /** Returns true if connections of tls-port can move whenever plain ones can. */
  movesTls: () => boolean;
  /** Returns the number of clients whose connections can move. */
  movableClients: () => number;
  /** See WorkerPool.askFor. */
  askForWorkers: (workers: number) => boolean;
  /** The acceptor's own counters. */
  counters: Float64Array;
  send: (worker: number, socket: net.Socket, port: PortKind, nodePort: number) => void;
  /** Returns the worker that serves the port of a node (NodePorts). */
  workerOfNode: (node: number) => number;
  /** See Refusals.refuse. */
  refuse: (socket: net.Socket, port: PortKind, reply: string) => void;
}

/** Takes over the sockets that are passed to `accept`. They wait until `acceptAll` or `dropWaiting` is called. */
export class NewConnections {
  private readonly deps: NewConnectionsDeps;
  /** The number of connections that each worker has ever got, without those that have moved on. */
  private readonly handed: Float64Array;
  private accepting = false;
  /** Connections that arrived before `acceptAll`. */
  private readonly early: [socket: net.Socket, port: PortKind, nodePort: number][] = [];
  private readonly held: Held[] = [];

  constructor(deps: NewConnectionsDeps) {
    this.deps = deps;
    this.handed = new Float64Array(deps.workers);
  }

  get waiting(): number {
    return this.early.length;
  }

  /** Serves clients from now on. */
  acceptAll(): void {
    this.accepting = true;
    for (const early of this.early.splice(0)) this.accept(...early);
  }

  /** Closes the waiting connections of a server that ends. */
  dropWaiting(): void {
    for (const [socket] of this.early.splice(0)) socket.destroy();
    for (const { socket } of this.held.splice(0)) socket.destroy();
  }

  accept(socket: net.Socket, port: PortKind, nodePort = -1): void {
    const { settings, isOpen } = this.deps;
    if (!this.accepting) this.early.push([socket, port, nodePort]);
    else if (settings.flag('protected-mode') && isOpen() && !isLoopback(socket.remoteAddress ?? ''))
      this.refuse(socket, port, DENIED);
    else if (this.open >= settings.number('maxclients')) this.refuse(socket, port, TOO_MANY);
    else if (nodePort >= 0 || !this.holdForNewWorker(socket, port)) this.hand(socket, port, nodePort);
  }

  private hand(socket: net.Socket, port: PortKind, nodePort: number): void {
    if (socket.destroyed) return;
    const worker = nodePort < 0 ? this.choose(port) : this.deps.workerOfNode(nodePort);
    this.handed[worker]++;
    this.deps.send(worker, socket, port, nodePort);
  }

  /**
   * Keeps a connection that cannot move or needs a handshake, if a worker starts for it. Returns false if it need not
   * wait.
   */
  private holdForNewWorker(socket: net.Socket, port: PortKind): boolean {
    const { canMove, movesTls, askForWorkers, access, clock } = this.deps;
    if (port === 'tcp' && canMove()) return false;
    const forLoad = port === 'tls' && canMove() && movesTls() ? 1 : this.workersForFixed(1);
    // A worker in a slow script cannot take such a connection, which may bring SCRIPT KILL.
    const workers = Math.max(forLoad, this.awake().length === 0 ? access.owners.inService + 1 : 1);
    if (!askForWorkers(workers)) return false;
    this.held.push({ socket, port, workers, sinceMs: clock.uptimeMs() });
    return true;
  }

  /**
   * Returns the number of workers for the connections that cannot move, with `more` new ones. Those that are no clients
   * yet count, too.
   */
  workersForFixed(more: number): number {
    return Math.ceil((this.open + more - this.deps.movableClients()) / FIXED_PER_WORKER);
  }

  /** Gives out the held connections whose workers have started, will not start, or take too long. */
  releaseHeld(): void {
    if (this.held.length === 0) return;
    const { askForWorkers, clock } = this.deps;
    const oldestMs = this.awake().length === 0 ? Number.NEGATIVE_INFINITY : clock.uptimeMs() - MAX_HOLD_MS;
    for (const held of this.held.splice(0)) {
      if (held.sinceMs > oldestMs && askForWorkers(held.workers)) this.held.push(held);
      else this.hand(held.socket, held.port, -1);
    }
  }

  /**
   * Notes that an open connection has left worker `from`. Returns the worker that gets it, which is `to` if that one
   * can take it.
   */
  pass(from: number, to: number): number {
    this.handed[from]--;
    const takesIt = to !== ANY_WORKER && to < this.deps.access.owners.inService && !this.isStuck(to);
    const worker = takesIt ? to : this.choose('tcp');
    this.handed[worker]++;
    return worker;
  }

  /** The number of open connections of all workers, and of those that wait for a new one. */
  get open(): number {
    return this.handed.reduce((sum, _, worker) => sum + this.openOf(worker), this.held.length);
  }

  isStuck(worker: number, maxMs = STUCK_MS): boolean {
    const { access, clock } = this.deps;
    return access.heartbeats.ageMs(FIRST_WORKER + worker, clock.monotonicMs()) > maxMs;
  }

  private inService(): number[] {
    return Array.from({ length: this.deps.access.owners.inService }, (_, worker) => worker);
  }

  /** Returns the workers in service that are not stuck. */
  private awake(): number[] {
    return this.inService().filter((worker) => !this.isStuck(worker));
  }

  private refuse(socket: net.Socket, port: PortKind, text: string): void {
    this.deps.counters[COUNTER.connectionsRejected]++;
    // Connections pile up at workers that hang. A probe must not take the refusal that follows for a sign of life.
    if (this.inService().every((worker) => this.isStuck(worker, HUNG_MS))) socket.destroy();
    else this.deps.refuse(socket, port, text);
  }

  /** Returns the number of a worker's open connections. The worker counts the ended ones in 32 bits, which wrap. */
  openOf(worker: number): number {
    return (this.handed[worker] - Atomics.load(this.deps.access.process, PROCESS.finished + FIRST_WORKER + worker)) | 0;
  }

  /**
   * Returns the worker with the fewest open connections among the first that are not stuck, or among all if all are
   * stuck. Only plain connections can always move when the load grows, so the others go to all workers.
   */
  private choose(port: PortKind): number {
    const awake = this.awake();
    const candidates =
      awake.length > 0
        ? awake.slice(0, port === 'tcp' && this.open < FEW_CONNECTIONS ? this.deps.serving() : undefined)
        : this.inService();
    return candidates.reduce((best, worker) => (this.openOf(worker) < this.openOf(best) ? worker : best));
  }
}
