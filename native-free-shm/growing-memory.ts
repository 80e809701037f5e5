/**
 * Growable shared memory for a table that rarely reaches its capacity. The whole capacity is reserved as address space,
 * and memory is committed from the start of the range as the table grows.
 *
 *   | Int32: committed bytes | Int32: capacity | … to byte 64 | committed … | reserved … |
 *
 * A write past the end of a typed array is silently ignored. Callers must therefore not cache views: every access goes
 * through a getter, which detects growth by any thread (rule "no view is stale").
 *
 * Invariant 1: the committed size is updated after the buffer has grown and before `reach` returns. So when a thread
 *              receives an offset through a lock, an atomic word or a message, its views cover that offset.
 */

import { HEAP_HEADROOM_BYTES, tableCapacity } from './available-memory.ts';
import { commitBytes, PROCESS_HEADROOM_BYTES, reserveBytes } from './shared-bytes.ts';
import { raiseWord } from './sync/word-lock.ts';

const COMMITTED = 0;
const CAPACITY = 1;
const HEAD_BYTES = 64;
/** The number of bytes that are committed at creation. */
const FIRST_BYTES = 8 * 1024;
/** Up to this size, a table grows without checking the available memory. */
const UNCHECKED_BYTES = 2 ** 20;
/**
 * Up to this size, a table may grow into the headroom that the data must leave free, so that a server whose memory is
 * full still accepts clients.
 */
const SMALL_BYTES = 64 * 2 ** 20;

/**
 * Reserves zeroed memory for a GrowingMemory. `wantedBytes` must be below 2 GiB. Under `ulimit -v` the capacity may be
 * smaller than requested.
 */
export function createGrowingMemory(wantedBytes: number): SharedArrayBuffer {
  const capacityBytes = tableCapacity(wantedBytes);
  const bytes = Math.min(capacityBytes, FIRST_BYTES);
  const memory = reserveBytes(HEAD_BYTES + capacityBytes, HEAD_BYTES + bytes);
  new Int32Array(memory, 0, 2).set([bytes, capacityBytes]);
  return memory;
}

/**
 * One thread's access to memory from `createGrowingMemory`. Call `reach` before the first use of an offset, and read
 * the view getters after that call.
 */
export class GrowingMemory {
  readonly capacityBytes: number;
  private readonly memory: SharedArrayBuffer;
  private readonly head: Int32Array;
  private viewedBytes = 0;
  private byteView!: Buffer;
  private wordView!: Int32Array;
  private doubleView!: Float64Array;

  constructor(memory: SharedArrayBuffer) {
    this.memory = memory;
    this.head = new Int32Array(memory, 0, 2);
    this.capacityBytes = this.head[CAPACITY];
    this.renewViews();
  }

  get bytes(): Buffer {
    if (this.head[COMMITTED] !== this.viewedBytes) this.renewViews();
    return this.byteView;
  }

  get i32(): Int32Array {
    if (this.head[COMMITTED] !== this.viewedBytes) this.renewViews();
    return this.wordView;
  }

  get f64(): Float64Array {
    if (this.head[COMMITTED] !== this.viewedBytes) this.renewViews();
    return this.doubleView;
  }

  /**
   * Ensures that the bytes before offset `end` are committed. Returns false if `end` exceeds the capacity or the OS
   * cannot commit the memory.
   */
  reach(end: number): boolean {
    return end <= this.head[COMMITTED] || this.grow(end);
  }

  private grow(end: number): boolean {
    if (end > this.capacityBytes) return false;
    const bytes = Math.min(2 ** Math.ceil(Math.log2(end)), this.capacityBytes);
    const headroomBytes = bytes > SMALL_BYTES ? PROCESS_HEADROOM_BYTES : HEAP_HEADROOM_BYTES;
    if (!commitBytes(this.memory, HEAD_BYTES + bytes, bytes > UNCHECKED_BYTES ? headroomBytes : 0)) return false;
    raiseWord(this.head, COMMITTED, bytes);
    return true;
  }

  private renewViews(): void {
    const bytes = (this.viewedBytes = Atomics.load(this.head, COMMITTED));
    this.byteView = Buffer.from(this.memory, HEAD_BYTES, bytes);
    this.wordView = new Int32Array(this.memory, HEAD_BYTES, bytes >>> 2);
    this.doubleView = new Float64Array(this.memory, HEAD_BYTES, bytes >>> 3);
  }
}
