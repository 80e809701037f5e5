/**
 * The operations of a worker's sockets on its io_uring, and their completions.
 *
 *   send ──► copy in `output` ──► submit ──► completion ──► the rest, if there is one, goes to Node.js
 *   read ─────────────────────────► submit ──► completion ──► arrivals ──► deliver ──► the socket's connection
 *
 * Any code may call `submit`, also in the middle of a command, because it runs no command. Only `deliver` does.
 *
 * Invariant 1: after `submit` no send is under way, so `output` is free.
 * Invariant 2: a slot has one socket until the last completion of that socket is handled. So no socket gets the bytes
 *              of another.
 * Invariant 3: each buffer of the ring is free, or belongs to an arrival.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import { type IoUring, RECEIVE_BUFFER_BYTES } from '../../../env/io-uring.ts';
import type { ReadBuffer } from '../socket-adoption.ts';
import type { UringSocket } from './uring-socket.ts';

/** The low bits of a tag; the others are the slot. */
export const OPERATION = { send: 0, receive: 1, awaitInput: 2, cancel: 3, timer: 4, eventLoop: 5 } as const;
const OPERATION_BITS = 3;
const OPERATION_MASK = 7;

/** Copying a longer reply costs more than the system call that it saves. */
export const MAX_QUEUED_SEND_BYTES = 32 * 1024;
const OUTPUT_BYTES = 128 * 1024;

/** The words of an arrival. */
const TAG = 0;
const RESULT = 1;
const BUFFER = 2;
const IS_LAST = 3;
const ARRIVAL_WORDS = 4;

export interface UringQueueEvents {
  /** Called when there is something to submit or to deliver. */
  onWork(): void;
  /** See Transport. */
  yieldToLoop(): void;
  /** Called before a socket gets input that may have arrived after `deliver` began. */
  onLaterInput(): void;
  /** Called when an operation of `awaitTime` or `awaitEventLoop` has completed. */
  onOwnCompletion(operation: number): void;
}

/** One worker's queue. Operations are only collected until `submit`; a socket is known by its slot. */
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
  /** The number of sends that are queued or under way. */
  sends = 0;
  /** The number of calls of `deliver`. It wraps around. */
  deliveries = 0;
  private readonly rests: [UringSocket, Buffer][] = [];
  /** The completions of reads that wait for `deliver` are arrivals[first, end). */
  private arrivals = new Int32Array(256 * ARRIVAL_WORDS);
  private first = 0;
  private end = 0;
  /** The sockets that have kept an arrival. */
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

  /** Returns the slot of a new socket. */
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

  /** Ensures that one operation with `bytes` of output can be queued. It may submit, which may close sockets. */
  makeRoom(bytes: number): void {
    while (this.ring.isFull || this.outputEnd + bytes > OUTPUT_BYTES) this.submit();
  }

  /** Queues a send of a copy of buf[start, end), after `makeRoom`. */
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

  /** Queues OPERATION.receive or OPERATION.awaitInput, after `makeRoom`. */
  read({ slot, fd, receivesOnce }: UringSocket, operation: number): void {
    if (operation === OPERATION.receive) this.ring.receive((slot << OPERATION_BITS) | operation, fd, receivesOnce);
    else this.ring.awaitInput((slot << OPERATION_BITS) | operation, fd);
    this.events.onWork();
  }

  /**
   * Reads what has arrived at a socket. Returns the number of bytes, 0 at its end, or -1 if there are none or it has
   * failed.
   */
  readDirectly(fd: number): number {
    this.events.onLaterInput();
    return this.ring.system.receiveNow(fd, this.readAddress, this.readCapacity);
  }

  cancel(slot: number, operation: number): void {
    this.makeRoom(0);
    this.ring.cancel(OPERATION.cancel, (slot << OPERATION_BITS) | operation);
    this.events.onWork();
  }

  awaitTime(micros: number): void {
    this.makeRoom(0);
    this.ring.awaitTime(OPERATION.timer, micros);
  }

  /** Completes when the event loop, whose descriptor is `fd`, has events. Its slot is 0. */
  awaitEventLoop(fd: number): void {
    this.makeRoom(0);
    this.ring.awaitInput(OPERATION.eventLoop, fd);
  }

  // ---- completions

  /**
   * Starts the queued operations, and notes what has completed. With `waits`, it blocks until something else than a
   * send has.
   */
  submit(waits = false): void {
    if (waits || this.ring.hasWork) this.ring.enter(waits ? this.sends + 1 : 0);
    else if (!this.ring.hasCompletions) return;
    this.takeCompletions();
    // Completions for which the ring had no room come with further calls.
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
      this.ring.giveBack(buffer);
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
   * Returns true if the arrival at `at` is of the same receive, and ends where `buffer` begins. The two are then passed
   * on as one.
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

  /** Shows the arrivals to their connections before any of them runs, if there are several. */
  announce(): void {
    const { arrivals, first, end } = this;
    if (end - first < 2 * ARRIVAL_WORDS) return;
    for (let at = first; at < end; at += ARRIVAL_WORDS) {
      const start = arrivals[at + BUFFER] * RECEIVE_BUFFER_BYTES;
      if (start < 0) continue;
      const { sink } = this.sockets[arrivals[at + TAG] >> OPERATION_BITS]!;
      sink!.lookAhead?.(this.ring.received, start, start + arrivals[at + RESULT]);
    }
  }

  /**
   * Passes the arrivals so far to their connections, which run commands. Those that come meanwhile wait for the next
   * call.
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
      throw new Error('a buffer of io_uring is lost or given back twice');
  }

  /**
   * Has the sockets keep all arrivals, for code that needs input now but must run no commands of other clients. See
   * `submit` for `waits`.
   */
  keepArrivals(waits = false): void {
    this.events.onLaterInput();
    this.submit(waits);
    while (this.first < this.end) {
      const [tag, result, buffer, isLast] = this.arrivals.subarray(this.first, (this.first += ARRIVAL_WORDS));
      const socket = this.sockets[tag >> OPERATION_BITS]!;
      const start = buffer * RECEIVE_BUFFER_BYTES;
      socket.keep(result, buffer < 0 ? null : this.ring.received.subarray(start, start + result), isLast !== 0);
      this.giveBack(buffer, result);
      this.behind.add(socket);
    }
  }

  /** Frees the buffers of `bytes` bytes that begin with buffer `first`, unless that is -1. */
  private giveBack(first: number, bytes: number): void {
    if (first < 0) return;
    for (let i = 0; i * RECEIVE_BUFFER_BYTES < bytes; i++) this.ring.giveBack(first + i);
  }
}
