/**
 * SLOWLOG: slow commands of all threads, in shared memory.
 *
 *   control  Int32: [ lock | entries | index of the oldest | free slots ] [ ring of used slots, oldest first ] [ stack of free slots ]
 *            then one Float64: the next id
 *   slots    6 KiB each:  Float64 id, unix seconds, micros | Int32 number of texts
 *                         | address, name and arguments, each as Uint16 length and bytes
 *
 * All threads read and write under the lock. That is cheap enough, because slow commands are rare.
 * Invariant 1: each slot is either in the ring or on the stack.
 * Invariant 2: ids ascend in the ring, because entries get them under the lock.
 */
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { Args } from '../../resp/args.ts';

/** The upper limit for slowlog-max-len. */
export const SLOWLOG_SLOTS = 16_384;
const SLOT_BYTES = 6144;
/** The space needed for a truncation marker such as '... (2147483647 more arguments)', including its length prefix. */
const MARKER_BYTES = 34;
const REDACTED = '(redacted)';

const LOCK = 0;
const ENTRIES = 1;
const OLDEST = 2;
const FREE = 3;
const ORDER = 8;
const FREE_SLOTS = ORDER + SLOWLOG_SLOTS;
const CONTROL_WORDS = FREE_SLOTS + SLOWLOG_SLOTS;

const HEAD_DOUBLES = 3;
const HEAD_BYTES = HEAD_DOUBLES * 8 + 4;
const SLOT_WORDS = SLOT_BYTES / 4;
const SLOT_DOUBLES = SLOT_BYTES / 8;
const W_TEXTS = HEAD_DOUBLES * 2;

export interface SlowLogMemory {
  control: SharedArrayBuffer;
  slots: SharedArrayBuffer;
}

export interface SlowLogEntry {
  id: number;
  unixSeconds: number;
  micros: number;
  /** Texts are byte strings (latin1). */
  args: string[];
  addr: string;
  name: string;
}

export interface SlowLogClient {
  readonly addr: string;
  readonly name: string;
}

export interface SlowLogLimits {
  readonly maxEntries: number;
  /** How many arguments an entry shows, and how many bytes of each. It shows less if its slot is full. */
  readonly maxArguments: number;
  readonly maxBytes: number;
}

/**
 * Returns the limits of a slow log or command log. `length` is the name of the setting for its maximum number of
 * entries.
 */
export function slowLogLimits(settings: SettingsStore, length: SettingName): SlowLogLimits {
  return {
    maxEntries: settings.number(length),
    maxArguments: settings.number('slowlog-entry-max-argc'),
    maxBytes: settings.number('slowlog-entry-max-string-len'),
  };
}

/** Allocates the shared memory of an empty slow log. */
export function createSlowLog(): SlowLogMemory {
  const control = sparseBytes(CONTROL_WORDS * 4 + 8);
  return { control, slots: createGrowingMemory(SLOWLOG_SLOTS * SLOT_BYTES) };
}

/** A thread's view of the shared slow log. The caller decides which commands are slow. */
export class SlowLog {
  private readonly words: Int32Array;
  private readonly nextId: Float64Array;
  private readonly slots: GrowingMemory;

  constructor(memory: SlowLogMemory) {
    this.words = new Int32Array(memory.control, 0, CONTROL_WORDS);
    this.nextId = new Float64Array(memory.control, CONTROL_WORDS * 4, 1);
    this.slots = new GrowingMemory(memory.slots);
  }

