/**
 * Limits the amount of compiled code that a thread caches. Evicted code is recompiled from the shared store on demand.
 */

export interface CachedCode {
  /** The heap memory used by the compiled code. */
  readonly bytes: number;
  /** The reference bit, set by the caller on each use. An entry with this bit set survives the next eviction pass. */
  isUsed: boolean;
}

const MAX_ENTRIES = 10_000;

/**
 * A cache by name with second-chance (CLOCK) eviction: the oldest entries are evicted first, except that an entry with
 * `isUsed` set is requeued once.
 */
export class CodeCache<Entry extends CachedCode> {
  bytes = 0;
  private readonly entries = new Map<string, Entry>();
  private readonly onRemoved: (name: string) => void;

  /** `onRemoved` frees the code of an entry that has left the cache. */
  constructor(onRemoved: (name: string) => void) {
    this.onRemoved = onRemoved;
  }

  get size(): number {
    return this.entries.size;
  }

  get(name: string): Entry | undefined {
    return this.entries.get(name);
  }

  /**
   * Adds or replaces an entry, and evicts other entries until the total fits into `maxBytes`. The new entry is kept
   * even if it alone exceeds `maxBytes`.
   */
  set(name: string, entry: Entry, maxBytes: number): void {
    const { entries } = this;
    this.bytes += entry.bytes - (entries.get(name)?.bytes ?? 0);
    entries.delete(name);
    for (const [other, old] of entries) {
      if (this.bytes <= maxBytes && entries.size < MAX_ENTRIES) break;
      if (old.isUsed) {
        old.isUsed = false;
        entries.delete(other);
        entries.set(other, old);
      } else this.remove(other);
    }
    entries.set(name, entry);
  }

  remove(name: string): void {
    const entry = this.entries.get(name);
    if (entry === undefined) return;
    this.entries.delete(name);
    this.bytes -= entry.bytes;
    this.onRemoved(name);
  }

  removeIf(isObsolete: (entry: Entry) => boolean): void {
    for (const [name, entry] of this.entries) if (isObsolete(entry)) this.remove(name);
  }
}
