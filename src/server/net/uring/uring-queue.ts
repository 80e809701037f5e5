/**
 * Submits the operations of a worker's sockets to its io_uring, and handles their completions. An *arrival* is a read
 * completion that has not been delivered yet.
 *
 *   send ──► copy in `output` ──► submit ──► completion ──► any unsent remainder goes to Node.js
 *   read ─────────────────────────► submit ──► completion ──► arrivals ──► deliver ──► the socket's connection
 *
 * Any code may call `submit`, even in the middle of a command, because `submit` runs no commands. Only `deliver` does.
 *
 * Invariant 1: after `submit` no send is in flight, so `output` is free.
 * Invariant 2: a slot stays assigned to its socket until that socket's last completion is handled. So no socket
 *              receives another socket's bytes.
 * Invariant 3: each receive buffer of the ring is either free or owned by an arrival.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import { type IoUring, RECEIVE_BUFFER_BYTES } from '../../../env/io-uring.ts';
import type { ReadBuffer } from '../socket-adoption.ts';
import type { UringSocket } from './uring-socket.ts';

/**
 * The operation codes, stored in the low bits of a submission's tag (user_data). The remaining bits are the socket's
 * slot.
 */
export const OPERATION = { send: 0, receive: 1, awaitInput: 2, cancel: 3, timer: 4, eventLoop: 5 } as const;
const OPERATION_BITS = 3;
const OPERATION_MASK = 7;

/**
 * The maximum size of a send through io_uring. Copying a longer reply would cost more than the system call that it
 * saves.
 */
export const MAX_QUEUED_SEND_BYTES = 32 * 1024;
const OUTPUT_BYTES = 128 * 1024;

/** The field offsets of an arrival in the `arrivals` array. */
const TAG = 0;
const RESULT = 1;
const BUFFER = 2;
const IS_LAST = 3;
const ARRIVAL_WORDS = 4;

export interface UringQueueEvents {
  /** Called when there is something to submit or to deliver. */
  onWork(): void;
  /** See Transport.yieldToLoop. */
  yieldToLoop(): void;
  /** Called before a socket receives input that may have arrived after `deliver` began. */
  onLaterInput(): void;
  /** Called when an operation of `awaitTime` or `awaitEventLoop` has completed. */
  onOwnCompletion(operation: number): void;
}

/**
 * One worker's io_uring operation queue. Operations are only queued until `submit` is called. Sockets are identified by
 * their slot, an index into `sockets`.
 */
export class UringQueue {
  /** `readDirectly` reads into this buffer, from `readStart` on. */
  readonly readBuffer: Buffer;
  readonly readStart: number;
  private readonly readAddress: bigint;
  private readonly readCapacity: bigint;
  private readonly ring: IoUring;
  private readonly events: UringQueueEvents;
  private readonly sockets: (UringSocket | null)[] = [];
  private readonly freeSlots: number[] = [];
  private readonly output = Buffer.allocUnsafeSlow(OUTPUT_BYTES);
  private readonly outputView = new DataView(this.output.buffer);
  private readonly outputAddress: number;
  private readonly views = new LastView();
  private outputEnd = 0;
  /** The number of sends that are queued or in flight. */
  sends = 0;
  /** The number of calls of `deliver`. It wraps around. */
  deliveries = 0;
  private readonly rests: [UringSocket, Buffer][] = [];
  /** The completions of reads that wait for `deliver` are arrivals[first, end). */
  private arrivals = new Int32Array(256 * ARRIVAL_WORDS);
  private first = 0;
  private end = 0;
  /** The sockets that have stashed an arrival (see `stashArrivals`), which the next `deliver` must process. */
  private readonly behind = new Set<UringSocket>();

  constructor(ring: IoUring, { whole, capacity }: ReadBuffer, events: UringQueueEvents) {
    this.ring = ring;
    this.events = events;
    this.outputAddress = Number(ring.addressOf(this.output));
    this.readBuffer = whole;
    this.readStart = capacity.byteOffset;
    this.readAddress = ring.addressOf(capacity);
    this.readCapacity = BigInt(capacity.length);
  }

  /** Registers a new socket, and returns its slot. */
  add(socket: UringSocket): number {
    const slot = this.freeSlots.pop() ?? this.sockets.length;
    this.sockets[slot] = socket;
    return slot;
  }

