/**
 * ACL LOG: denied commands and failed authentications, stored in shared memory.
 *
 *   control  Int32: | lock | entries | – … | order: the slots of the entries, oldest first, then the free slots |  then Float64: next id
 *   slots    2 KiB each:  Float64 id, count, first ms, last ms | Int32 reason, context, lengths of object, user and client | their bytes
 *
 * All threads read and write under the lock.
 * Invariant 1: `order` contains each slot exactly once.
 */
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';

/** The number of entry slots. The log keeps at most one entry fewer, even if acllog-max-len is larger. */
const ACL_LOG_SLOTS = 16_384;
const SLOT_BYTES = 2048;
const SLOT_DOUBLES = SLOT_BYTES / 8;
const SLOT_WORDS = SLOT_BYTES / 4;
const HEAD_BYTES = 64;
/** The maximum length of the key or channel name stored in an entry. */
export const MAX_OBJECT_BYTES = 512;
/** The maximum lengths in bytes of the `object`, `user` and `client` strings of an entry. */
const CAPACITIES = [MAX_OBJECT_BYTES, 256, SLOT_BYTES - HEAD_BYTES - MAX_OBJECT_BYTES - 256] as const;

const LOCK = 0;
const ENTRIES = 1;
const ORDER = 16;
const CONTROL_WORDS = ORDER + ACL_LOG_SLOTS;

const D_COUNT = 1;
const D_FIRST = 2;
const D_LAST = 3;
const W_REASON = 8;
const W_CONTEXT = 9;
const W_LENGTHS = 10;

/**
 * As in Redis, a denial is merged into a matching entry among the newest SEARCHED entries if that entry is at most
 * SAME_MS old.
 */
const SEARCHED = 10;
const SAME_MS = 60_000;

export const REFUSAL_REASONS = ['command', 'key', 'auth', 'channel', 'database', 'tls-cert'] as const;
export const REFUSAL_CONTEXTS = ['toplevel', 'multi', 'lua'] as const;
export type RefusalReason = (typeof REFUSAL_REASONS)[number];
export type RefusalContext = (typeof REFUSAL_CONTEXTS)[number];

/**
 * A denied command or failed authentication. The strings are byte strings (latin1) and are truncated to CAPACITIES when
 * stored.
 */
export interface Refusal {
  readonly reason: RefusalReason;
  readonly context: RefusalContext;
  /** The command, key, channel or database. */
  readonly object: string;
  readonly user: string;
  /** The client's line of CLIENT LIST. */
  readonly client: string;
}

export interface AclLogEntry extends Refusal {
  readonly id: number;
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
}

export interface AclLogMemory {
  control: SharedArrayBuffer;
  slots: SharedArrayBuffer;
}

/** Allocates the shared memory of an empty ACL log. */
export function createAclLog(): AclLogMemory {
  const control = new SharedArrayBuffer(CONTROL_WORDS * 4 + 8);
  const order = new Int32Array(control, ORDER * 4, ACL_LOG_SLOTS);
  for (let slot = 0; slot < ACL_LOG_SLOTS; slot++) order[slot] = slot;
  return { control, slots: createGrowingMemory(ACL_LOG_SLOTS * SLOT_BYTES) };
}

/** A thread's view of the shared ACL log. Its public methods take the lock themselves. */
export class AclLog {
  private readonly words: Int32Array;
  private readonly order: Int32Array;
  private readonly nextId: Float64Array;
  private readonly slots: GrowingMemory;

  constructor(memory: AclLogMemory) {
    this.words = new Int32Array(memory.control, 0, CONTROL_WORDS);
    this.order = this.words.subarray(ORDER);
    this.nextId = new Float64Array(memory.control, CONTROL_WORDS * 4, 1);
    this.slots = new GrowingMemory(memory.slots);
  }

  /**
   * Records a denial, or increments the count of a recent matching entry. Then trims the log to `maxEntries`
   * (acllog-max-len) entries.
   */
  add(refusal: Refusal, nowMs: number, maxEntries: number): void {
    const texts = [refusal.object, refusal.user, refusal.client].map((text, i) => text.slice(0, CAPACITIES[i]));
    underWordLock(this.words, LOCK, () => {
      const { words } = this;
      const known = this.findMatchingEntry(refusal, texts, nowMs);
      if (known < 0) this.appendEntry(refusal, texts, nowMs);
      else this.makeNewest(known);
      const slot = this.order[words[ENTRIES] - 1];
      const { f64 } = this.slots;
      f64[slot * SLOT_DOUBLES + D_COUNT]++;
      f64[slot * SLOT_DOUBLES + D_LAST] = nowMs;
      this.write(slot, 2, texts[2]);
      this.trim(Math.min(Math.max(maxEntries, 0), ACL_LOG_SLOTS - 1));
    });
  }

