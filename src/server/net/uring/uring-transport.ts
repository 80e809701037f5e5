/**
 * Serves a worker's sockets through io_uring: each turn collects the input of all sockets, runs it, and sends all
 * replies, with few system calls. node:tls sockets are left to the Node.js transport.
 *
 * The thread can wait either in io_uring or in the Node.js event loop, and each also watches the other:
 *
 *   low load   it sleeps in the event loop, which the ring wakes through an eventfd ──► poll cycle: one turn
 *   high load  it waits in the ring, which also polls the event loop's descriptor ──► poll cycle: turn after turn
 *
 * A poll cycle (`runPollCycle`) ends when the event loop has work, and after one millisecond at the latest, so that
 * timers and promises can run.
 *
 * Invariant: outside a poll cycle, either the next cycle is scheduled, or the ring has no work and will signal when it
 *            has.
 */

import net, { type Socket } from 'node:net';
import type { Host } from '../../../env/host.ts';
import { IoUring, NoUringError } from '../../../env/io-uring.ts';
import { socketFd } from '../node-internals/handles.ts';
import { type ByteSink, isEncrypted, ReadBuffer, watchForClose } from '../socket-adoption.ts';
import { type ClientSocket, NO_TURN_LISTENER, type Transport, TurnTasks } from '../transport.ts';
import { SleepMeter } from './sleep-meter.ts';
import { OPERATION, UringQueue } from './uring-queue.ts';
import { UringSocket } from './uring-socket.ts';

/** The thread keeps waiting in the ring as long as requests arrive within this time of each other. */
const RING_WAIT_MS = 1;

/**
 * The io_uring Transport of one worker, with its own ring. The constructor throws NoUringError if io_uring cannot be
 * used.
 */
export class UringTransport implements Transport {
  readonly name = 'uring';
  waits = 0;
  listener = NO_TURN_LISTENER;
  private readonly host: Host;
  private readonly nodeTransport: Transport;
  private readonly ring = new IoUring();
  private readonly queue: UringQueue;
  private readonly signal: Socket;
  private readonly eventLoopFd: number;
  private readonly tasks = new TurnTasks();
  private readonly sleepMeter = new SleepMeter();
  private waitedInRingMs = 0;
  /** True during a poll cycle, and while one is scheduled. */
  private isAwake = false;
  private isInPollCycle = false;
  private waitsInRing = false;
  private mustYield = false;
  private hasTimer = false;
  private watchesEventLoop = false;
  /** True if there has been input since the timer was started. */
  private hadInput = false;
  private sleepsSinceMs = Number.NEGATIVE_INFINITY;

  /** `nodeTransport` serves the node:tls sockets. Throws NoUringError. */
  constructor(host: Host, nodeTransport: Transport) {
    this.host = host;
    this.nodeTransport = nodeTransport;
    this.eventLoopFd = this.ring.system.eventLoopFd();
    this.queue = new UringQueue(this.ring, ReadBuffer.get(), {
      onWork: () => this.schedulePollCycle(),
      yieldToLoop: () => this.yieldToLoop(),
      onLaterInput: () => this.listener.endTurn(),
      onOwnCompletion: (operation) => this.onOwnCompletion(operation),
    });
    this.signal = this.listenForSignals();
  }

  /**
   * Registers an eventfd with the event loop, through which the ring wakes this thread. Node.js cannot watch an
   * eventfd, so it is given a pipe, whose descriptor is then replaced by an eventfd.
   */
  private listenForSignals(): Socket {
    const { ring } = this;
    const fd = ring.system.openPipe();
    const onread = { buffer: Buffer.alloc(8), callback: this.host.guard(() => this.onSignal(), true) };
    const socket = fd < 0 ? null : new net.Socket({ fd, readable: true, writable: false, onread });
    if (socket === null || !ring.system.replaceByEventFd(fd)) {
      socket?.destroy();
      ring.close();
      throw new NoUringError('there are too many open files');
    }
    try {
      ring.signalTo(fd);
    } catch (error) {
      socket.destroy();
      throw error;
    }
    return socket.resume();
  }

