/**
 * The current settings, stored in shared memory. Any thread can read and change them.
 *
 *   control  Int32Array     [0] lock (word-lock.ts)     [1] epoch: odd during a change
 *   values   Float64Array   numbers, yes/no (1, 0) and choices, by INDEX (settings-table.ts)
 *   texts    bytes          [u32 length, bytes] for each string setting, by TEXT_INDEX
 *
 * Invariant 1: `values` and `texts` change only under the lock, while the epoch is odd. Readers take no lock (seqlock).
 * Invariant 2: decoded strings are consistent if the epoch was even and did not change during decoding.
 * Invariant 3: reading a single number never tears (aligned Float64). Several numbers are consistent only if the epoch
 *              did not change.
 */

import { bufferOf, sparseBytes } from '../../native-free-shm/shared-bytes.ts';
import { beginChange, endChange, isUnchanged } from '../../native-free-shm/sync/memory-order.ts';
import { underWordLock } from '../../native-free-shm/sync/word-lock.ts';
import { parseAlone } from './setting.ts';
import type { SettingValue } from './settings-codec.ts';
import { Refusal } from './settings-codec.ts';
import {
  adoptLayout,
  enumWord,
  INDEX,
  LAYOUT,
  numberCount,
  SETTINGS,
  type SettingName,
  type SettingsLayout,
  settingByName,
  TEXT_INDEX,
} from './settings-table.ts';

const LOCK = 0;
const EPOCH = 1;
/** The size limit for all string values combined. */
const TEXT_BYTES = 1 << 20;

export interface SettingsMemory {
  control: SharedArrayBuffer;
  values: SharedArrayBuffer;
  texts: SharedArrayBuffer;
  /** The number of settings registered in the thread that created this memory. */
  count: number;
  layout: SettingsLayout;
}

export type SettingValues = Readonly<Record<SettingName, SettingValue>>;

/**
 * A thread's view of the shared settings. `SettingsStore.create` allocates the memory that is passed to the
 * constructor.
 */
export class SettingsStore {
  /** The numeric values, indexed by INDEX, for direct reads on hot paths. Only this class writes them. */
  readonly values: Float64Array;
  /** Called after each change that this thread makes, before the command replies. */
  afterChange: (() => void) | null = null;
  readonly #control: Int32Array;
  readonly #textBytes: Buffer;
  readonly #count: number;
  #texts: string[] = [];
  #textsEpoch = -1;
  readonly #listeners: (() => void)[] = [];
  #listenersEpoch = 0;

