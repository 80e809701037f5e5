/**
 * A single-threaded io_uring instance (Linux 6.1 or later). It queues operations and submits them all with one system
 * call.
 *
 *   queue ──► submission ring ──► enter ──► kernel ──► completion ring ──► takeCompletion
 *
 * The kernel posts completions on this thread, whenever the thread returns from a system call or an interrupt
 * (IORING_SETUP_COOP_TASKRUN). So ring updates need only program order, not memory barriers. With DEFER_TASKRUN,
 * completions would be posted only in `enter`, but newer kernels then signal the eventfd only after an RCU grace
 * period, which delays a request to a sleeping thread by 15 ms.
 *
 * The layouts and constants are from <linux/io_uring.h>, and are the same on x86-64 and arm64.
 *
 * Invariant: memory whose address was passed to the kernel stays referenced until its operation has completed.
 */
import { type Libc, libc, type SystemCalls } from './libc.ts';
import { sleep } from './pauses.ts';

const SYSTEM_CALL = { setup: 425, enter: 426, register: 427 } as const;
/** SUBMIT_ALL, COOP_TASKRUN, TASKRUN_FLAG, SINGLE_ISSUER and CQSIZE. */
const SETUP_FLAGS = (1 << 7) | (1 << 8) | (1 << 9) | (1 << 12) | (1 << 3);
const ENTER_GETEVENTS = 1;
const REGISTER = { eventfd: 4, bufferRing: 22 } as const;
const SUBMISSIONS_OFFSET = 0x10000000n;
/** Word offsets in struct io_uring_params. */
const PARAMS = { cqEntries: 1, flags: 2, sqHead: 10, sqTail: 11, sqFlags: 14, sqArray: 16 } as const;
const CQ_PARAMS = { head: 20, tail: 21, entries: 25, flags: 26 } as const;
/** IORING_SQ_CQ_OVERFLOW and IORING_SQ_TASKRUN. */
const HAS_WORK = 2 | 4;
const EVENTFD_DISABLED = 1;

const OP_POLL = 6;
const OP_TIMEOUT = 11;
const OP_CANCEL = 14;
const OP_SEND = 26;
const OP_RECEIVE = 27;
/** IOSQE_BUFFER_SELECT and IORING_RECV_MULTISHOT, in their places in word 0 of a submission. */
const WITH_BUFFERS = 32 << 8;
const MULTISHOT = 2 << 16;
const POLLIN = 1;
/** MSG_DONTWAIT and MSG_NOSIGNAL. */
const SEND_FLAGS = 0x40 | 0x4000;
const HAS_BUFFER = 1;
const HAS_MORE = 2;

const SUBMISSIONS = 512;
const COMPLETIONS = 2048;
const SUBMISSION_WORDS = 16;
const TWO_32 = 4294967296;
/**
 * The kernel rejects submissions (EAGAIN) only while it is out of memory. They are retried after a pause, in which it
 * can reclaim some, for 30 s in all.
 */
const RETRY_MS = 1;
const MAX_FAILED_ENTERS = 30_000;

const RECEIVE_BUFFERS = 256;
/**
 * Size of one receive buffer. It is an odd number of cache lines, so that the buffers' first lines do not map to the
 * same cache sets.
 */
export const RECEIVE_BUFFER_BYTES = 33 * 64;

/** Thrown if io_uring is unavailable to this process. The message gives the reason. */
export class NoUringError extends Error {}

/**
 * One thread's io_uring. Every operation carries a caller-chosen int32 `tag` (user_data), which is returned with its
 * completions.
 */
export class IoUring {
  /** The receive buffers that are provided to the kernel. Buffer n starts at offset n × RECEIVE_BUFFER_BYTES. */
  readonly received: Buffer;
  /**
   * The completion that `takeCompletion` last consumed: its tag, its result (a byte count or a negated errno), and the
   * index of its receive buffer or -1.
   */
  tag = 0;
  result = 0;
  buffer = -1;
  /** True if that completion belongs to a multishot operation that will complete again (IORING_CQE_F_MORE). */
  hasMore = false;
  /**
   * The number of receive buffers that completions have delivered and that have not been returned with `releaseBuffer`.
   */
  takenBuffers = RECEIVE_BUFFERS;
  readonly system: SystemCalls;
  private readonly libc: Libc;
  private readonly fd: number;
  private readonly mapped: ArrayBuffer[] = [];
  private readonly rings: Int32Array;
  private readonly submissions: Int32Array;
  private readonly freeBuffers: Int32Array;
  private readonly freeBufferHalves: Uint16Array;
  private readonly receivedAddress: number;
  /**
   * A struct timespec. It has an explicit ArrayBuffer, because V8 would otherwise store so small a typed array on its
   * heap, where it can move.
   */
  private readonly duration = new BigInt64Array(new ArrayBuffer(128));
  private readonly durationAddress: number;
  /** Indexes into `rings`. */
  private readonly at: Record<'sqHead' | 'sqTail' | 'sqFlags' | 'cqHead' | 'cqTail' | 'cqFlags' | 'cq', number>;
  private sqTail = 0;
  private freeBuffersTail = 0;