  /** Returns the index in `order` of a recent entry with the same reason, context, object and user, or -1. */
  private findMatchingEntry(refusal: Refusal, texts: readonly string[], nowMs: number): number {
    const entries = this.words[ENTRIES];
    for (let i = entries - 1; i >= Math.max(0, entries - SEARCHED); i--) {
      const entry = this.read(this.order[i]);
      const isRecent = nowMs - entry.firstMs <= SAME_MS;
      const isAlike = entry.reason === refusal.reason && entry.context === refusal.context;
      if (isRecent && isAlike && entry.object === texts[0] && entry.user === texts[1]) return i;
    }
    return -1;
  }

  private makeNewest(position: number): void {
    const { order, words } = this;
    const slot = order[position];
    order.copyWithin(position, position + 1, words[ENTRIES]);
    order[words[ENTRIES] - 1] = slot;
  }

  /**
   * Appends a new entry. If memory for another slot cannot be committed, the oldest entry is dropped and its slot
   * reused.
   */
  private appendEntry(refusal: Refusal, texts: readonly string[], nowMs: number): void {
    if (!this.slots.reach((this.order[this.words[ENTRIES]] + 1) * SLOT_BYTES)) this.trim(this.words[ENTRIES] - 1);
    const slot = this.order[this.words[ENTRIES]++];
    const { i32, f64 } = this.slots;
    const d = slot * SLOT_DOUBLES;
    const w = slot * SLOT_WORDS;
    f64[d] = this.nextId[0]++;
    f64[d + D_COUNT] = 0;
    f64[d + D_FIRST] = nowMs;
    i32[w + W_REASON] = REFUSAL_REASONS.indexOf(refusal.reason);
    i32[w + W_CONTEXT] = REFUSAL_CONTEXTS.indexOf(refusal.context);
    for (let i = 0; i < texts.length; i++) this.write(slot, i, texts[i]);
  }

  private trim(max: number): void {
    const { order, words } = this;
    const surplus = words[ENTRIES] - max;
    if (surplus <= 0) return;
    const dropped = order.slice(0, surplus);
    order.copyWithin(0, surplus, words[ENTRIES]);
    order.set(dropped, max);
    words[ENTRIES] = max;
  }

  private write(slot: number, text: number, latin1: string): void {
    const { bytes, i32 } = this.slots;
    i32[slot * SLOT_WORDS + W_LENGTHS + text] = bytes.write(latin1, textOffset(slot, text), 'latin1');
  }

  private text(slot: number, text: number): string {
    const { bytes, i32 } = this.slots;
    const at = textOffset(slot, text);
    return bytes.toString('latin1', at, at + i32[slot * SLOT_WORDS + W_LENGTHS + text]);
  }

  private read(slot: number): AclLogEntry {
    const { i32, f64 } = this.slots;
    const d = slot * SLOT_DOUBLES;
    const w = slot * SLOT_WORDS;
    return {
      id: f64[d],
      count: f64[d + D_COUNT],
      firstMs: f64[d + D_FIRST],
      lastMs: f64[d + D_LAST],
      reason: REFUSAL_REASONS[i32[w + W_REASON]],
      context: REFUSAL_CONTEXTS[i32[w + W_CONTEXT]],
      object: this.text(slot, 0),
      user: this.text(slot, 1),
      client: this.text(slot, 2),
    };
  }

  /** Returns up to `count` entries, newest first. */
  newest(count: number): AclLogEntry[] {
    return underWordLock(this.words, LOCK, () => {
      const entries = this.words[ENTRIES];
      return Array.from({ length: Math.min(count, entries) }, (_, i) => this.read(this.order[entries - 1 - i]));
    });
  }

  /** Removes all entries. Entry ids are not reset. */
  reset(): void {
    underWordLock(this.words, LOCK, () => this.trim(0));
  }
}

function textOffset(slot: number, text: number): number {
  const before = text === 0 ? 0 : text === 1 ? CAPACITIES[0] : CAPACITIES[0] + CAPACITIES[1];
  return slot * SLOT_BYTES + HEAD_BYTES + before;
}