  remove(socket: UringSocket): void {
    if (this.sockets[socket.slot] !== socket) return;
    this.sockets[socket.slot] = null;
    this.freeSlots.push(socket.slot);
  }

  yieldToLoop(): void {
    this.events.yieldToLoop();
  }

  // ---- operations

  /** Ensures capacity to queue one operation with `bytes` of output. May call `submit`, which may close sockets. */
  ensureCapacity(bytes: number): void {
    while (this.ring.isFull || this.outputEnd + bytes > OUTPUT_BYTES) this.submit();
  }

  /** Queues a send of a copy of buf[start, end). Call `ensureCapacity` first. */
  send(socket: UringSocket, buf: Buffer, start: number, end: number): void {
    const at = this.outputEnd;
    const length = end - start;
    if (length > MAX_VIEW_COPY) buf.copy(this.output, at, start, end);
    else copyByView(this.outputView, at, this.views.of(buf), start, length);
    socket.sendStart = at;
    socket.sendEnd = this.outputEnd = at + length;
    this.ring.send((socket.slot << OPERATION_BITS) | OPERATION.send, socket.fd, this.outputAddress + at, length);
    if (this.sends++ === 0) this.events.onWork();
  }

  /** Queues OPERATION.receive or OPERATION.awaitInput. Call `ensureCapacity` first. */
  read({ slot, fd, receivesOnce }: UringSocket, operation: number): void {
    if (operation === OPERATION.receive) this.ring.receive((slot << OPERATION_BITS) | operation, fd, receivesOnce);
    else this.ring.awaitInput((slot << OPERATION_BITS) | operation, fd);
    this.events.onWork();
  }

  /**
   * Reads available bytes from a socket into `readBuffer`, bypassing io_uring. Returns their number, 0 at EOF, or -1 if
   * no bytes are available or the read failed.
   */
  readDirectly(fd: number): number {
    this.events.onLaterInput();
    return this.ring.system.receiveNow(fd, this.readAddress, this.readCapacity);
  }

  cancel(slot: number, operation: number): void {
    this.ensureCapacity(0);
    this.ring.cancel(OPERATION.cancel, (slot << OPERATION_BITS) | operation);
    this.events.onWork();
  }

  awaitTime(micros: number): void {
    this.ensureCapacity(0);
    this.ring.awaitTime(OPERATION.timer, micros);
  }

  /**
   * Queues a poll that completes when the Node.js event loop, whose descriptor is `fd`, has events. The operation uses
   * slot 0.
   */
  awaitEventLoop(fd: number): void {
    this.ensureCapacity(0);
    this.ring.awaitInput(OPERATION.eventLoop, fd);
  }

  // ---- completions

  /**
   * Submits the queued operations, and collects the completions. If `waits` is set, blocks until an operation other
   * than a send has completed.
   */
  submit(waits = false): void {
    if (waits || this.ring.hasWork) this.ring.enter(waits ? this.sends + 1 : 0);
    else if (!this.ring.hasCompletions) return;
    this.takeCompletions();
    // Completions that overflowed the completion queue are returned by further calls, so repeat until all sends have
    // completed.
    while (this.sends > 0) {
      this.ring.enter(0);
      this.takeCompletions();
    }
    this.outputEnd = 0;
    if (this.rests.length > 0) for (const [socket, rest] of this.rests.splice(0)) socket.sendRest(rest);
    if (this.hasArrivals || this.ring.hasWork) this.events.onWork();
  }

  private takeCompletions(): void {
    const { ring } = this;
    while (ring.takeCompletion()) {
      const operation = ring.tag & OPERATION_MASK;
      if (operation === OPERATION.send) this.recordSent(this.sockets[ring.tag >> OPERATION_BITS]!, ring.result);
      else if (operation <= OPERATION.awaitInput) this.recordArrival();
      else if (operation !== OPERATION.cancel) this.events.onOwnCompletion(operation);
    }
  }

  private recordSent(socket: UringSocket, result: number): void {
    const from = socket.sendStart + Math.max(result, 0);
    if (from < socket.sendEnd) this.rests.push([socket, Buffer.from(this.output.subarray(from, socket.sendEnd))]);
    socket.sendEnd = 0;
    this.sends--;
  }

