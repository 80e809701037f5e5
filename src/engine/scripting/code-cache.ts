/**
 * Bounds the compiled code that a thread keeps. What is dropped is compiled again from the shared store when it is
 * needed.
 */

export interface CachedCode {
  /** The heap memory that it takes. */
  readonly bytes: number;
  /** Its user sets this with each call. It then survives the next round of eviction. */
  isUsed: boolean;
}

const MAX_ENTRIES = 10_000;

/**
 * A map by name that evicts its oldest entries first. An entry whose `isUsed` the caller has set gets a second chance.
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
   * Adds or replaces an entry, and evicts others until all fit into `maxBytes`. The new one stays even if it alone is
   * larger.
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