  /** Throws NoUringError. */
  constructor() {
    const functions = libc();
    if (functions === null) throw new NoUringError('it requires Linux and node:ffi');
    if (process.arch !== 'x64' && process.arch !== 'arm64') throw new NoUringError('it requires x86-64 or arm64');
    this.libc = functions;
    this.system = functions.systemCalls();
    const params = new Uint32Array(new ArrayBuffer(128));
    params[PARAMS.cqEntries] = COMPLETIONS;
    params[PARAMS.flags] = SETUP_FLAGS;
    this.fd = this.system.call(SYSTEM_CALL.setup, SUBMISSIONS, this.addressOf(params), 0n, 0);
    if (this.fd < 0)
      throw new NoUringError(
        'the kernel is older than 6.1, or io_uring is disabled by the kernel or a seccomp profile',
      );
    const word = (param: number): number => params[param] >> 2;
    this.at = {
      sqHead: word(PARAMS.sqHead),
      sqTail: word(PARAMS.sqTail),
      sqFlags: word(PARAMS.sqFlags),
      cqHead: word(CQ_PARAMS.head),
      cqTail: word(CQ_PARAMS.tail),
      cqFlags: word(CQ_PARAMS.flags),
      cq: word(CQ_PARAMS.entries),
    };
    const ringBytes = Math.max(params[PARAMS.sqArray] + SUBMISSIONS * 4, params[CQ_PARAMS.entries] + COMPLETIONS * 16);
    this.rings = new Int32Array(this.map(ringBytes, this.fd, 0n));
    for (let i = 0; i < SUBMISSIONS; i++) this.rings[word(PARAMS.sqArray) + i] = i;
    this.submissions = new Int32Array(this.map(SUBMISSIONS * SUBMISSION_WORDS * 4, this.fd, SUBMISSIONS_OFFSET));
    this.freeBuffers = new Int32Array(this.map(RECEIVE_BUFFERS * 16, -1, 0n));
    this.freeBufferHalves = new Uint16Array(this.freeBuffers.buffer);
    // Use mmap, because Node.js frees a terminated thread's buffers even while receives are still in flight. This
    // memory stays mapped until `close`.
    this.received = Buffer.from(this.map(RECEIVE_BUFFERS * RECEIVE_BUFFER_BYTES, -1, 0n));
    this.receivedAddress = Number(this.addressOf(this.received));
    this.durationAddress = Number(this.addressOf(this.duration));
    this.register(REGISTER.bufferRing, [this.addressOf(this.freeBuffers), BigInt(RECEIVE_BUFFERS)]);
    for (let buffer = 0; buffer < RECEIVE_BUFFERS; buffer++) this.releaseBuffer(buffer);
  }

  addressOf({ buffer, byteOffset }: ArrayBufferView): bigint {
    return this.libc.addressOf(new Uint8Array(buffer, byteOffset));
  }

  private map(bytes: number, fd: number, offset: bigint): ArrayBuffer {
    const memory = this.system.map(bytes, fd, offset) ?? this.fail('its rings cannot be mapped');
    this.mapped.push(memory);
    return memory;
  }

  private register(what: number, words: readonly bigint[]): void {
    const argument = new BigUint64Array(new ArrayBuffer(128));
    argument.set(words);
    const result = this.system.call(SYSTEM_CALL.register, this.fd, BigInt(what), this.addressOf(argument), 1);
    // Reading `argument` after the call keeps it from being garbage collected during the call.
    if (result < 0 || argument[0] !== words[0])
      this.fail('io_uring_register failed (check the locked memory limit, ulimit -l)');
  }

  private fail(reason: string): never {
    this.close();
    throw new NoUringError(reason);
  }

  /** Closes the ring. No other method may be called afterwards. */
  close(): void {
    this.system.close(this.fd);
    for (const memory of this.mapped.splice(0)) this.system.unmap(memory);
  }

  // ---- operations; the caller checks `isFull` first

  get isFull(): boolean {
    return this.queued === SUBMISSIONS;
  }

  private get queued(): number {
    return (this.sqTail - this.rings[this.at.sqHead]) | 0;
  }

  /**
   * Queues a receive from a socket into a provided buffer. Unless `once` is true, it is multishot and repeats until an
   * error, end of stream or cancellation. It fails if no buffer is free.
   */
  receive(tag: number, fd: number, once: boolean): void {
    this.queue(tag, OP_RECEIVE | WITH_BUFFERS | (once ? 0 : MULTISHOT), fd, 0, 0, 0);
  }