  /** Adds an entry for a command, truncated according to `limits` and with its secret arguments redacted. */
  add(
    args: Args,
    isSecret: (arg: number) => boolean,
    micros: number,
    unixMs: number,
    client: SlowLogClient,
    limits: SlowLogLimits,
  ): void {
    const { maxEntries } = limits;
    underWordLock(this.words, LOCK, () => {
      this.trim(Math.min(Math.max(maxEntries, 1), SLOWLOG_SLOTS) - 1);
      const { words } = this;
      // If memory for another slot cannot be committed, drop the oldest entry and reuse its slot.
      if (!this.slots.reach((words[ENTRIES] + 1) * SLOT_BYTES)) this.trim(words[ENTRIES] - 1);
      const { f64 } = this.slots;
      // If the free stack is empty, the entries occupy exactly the first slots, so the next unused slot is
      // `words[ENTRIES]`.
      const slot = words[FREE] === 0 ? words[ENTRIES] : words[FREE_SLOTS + --words[FREE]];
      f64[slot * SLOT_DOUBLES] = this.nextId[0]++;
      f64[slot * SLOT_DOUBLES + 1] = Math.floor(unixMs / 1000);
      f64[slot * SLOT_DOUBLES + 2] = Math.floor(micros);
      this.write(slot, args, isSecret, client, limits);
      words[ORDER + ((words[OLDEST] + words[ENTRIES]) % SLOWLOG_SLOTS)] = slot;
      words[ENTRIES]++;
      if (maxEntries <= 0) this.trim(0);
    });
  }

  private write(
    slot: number,
    args: Args,
    isSecret: (arg: number) => boolean,
    client: SlowLogClient,
    { maxArguments, maxBytes }: SlowLogLimits,
  ): void {
    const { bytes, i32 } = this.slots;
    const end = (slot + 1) * SLOT_BYTES;
    let at = slot * SLOT_BYTES + HEAD_BYTES;
    let texts = 0;
    const text = (latin1: string): void => {
      at = bytes.writeUInt16LE(latin1.length, at);
      at += bytes.write(latin1, at, 'latin1');
      texts++;
    };
    text(client.addr.slice(0, 160));
    text(client.name.slice(0, 256));
    for (let i = 0; i < args.count; i++) {
      // Leave space after this argument for two truncation markers: "more bytes" and "more arguments".
      const room = end - at - 2 * MARKER_BYTES;
      if (room <= 0 || (i === maxArguments - 1 && args.count > maxArguments)) {
        text(`... (${args.count - i} more arguments)`);
        break;
      }
      const shown = args.textPrefix(i, Math.min(maxBytes, room));
      const hidden = args.length(i) - shown.length;
      text(isSecret(i) ? REDACTED : hidden > 0 ? `${shown}... (${hidden} more bytes)` : shown);
    }
    i32[slot * SLOT_WORDS + W_TEXTS] = texts;
  }

  /** Drops the oldest entries until `max` are left. The caller holds the lock. */
  private trim(max: number): void {
    const { words } = this;
    while (words[ENTRIES] > max) {
      words[FREE_SLOTS + words[FREE]++] = words[ORDER + words[OLDEST]];
      words[OLDEST] = (words[OLDEST] + 1) % SLOWLOG_SLOTS;
      words[ENTRIES]--;
    }
  }

  length(): number {
    return Atomics.load(this.words, ENTRIES);
  }

  /** Returns up to `count` entries, newest first. */
  newest(count: number): SlowLogEntry[] {
    return underWordLock(this.words, LOCK, () => {
      const { words } = this;
      const entries: SlowLogEntry[] = [];
      const newest = words[OLDEST] + words[ENTRIES] - 1;
      for (let i = 0; i < Math.min(count, words[ENTRIES]); i++) {
        entries.push(this.read(words[ORDER + ((newest - i) % SLOWLOG_SLOTS)]));
      }
      return entries;
    });
  }

  private read(slot: number): SlowLogEntry {
    const { bytes, i32, f64 } = this.slots;
    const d = slot * SLOT_DOUBLES;
    let at = slot * SLOT_BYTES + HEAD_BYTES;
    const [addr, name, ...args] = Array.from({ length: i32[slot * SLOT_WORDS + W_TEXTS] }, () => {
      const start = at + 2;
      at = start + bytes.readUInt16LE(at);
      return bytes.toString('latin1', start, at);
    });
    return { id: f64[d], unixSeconds: f64[d + 1], micros: f64[d + 2], args, addr, name };
  }

  /** Removes all entries. Entry ids are not reset. */
  reset(): void {
    underWordLock(this.words, LOCK, () => this.trim(0));
  }
}
