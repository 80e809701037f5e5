/**
 * An io_uring of Linux 6.1 or later, for one thread: it queues operations, and starts them all with one system call.
 *
 *   queue ──► submission ring ──► enter ──► kernel ──► completion ring ──► takeCompletion
 *
 * The kernel completes operations on this thread, whenever it returns from a system call or an interrupt
 * (IORING_SETUP_COOP_TASKRUN). So stores need no barriers, only their order. With DEFER_TASKRUN it would do so only in
 * `enter`, but newer kernels then signal the eventfd after a grace period of RCU, and a request to a sleeping thread
 * waits 15 ms.
 * The layouts and numbers are those of <linux/io_uring.h>, the same on x86-64 and arm64.
 *
 * Invariant: memory whose address the kernel has stays referenced until its operation has completed.
 */
import { type Libc, libc, type SystemCalls } from './libc.ts';

const SYSTEM_CALL = { setup: 425, enter: 426, register: 427 } as const;
/** SUBMIT_ALL, COOP_TASKRUN, TASKRUN_FLAG, SINGLE_ISSUER and CQSIZE. */
const SETUP_FLAGS = (1 << 7) | (1 << 8) | (1 << 9) | (1 << 12) | (1 << 3);
const ENTER_GETEVENTS = 1;
const REGISTER = { eventfd: 4, bufferRing: 22 } as const;
const SUBMISSIONS_OFFSET = 0x10000000n;
/** The words of struct io_uring_params. */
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
/** The kernel refuses submissions only while it is out of memory. */
const MAX_FAILED_ENTERS = 1000;

const RECEIVE_BUFFERS = 256;
/**
 * An odd number of cache lines, so that the first lines of the buffers do not compete for the same places in the cache.
 */
export const RECEIVE_BUFFER_BYTES = 33 * 64;

/** Thrown if this process cannot have an io_uring. The message says why. */
export class NoUringError extends Error {}

/** Every operation has a `tag`, an int32 that comes back with its completions. */
export class IoUring {
  /** Receives put their bytes here: buffer n begins at n × RECEIVE_BUFFER_BYTES. */
  readonly received: Buffer;
  /**
   * The last completion that `takeCompletion` has taken: its result (bytes, or a negated errno), and its buffer or -1.
   */
  tag = 0;
  result = 0;
  buffer = -1;
  /** True if the operation goes on, and will complete again. */
  hasMore = false;
  /** The number of buffers that completions have taken, and that were not given back. */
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
  /** A struct timespec. V8 would move a typed array this short, but not a buffer of its own. */
  private readonly duration = new BigInt64Array(new ArrayBuffer(128));
  private readonly durationAddress: number;
  /** Indexes into `rings`. */
  private readonly at: Record<'sqHead' | 'sqTail' | 'sqFlags' | 'cqHead' | 'cqTail' | 'cqFlags' | 'cq', number>;
  private sqTail = 0;
  private freeBuffersTail = 0;

