/**
 * The attached thread's end of its link to the server. It opens channels, waits for replies, and detects that the
 * server has stopped.
 */
import { EventEmitter } from 'node:events';
import type { MessagePort } from 'node:worker_threads';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { type Scheduler, systemScheduler } from '../../../native-free-shm/sync/scheduler.ts';
import { PROCESS } from '../../storage/shard/shared-memory.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { serverClosed, skeinError } from '../errors.ts';
import { type Channel, type ChannelListener, Channels } from './channels.ts';
import { type Admission, CONTROL, markClosed, SLOT, transactionBellOf } from './link-memory.ts';

/**
 * The interval at which a blocked call checks that the server's thread still exists. It is not a timeout: a call waits
 * indefinitely for a slow server.
 */
const PROBE_MS = 200;

/** Connections to a server, whose replies a thread can wait for without its event loop. */
export interface BlockingLink {
  /** True once the server has stopped. */
  readonly isClosed: boolean;
  /** Returns the error for a request whose connection has closed. */
  closedError(): Error;
  /** Opens a connection whose replies are emitted as 'data' events. */
  openStream(): ByteStream;
  /** Delivers the input that has arrived. */
  poll(): void;
  /**
   * Blocks the thread, while delivering input, until `isDone` returns true. Throws SKEIN_SERVER_CLOSED if the server
   * stops first.
   */
  waitUntil(isDone: () => boolean): void;
}

/**
 * Used on the attached thread. Replies are delivered by its event loop, or by `waitUntil` while the thread is blocked.
 */
export class ServerLink implements BlockingLink {
  readonly channels: Channels;
  readonly serverBell: { ring(): void };
  private readonly control: Int32Array;
  /** The server's PROCESS words, or null if it is in another process. */
  private readonly process: Int32Array | null;
  private readonly callBell: Doorbell;
  private readonly loopBell: Doorbell;
  private readonly lifeline: MessagePort;
  /**
   * True if `postMessage` returns whether the peer port still exists, as it does in Node.js. Other runtimes may return
   * nothing.
   */
  private readonly canProbe: boolean;
  private readonly scheduler: Scheduler;
  /** True until the event loop listens for replies. It never does for transactions, which are synchronous. */
  private mustListen: boolean;
  private holds = 0;

  /**
   * `lifeline` closes when the server's thread ends. It must stay open as long as this thread uses the admission.
   * `rings` selects the pair of rings in the slot.
   */
  constructor(
    { control, slot, shared }: Pick<Admission, 'control' | 'slot'> & Partial<Admission>,
    lifeline: MessagePort,
    rings: 'requests' | 'transactions' = 'requests',
    scheduler = systemScheduler,
  ) {
    this.scheduler = scheduler;
    this.control = new Int32Array(control);
    this.process = shared === undefined ? null : new Int32Array(shared.process);
    const words = new Int32Array(slot.words);
    this.callBell = new Doorbell(words, SLOT.callBell);
    this.loopBell = new Doorbell(words, SLOT.loopBell);
    const isMain = rings === 'requests';
    this.mustListen = isMain;
    const [input, output] = isMain
      ? [slot.replies, slot.requests]
      : [slot.transactionReplies, slot.transactionRequests];
    this.serverBell = isMain ? new Doorbell(this.control, CONTROL.doorbell) : transactionBellOf(slot);
    const accept = (channel: Channel): void => this.channels.close(channel);
    this.channels = new Channels({ input, output, bell: this.serverBell, accept });
    this.lifeline = lifeline;
    this.canProbe = typeof this.probe() === 'boolean';
  }

  get isClosed(): boolean {
    return this.control[CONTROL.closed] !== 0;
  }

  readonly closedError = (): Error => {
    if (this.isClosed || this.process?.[PROCESS.stopping] === 1) return serverClosed();
    return skeinError(
      'SKEIN_CONNECTION_CLOSED',
      'The connection was closed. A command that was in flight may have been executed',
    );
  };

  open(listener: ChannelListener): Channel {
    const channel = this.channels.open(listener);
    if (channel === null) throw skeinError('SKEIN_OUT_OF_RANGE', 'A thread can have at most 65,535 connections');
    return channel;
  }

  openStream(): ByteStream {
    const { channels } = this;
    const events = new EventEmitter();
    const channel = this.open({
      // Copy the bytes, because the ring reuses its memory after the call, and the consumer retains the start of an
      // incomplete reply.
      onBytes: (buf, start, end) => events.emit('data', copyOf(buf, start, end)),
      onSent() {},
      onClosed: () => events.emit('close'),
    });
    if (this.mustListen) this.loopBell.listen(() => channels.poll(), this.scheduler);
    this.mustListen = false;
    return Object.assign(events, {
      write: (bytes: Buffer) => channels.send(channel, bytes, 0, bytes.length),
      end: () => channels.halfClose(channel),
      destroy: () => channels.close(channel),
    });
  }

  /**
   * Keeps the thread's event loop alive until the returned function is called, because waiting for a doorbell does not
   * keep it alive. The returned function is idempotent.
   */
  keepAlive(): () => void {
    if (this.holds++ === 0) this.lifeline.ref();
    let isHeld = true;
    return () => {
      if (isHeld && --this.holds === 0) this.lifeline.unref();
      isHeld = false;
    };
  }

  poll(): void {
    this.channels.poll();
  }

  waitUntil(isDone: () => boolean): void {
    for (;;) {
      // Read the flag before polling, so that replies sent before the server stopped are still delivered.
      const wasClosed = Atomics.load(this.control, CONTROL.closed) !== 0;
      const more = this.channels.poll();
      if (isDone()) return;
      if (more) continue;
      if (wasClosed) throw serverClosed();
      if (!this.callBell.waitSync(PROBE_MS) && this.canProbe && this.probe() !== true) markClosed(this.control);
    }
  }

  /** Delivers the last replies, and closes all connections. */
  end(): void {
    markClosed(this.control);
    this.loopBell.close();
    while (this.channels.poll());
    this.channels.end();
  }

  private probe(): unknown {
    return this.lifeline.postMessage(null);
  }
}