  get waitedMs(): number {
    return this.waitedInRingMs + this.sleepMeter.read();
  }

  adopt(socket: Socket, makeSink: (socket: ClientSocket) => ByteSink): void {
    if (isEncrypted(socket) || (socketFd(socket) < 0 && !socket.destroyed))
      return this.nodeTransport.adopt(socket, makeSink);
    const adopted = new UringSocket(socket, this.queue);
    watchForClose(this.host, socket, (adopted.sink = makeSink(adopted)));
    adopted.resume();
  }

  afterTurn(run: () => void): void {
    this.tasks.add(run);
    if (!this.isInPollCycle) this.mustYield = true;
    this.schedulePollCycle();
  }

  flush(): void {
    this.queue.submit();
  }

  yieldToLoop(): void {
    this.mustYield = true;
  }

  close(): void {
    this.signal.destroy();
    this.ring.close();
  }

  // ---- poll cycles

  private schedulePollCycle(): void {
    if (this.isAwake) return;
    this.isAwake = true;
    this.host.soon(this.runPollCycle);
  }

  private onSignal(): boolean {
    if (this.isAwake) return true;
    this.isAwake = true;
    this.sleepMeter.wake();
    this.waitsInRing = this.host.clock.uptimeMs() - this.sleepsSinceMs < RING_WAIT_MS;
    this.runPollCycle();
    return true;
  }

  private onOwnCompletion(operation: number): void {
    this.mustYield = true;
    if (operation === OPERATION.eventLoop) this.watchesEventLoop = false;
    else {
      this.hasTimer = false;
      this.waitsInRing = this.hadInput;
    }
  }

  private readonly runPollCycle = (): void => {
    this.isInPollCycle = true;
    this.ring.signals = false;
    do this.turn();
    while (this.waitsInRing && !this.mustYield);
    if (!this.waitsInRing && this.watchesEventLoop) this.queue.cancel(0, OPERATION.eventLoop);
    this.queue.submit();
    this.isInPollCycle = this.isAwake = this.mustYield = false;
    if (this.waitsInRing) return this.schedulePollCycle();
    this.ring.signals = true;
    this.sleepsSinceMs = this.host.clock.uptimeMs();
    if (!this.ring.hasWork && !this.ring.hasCompletions && !this.queue.hasArrivals && this.tasks.isEmpty)
      return this.sleepMeter.sleep();
    // If input has already arrived again, the load is high enough to wait in the ring.
    this.waitsInRing = this.queue.hasArrivals;
    this.schedulePollCycle();
  };

  private turn(): void {
    const { queue } = this;
    if (this.waitsInRing && !(this.hasTimer && this.watchesEventLoop) && !this.mustYield) this.watchOthers();
    // A single reply is submitted by the same system call that waits for the next request. Several sends are submitted
    // separately, because their time would otherwise count as waiting.
    if (queue.sends > 1 || !this.mayWait || this.ring.hasCompletions) queue.submit();
    if (this.mayWait) this.waitForInput();
    if (queue.hasArrivals) {
      this.hadInput = true;
      this.listener.beginTurn();
      queue.deliver();
      this.listener.endTurn();
    }
    this.tasks.run();
  }

  private get mayWait(): boolean {
    return this.waitsInRing && !this.queue.hasArrivals && !this.mustYield && this.tasks.isEmpty;
  }

  /** Queues the two operations that end a poll cycle: the timer, and the poll on the event loop's descriptor. */
  private watchOthers(): void {
    if (!this.hasTimer) {
      this.hasTimer = true;
      this.hadInput = false;
      this.queue.awaitTime(RING_WAIT_MS * 1000);
    }
    if (!this.watchesEventLoop) {
      this.watchesEventLoop = true;
      this.queue.awaitEventLoop(this.eventLoopFd);
    }
  }

  private waitForInput(): void {
    const { uptimeMs } = this.host.clock;
    const beganMs = uptimeMs();
    this.queue.submit(true);
    this.waitedInRingMs += uptimeMs() - beganMs;
    this.waits++;
  }
}