  /**
   * Allocates and initializes the shared memory. `initial` maps names or aliases to values, either parsed (as
   * loadSettings() returns them) or as strings in configuration file syntax. All other settings get Redis's default.
   */
  static create(initial: ReadonlyMap<string, SettingValue> | Readonly<Record<string, SettingValue>>): SettingsMemory {
    const memory: SettingsMemory = {
      control: new SharedArrayBuffer(8),
      values: new SharedArrayBuffer(numberCount() * 8),
      texts: sparseBytes(TEXT_BYTES),
      count: SETTINGS.length,
      layout: LAYOUT,
    };
    const store = new SettingsStore(memory);
    const changes = new Map(SETTINGS.map((setting) => [setting.name, setting.defaultValue]));
    for (const [name, value] of initial instanceof Map ? initial : Object.entries(initial)) {
      const setting = settingByName(name);
      if (setting === undefined) throw new Error(`there is no setting ${name}`);
      const asItIs = typeof value === 'number' || value === setting.defaultValue;
      const parsed = asItIs ? value : parseAlone(setting, value);
      if (parsed instanceof Refusal) throw new Error(`${name}: ${parsed.reason}`);
      changes.set(setting.name, parsed);
    }
    if (!store.#write(changes)) throw new Error('the values of the settings do not fit into their shared memory');
    return memory;
  }

  constructor(memory: SettingsMemory) {
    // Adopt the creator's layout if it contains settings that this thread has not registered. A feature's own thread
    // only reads settings and does not load the feature list, which would import all commands.
    if (memory.count > SETTINGS.length) adoptLayout(memory.layout);
    this.values = new Float64Array(memory.values);
    this.#control = new Int32Array(memory.control);
    this.#count = memory.count;
    this.#textBytes = bufferOf(memory.texts);
  }

  /**
   * A counter that advances whenever a setting changes. Values read after this counter are at least as recent as the
   * counter.
   */
  get epoch(): number {
    return Atomics.load(this.#control, EPOCH);
  }

  /**
   * Registers a listener, which is called immediately and then by refresh() after each change. Use it to update state
   * derived from settings, such as cached values and timers.
   */
  onChange(read: () => void): void {
    this.#listeners.push(read);
    read();
  }

  /**
   * Calls the listeners if a setting has changed. Each thread calls this between quanta. If nothing changed, it costs
   * one comparison.
   */
  refresh(): void {
    if (!this.needsRefresh) return;
    this.#listenersEpoch = this.epoch;
    for (const read of this.#listeners) read();
  }

  /** True if a setting has changed since the last `refresh`. */
  get needsRefresh(): boolean {
    return this.#control[EPOCH] !== this.#listenersEpoch;
  }

  /**
   * Returns the numeric value of a setting: an integer, a size in bytes, 1/0 for yes/no, or the index of the selected
   * choice.
   */
  number(name: SettingName): number {
    return this.values[INDEX[name]];
  }

  /** Returns the value of a yes/no setting. */
  flag(name: SettingName): boolean {
    return this.values[INDEX[name]] === 1;
  }

  /**
   * Returns the value as a string: a byte string (latin1) for a string setting, the word of a choice, or a formatted
   * number. The first call after a change decodes all string settings, so avoid it on hot paths.
   */
  text(name: SettingName): string {
    const index = TEXT_INDEX.get(name);
    if (index === undefined) return enumWord(name, this.values[INDEX[name]]);
    if (this.#textsEpoch !== this.#control[EPOCH]) this.#decodeTexts();
    return this.#texts[index];
  }

  /** Returns a string setting decoded from UTF-8, for use as a file system path. */
  path(name: SettingName): string {
    return Buffer.from(this.text(name), 'latin1').toString('utf8');
  }

  value(name: SettingName): SettingValue {
    return TEXT_INDEX.has(name) ? this.text(name) : this.values[INDEX[name]];
  }

  /** Returns a consistent copy of all values. */
  all(): SettingValues {
    return underWordLock(this.#control, LOCK, () =>
      Object.fromEntries(SETTINGS.map((setting) => [setting.name, this.value(setting.name)])),
    ) as SettingValues;
  }

  /**
   * Atomically applies the changes that `decide` returns (null for none). `decide` runs under the lock: it may read
   * this store, but must not throw or block. Returns false and changes nothing if the string values would exceed their
   * size limit.
   */
  tryChange(decide: () => ReadonlyMap<SettingName, SettingValue> | null): boolean {
    const fits = underWordLock(this.#control, LOCK, () => {
      const changes = decide();
      return changes === null || changes.size === 0 || this.#write(changes);
    });
    this.afterChange?.();
    return fits;
  }

  /** Like `tryChange`, for changes that must succeed. Throws if the string values would exceed their size limit. */
  change(decide: () => ReadonlyMap<SettingName, SettingValue> | null): void {
    if (!this.tryChange(decide)) throw new Error('the combined values of all settings are too long');
  }

  /** Advances the epoch without changing a value, so that all threads call their listeners. */
  touch(): void {
    underWordLock(this.#control, LOCK, () => Atomics.add(this.#control, EPOCH, 2));
  }

  #write(changes: ReadonlyMap<SettingName, SettingValue>): boolean {
    // A thread that has not loaded the feature list would drop the string values of the features' settings.
    if (this.#count !== SETTINGS.length) throw new Error('this thread does not know all settings');
    const encoded = this.#encodeTexts(changes);
    if (encoded !== null && encoded.length > TEXT_BYTES) return false;
    beginChange(this.#control, EPOCH);
    if (encoded !== null) encoded.copy(this.#textBytes);
    for (const setting of SETTINGS) {
      const value = changes.get(setting.name);
      if (value === undefined) continue;
      if (typeof value === 'number') this.values[INDEX[setting.name]] = value;
      else setting.codec.writeNumbers(value, this.values, INDEX[setting.name]);
    }
    endChange(this.#control, EPOCH);
    return true;
  }

  /** Returns the encoded string area with `changes` applied, or null if no string setting changes. */
  #encodeTexts(changes: ReadonlyMap<SettingName, SettingValue>): Buffer | null {
    const names = [...TEXT_INDEX.keys()];
    if (!names.some((name) => changes.has(name))) return null;
    const parts: Buffer[] = [];
    for (const name of names) {
      const bytes = Buffer.from((changes.get(name) ?? this.text(name)) as string, 'latin1');
      const length = Buffer.alloc(4);
      length.writeUInt32LE(bytes.length);
      parts.push(length, bytes);
    }
    return Buffer.concat(parts);
  }

  #decodeTexts(): void {
    const texts: string[] = [];
    let before: number;
    do {
      before = Atomics.load(this.#control, EPOCH);
      texts.length = 0;
      let at = 0;
      for (let i = 0; i < TEXT_INDEX.size && at + 4 <= TEXT_BYTES; i++) {
        // Clamp the length, because a concurrent write can leave any value here. In that case the epoch has changed and
        // the loop retries.
        const end = Math.min(at + 4 + this.#textBytes.readUInt32LE(at), TEXT_BYTES);
        texts.push(this.#textBytes.toString('latin1', at + 4, end));
        at = end;
      }
    } while (!isUnchanged(this.#control, EPOCH, before));
    this.#texts = texts;
    this.#textsEpoch = before;
  }
}