  /** Queues a non-blocking send, which may be short. It completes during the `enter` that submits it. */
  send(tag: number, fd: number, address: number, bytes: number): void {
    this.queue(tag, OP_SEND, fd, address, bytes, SEND_FLAGS);
  }

  /** Queues a one-shot poll that completes when `fd` is readable. */
  awaitInput(tag: number, fd: number): void {
    this.queue(tag, OP_POLL, fd, 0, 0, POLLIN);
  }

  /** Queues a timeout that completes after `micros` µs, which must be less than a second. */
  awaitTime(tag: number, micros: number): void {
    this.duration[1] = BigInt(micros * 1000);
    this.queue(tag, OP_TIMEOUT, -1, this.durationAddress, 1, 0);
  }

  /**
   * Queues the cancellation of the operation tagged `target`, if that is still pending. `target` must not be negative.
   */
  cancel(tag: number, target: number): void {
    this.queue(tag, OP_CANCEL, -1, target, 0, 0);
  }

  private queue(tag: number, head: number, fd: number, address: number, length: number, flags: number): void {
    const { submissions } = this;
    const at = (this.sqTail & (SUBMISSIONS - 1)) * SUBMISSION_WORDS;
    this.sqTail = (this.sqTail + 1) | 0;
    submissions[at] = head;
    submissions[at + 1] = fd;
    submissions[at + 4] = address;
    submissions[at + 5] = address / TWO_32;
    submissions[at + 6] = length;
    submissions[at + 7] = flags;
    submissions[at + 8] = tag;
  }

  /** Returns a receive buffer that a completion delivered to the kernel, for use in further receives. */
  releaseBuffer(buffer: number): void {
    const { freeBuffers, freeBufferHalves } = this;
    const at = (this.freeBuffersTail & (RECEIVE_BUFFERS - 1)) * 4;
    const address = this.receivedAddress + buffer * RECEIVE_BUFFER_BYTES;
    freeBuffers[at] = address;
    freeBuffers[at + 1] = address / TWO_32;
    freeBuffers[at + 2] = RECEIVE_BUFFER_BYTES;
    freeBufferHalves[at * 2 + 6] = buffer;
    this.takenBuffers--;
    // Publish the buffer ring's tail, which overlays the reserved 16-bit field of the first entry.
    freeBufferHalves[7] = this.freeBuffersTail = (this.freeBuffersTail + 1) & 0xffff;
  }

  // ---- the system call

  /** True if `enter` has operations to submit or pending completions to post. */
  get hasWork(): boolean {
    return this.queued !== 0 || (this.rings[this.at.sqFlags] & HAS_WORK) !== 0;
  }

  /** True if the completion ring is not empty. */
  get hasCompletions(): boolean {
    return this.rings[this.at.cqHead] !== this.rings[this.at.cqTail];
  }

  /**
   * Submits all queued operations and lets the kernel post pending completions. Blocks until at least `completions` are
   * in the completion ring, or a signal arrives.
   */
  enter(completions: number): void {
    const { system, fd } = this;
    this.rings[this.at.sqTail] = this.sqTail;
    system.enter(SYSTEM_CALL.enter, fd, this.queued, completions, ENTER_GETEVENTS, 0n, 0);
    for (let failures = 0; this.queued !== 0; failures++) {
      if (failures === MAX_FAILED_ENTERS) throw new Error('io_uring_enter repeatedly failed to submit operations');
      sleep(RETRY_MS);
      system.enter(SYSTEM_CALL.enter, fd, this.queued, 0, ENTER_GETEVENTS, 0n, 0);
    }
  }

  /** Moves the next completion into `tag`, `result`, `buffer` and `hasMore`. Returns false if there is none. */
  takeCompletion(): boolean {
    const { rings, at } = this;
    const head = rings[at.cqHead];
    if (head === rings[at.cqTail]) return false;
    const entry = at.cq + (head & (COMPLETIONS - 1)) * 4;
    const flags = rings[entry + 3];
    this.tag = rings[entry];
    this.result = rings[entry + 2];
    this.buffer = (flags & HAS_BUFFER) === 0 ? -1 : flags >>> 16;
    this.takenBuffers += flags & HAS_BUFFER;
    this.hasMore = (flags & HAS_MORE) !== 0;
    rings[at.cqHead] = head + 1;
    return true;
  }

  // ---- waking an event loop

  /**
   * Registers an eventfd that the kernel signals on each completion while `signals` is on. Throws NoUringError on
   * failure.
   */
  signalTo(eventFd: number): void {
    this.register(REGISTER.eventfd, [BigInt(eventFd)]);
  }

  /**
   * Enables or disables eventfd notifications. After enabling them, check `hasWork` and `hasCompletions` again
   * (rule "register, then check again").
   */
  set signals(isOn: boolean) {
    Atomics.store(this.rings, this.at.cqFlags, isOn ? 0 : EVENTFD_DISABLED);
  }
}