  /** Throws NoUringError. */
  constructor() {
    const functions = libc();
    if (functions === null) throw new NoUringError('it needs Linux, and node:ffi of Node.js 26');
    if (process.arch !== 'x64' && process.arch !== 'arm64') throw new NoUringError('it needs x86-64 or arm64');
    this.libc = functions;
    this.system = functions.systemCalls();
    const params = new Uint32Array(new ArrayBuffer(128));
    params[PARAMS.cqEntries] = COMPLETIONS;
    params[PARAMS.flags] = SETUP_FLAGS;
    this.fd = this.system.call(SYSTEM_CALL.setup, SUBMISSIONS, this.addressOf(params), 0n, 0);
    if (this.fd < 0)
      throw new NoUringError('the kernel is older than 6.1, or it or a seccomp profile forbids io_uring');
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
    // Node.js frees the buffers of a thread that is terminated while receives still run. This memory stays until
    // `close`.
    this.received = Buffer.from(this.map(RECEIVE_BUFFERS * RECEIVE_BUFFER_BYTES, -1, 0n));
    this.receivedAddress = Number(this.addressOf(this.received));
    this.durationAddress = Number(this.addressOf(this.duration));
    this.register(REGISTER.bufferRing, [this.addressOf(this.freeBuffers), BigInt(RECEIVE_BUFFERS)]);
    for (let buffer = 0; buffer < RECEIVE_BUFFERS; buffer++) this.giveBack(buffer);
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
    // Reading the argument keeps it alive during the call.
    if (result < 0 || argument[0] !== words[0]) this.fail('the kernel refuses to set it up (see ulimit -l)');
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
   * Receives from a socket into free buffers: `once`, or again and again until it fails, ends or is cancelled. Without
   * a free buffer it fails.
   */
  receive(tag: number, fd: number, once: boolean): void {
    this.queue(tag, OP_RECEIVE | WITH_BUFFERS | (once ? 0 : MULTISHOT), fd, 0, 0, 0);
  }

  /** Sends what the socket takes at once. It completes during the `enter` that starts it. */
  send(tag: number, fd: number, address: number, bytes: number): void {
    this.queue(tag, OP_SEND, fd, address, bytes, SEND_FLAGS);
  }

  /** Completes once, when `fd` can be read. */
  awaitInput(tag: number, fd: number): void {
    this.queue(tag, OP_POLL, fd, 0, 0, POLLIN);
  }

  /** Completes after `micros`, which must be less than a second. */
  awaitTime(tag: number, micros: number): void {
    this.duration[1] = BigInt(micros * 1000);
    this.queue(tag, OP_TIMEOUT, -1, this.durationAddress, 1, 0);
  }

  /** Ends the operation with the tag `target`, which is not negative, unless it has ended. */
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

  /** Makes a buffer of a completion free for further receives. */
  giveBack(buffer: number): void {
    const { freeBuffers, freeBufferHalves } = this;
    const at = (this.freeBuffersTail & (RECEIVE_BUFFERS - 1)) * 4;
    const address = this.receivedAddress + buffer * RECEIVE_BUFFER_BYTES;
    freeBuffers[at] = address;
    freeBuffers[at + 1] = address / TWO_32;
    freeBuffers[at + 2] = RECEIVE_BUFFER_BYTES;
    freeBufferHalves[at * 2 + 6] = buffer;
    this.takenBuffers--;
    // The tail is in the unused half word of the first entry.
    freeBufferHalves[7] = this.freeBuffersTail = (this.freeBuffersTail + 1) & 0xffff;
  }

  // ---- the system call

  /** True if `enter` has something to do without waiting. */
  get hasWork(): boolean {
    return this.queued !== 0 || (this.rings[this.at.sqFlags] & HAS_WORK) !== 0;
  }

  /** True if `takeCompletion` has something to take. */
  get hasCompletions(): boolean {
    return this.rings[this.at.cqHead] !== this.rings[this.at.cqTail];
  }

  /**
   * Starts all queued operations, and completes what is ready. It blocks until the ring has `completions`, or a signal
   * comes.
   */
  enter(completions: number): void {
    const { system, fd } = this;
    this.rings[this.at.sqTail] = this.sqTail;
    system.enter(SYSTEM_CALL.enter, fd, this.queued, completions, ENTER_GETEVENTS, 0n, 0);
    for (let failures = 0; this.queued !== 0; failures++) {
      if (failures === MAX_FAILED_ENTERS) throw new Error('the kernel takes no operations of io_uring');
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

  /** Makes the kernel signal this eventfd at each completion, while `signals` is on. Throws NoUringError. */
  signalTo(eventFd: number): void {
    this.register(REGISTER.eventfd, [BigInt(eventFd)]);
  }

  /** After turning this on, check `hasWork` and `hasCompletions` again (rule "register, then check again"). */
  set signals(isOn: boolean) {
    Atomics.store(this.rings, this.at.cqFlags, isOn ? 0 : EVENTFD_DISABLED);
  }
}
