/**
 * The keys that an operation has changed, for clients that watch them, wait for them, subscribe to their events or
 * cache them. Handlers add keys by OperationContext.signalModified; ChangeListeners read them at the end of the
 * operation, before the latches are released.
 *
 *   bytes   | key | key | key | …      copies, because the arguments of a command in EXEC or a script are overwritten by the next
 *             ^starts[i] ^ends[i]
 *
 * Invariant 1: no key is added while OperationContext.listening is 0.
 * Invariant 2: every key belongs to a shard that the operation holds.
 */
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { KeyEvent } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';

const FIRST_BYTES = 4096;
/**
 * `clear` frees the key buffer if it is larger than KEPT_BYTES, and the arrays if they have more than KEPT_KEYS
 * elements.
 */
const KEPT_BYTES = 1 << 20;
const KEPT_KEYS = 1 << 16;
/** Consecutive entries for the same key share one copy of its bytes if the key is at least this long. */
const MIN_SHARED_BYTES = 64;

/** A list in parallel arrays, of which the first `count` elements are valid. A key may be in it more than once. */
export class ModifiedKeys {
  count = 0;
  readonly spaces: Keyspace[] = [];
  readonly dbs: number[] = [];
  readonly hashes: number[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  /** What happened to the key, or null for a change that has no keyspace event. */
  readonly events: (KeyEvent | null)[] = [];
  /** The keys; valid until `clear`. */
  bytes: Buffer = Buffer.alloc(FIRST_BYTES);
  private used = 0;

  add(ks: Keyspace, db: number, hash: number, buf: Buffer, start: number, end: number, event: KeyEvent | null): void {
    const isRepeat = end - start >= MIN_SHARED_BYTES && this.isLastKey(buf, start, end);
    const at = isRepeat ? this.starts[this.count - 1] : this.used;
    const until = at + end - start;
    if (until > this.bytes.length) this.grow(until);
    if (!isRepeat) copyInto(this.bytes, at, buf, start, end - start);
    const i = this.count++;
    this.spaces[i] = ks;
    this.dbs[i] = db;
    this.hashes[i] = hash;
    this.starts[i] = at;
    this.ends[i] = this.used = until;
    this.events[i] = event;
  }

  private isLastKey(buf: Buffer, start: number, end: number): boolean {
    const last = this.count - 1;
    return last >= 0 && this.bytes.compare(buf, start, end, this.starts[last], this.ends[last]) === 0;
  }

  /** Returns true if key `i` shares its bytes with the key before it. */
  repeatsKey(i: number): boolean {
    return i > 0 && this.starts[i] < this.ends[i - 1];
  }

  clear(): void {
    if (this.count > KEPT_KEYS)
      for (const list of [this.spaces, this.dbs, this.hashes, this.starts, this.ends, this.events]) list.length = 0;
    this.count = 0;
    this.used = 0;
    if (this.bytes.length > KEPT_BYTES) this.bytes = Buffer.alloc(FIRST_BYTES);
  }

  private grow(needed: number): void {
    const bytes = Buffer.alloc(Math.max(needed, this.bytes.length * 2));
    this.bytes.copy(bytes, 0, 0, this.used);
    this.bytes = bytes;
  }
}
