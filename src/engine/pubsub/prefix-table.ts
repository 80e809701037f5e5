/**
 * The prefixes that a worker's clients track (CLIENT TRACKING ON BCAST PREFIX …), with lookup of the prefixes that
 * match a key.
 */
import type { Listener } from './push-listener.ts';

export interface KeyChange {
  readonly key: Buffer;
  readonly db: number;
  /** The ClientRecords index of the client that changed the key. */
  readonly by: number;
  readonly shard: number;
}

export interface Prefix {
  readonly listeners: Set<Listener>;
  /** Changed keys with this prefix that have not been sent to its listeners yet. */
  changes: KeyChange[];
}

/** Groups the prefixes by length, so a key needs one look-up for each length and not for each prefix. */
export class PrefixTable {
  size = 0;
  private readonly byLength = new Map<number, Map<string, Prefix>>();

  /** Adds a listener of `prefix` (latin1). Returns true if the prefix is new. */
  add(prefix: string, listener: Listener): boolean {
    let same = this.byLength.get(prefix.length);
    if (same === undefined) {
      same = new Map();
      this.byLength.set(prefix.length, same);
    }
    const known = same.get(prefix);
    known?.listeners.add(listener);
    if (known !== undefined) return false;
    same.set(prefix, { listeners: new Set([listener]), changes: [] });
    this.size++;
    return true;
  }

  /** Removes a listener. Returns true if it was the last one of the prefix. */
  remove(prefix: string, listener: Listener): boolean {
    const same = this.byLength.get(prefix.length);
    const known = same?.get(prefix);
    known?.listeners.delete(listener);
    if (same === undefined || known?.listeners.size !== 0) return false;
    same.delete(prefix);
    if (same.size === 0) this.byLength.delete(prefix.length);
    this.size--;
    return true;
  }

  /** Calls `visit` for each prefix of the key buf[start, end). */
  forPrefixesOf(buf: Buffer, start: number, end: number, visit: (prefix: Prefix) => void): void {
    for (const [length, same] of this.byLength) {
      if (length > end - start) continue;
      const prefix = same.get(buf.toString('latin1', start, start + length));
      if (prefix !== undefined) visit(prefix);
    }
  }
}