  private recordArrival(): void {
    const { tag, result, hasMore } = this.ring;
    let { buffer } = this.ring;
    if (buffer >= 0 && result <= 0) {
      this.ring.releaseBuffer(buffer);
      buffer = -1;
    }
    let at = this.end - ARRIVAL_WORDS;
    if (buffer > 0 && at >= this.first && this.continuesAt(at, tag, buffer)) {
      this.events.onLaterInput();
      this.arrivals[at + RESULT] += result;
    } else {
      at = this.end;
      if (at === this.arrivals.length) this.growArrivals();
      this.end += ARRIVAL_WORDS;
      this.arrivals[at + TAG] = tag;
      this.arrivals[at + RESULT] = result;
      this.arrivals[at + BUFFER] = buffer;
    }
    this.arrivals[at + IS_LAST] = hasMore ? 0 : 1;
  }

  /**
   * Returns true if the arrival at `at` belongs to the same multishot receive, and its bytes end exactly where `buffer`
   * begins. The two completions are then merged into one arrival.
   */
  private continuesAt(at: number, tag: number, buffer: number): boolean {
    const { arrivals } = this;
    if (arrivals[at + TAG] !== tag || arrivals[at + IS_LAST] !== 0) return false;
    return arrivals[at + BUFFER] * RECEIVE_BUFFER_BYTES + arrivals[at + RESULT] === buffer * RECEIVE_BUFFER_BYTES;
  }

  private growArrivals(): void {
    const larger = new Int32Array(2 * this.arrivals.length);
    larger.set(this.arrivals);
    this.arrivals = larger;
  }

  /** True if `deliver` has something to do. */
  get hasArrivals(): boolean {
    return this.first < this.end || this.behind.size > 0;
  }

  /**
   * Delivers the current arrivals to their connections, which run the commands. Arrivals added meanwhile wait for the
   * next call.
   */
  deliver(): void {
    const { end } = this;
    this.deliveries = (this.deliveries + 1) & 0x3fffffff;
    if (this.behind.size > 0) for (const socket of [...this.behind]) if (this.behind.delete(socket)) socket.catchUp();
    const { received } = this.ring;
    while (this.first < end) {
      const { arrivals, first } = this;
      const tag = arrivals[first + TAG];
      const result = arrivals[first + RESULT];
      const buffer = arrivals[first + BUFFER];
      this.first += ARRIVAL_WORDS;
      const socket = this.sockets[tag >> OPERATION_BITS]!;
      const isLast = arrivals[first + IS_LAST] !== 0;
      socket.onInput(tag & OPERATION_MASK, result, isLast, received, buffer * RECEIVE_BUFFER_BYTES);
      this.giveBack(buffer, result);
    }
    if (this.first < this.end) this.arrivals.copyWithin(0, this.first, this.end);
    this.end -= this.first;
    this.first = 0;
    if (this.end === 0 && this.ring.takenBuffers !== 0)
      throw new Error('an io_uring receive buffer was leaked or released twice');
  }

  /**
   * Stashes all arrivals in their sockets without delivering them. Used by code that needs a socket's input now but
   * must not run other clients' commands. See `submit` for `waits`.
   */
  stashArrivals(waits = false): void {
    this.events.onLaterInput();
    this.submit(waits);
    while (this.first < this.end) {
      const [tag, result, buffer, isLast] = this.arrivals.subarray(this.first, (this.first += ARRIVAL_WORDS));
      const socket = this.sockets[tag >> OPERATION_BITS]!;
      const start = buffer * RECEIVE_BUFFER_BYTES;
      socket.stash(result, buffer < 0 ? null : this.ring.received.subarray(start, start + result), isLast !== 0);
      this.giveBack(buffer, result);
      this.behind.add(socket);
    }
  }

  /**
   * Returns to the ring the consecutive receive buffers that hold `bytes` bytes, starting at buffer `first`. Does
   * nothing if `first` is -1.
   */
  private giveBack(first: number, bytes: number): void {
    if (first < 0) return;
    for (let i = 0; i * RECEIVE_BUFFER_BYTES < bytes; i++) this.ring.releaseBuffer(first + i);
  }
}
