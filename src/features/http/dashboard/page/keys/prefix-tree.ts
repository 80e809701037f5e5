/** Groups the names of keys by their prefixes, which end in a colon. */
import type { Bytes } from '../byte-string.ts';

export interface PrefixLevel {
  /** The prefixes one level deeper, each with its key names, sorted by descending number of names. */
  readonly folders: readonly (readonly [prefix: Bytes, names: readonly Bytes[]])[];
  /** The names without a further colon, in order. */
  readonly keys: readonly Bytes[];
}

/** Returns the level of the tree below `prefix`. All `names` begin with it. */
export function levelOf(names: Iterable<Bytes>, prefix: Bytes): PrefixLevel {
  const folders = new Map<Bytes, Bytes[]>();
  const keys: Bytes[] = [];
  for (const name of names) {
    const folder = name.slice(0, name.indexOf(':', prefix.length) + 1);
    if (folder === '') keys.push(name);
    else if (folders.get(folder)?.push(name) === undefined) folders.set(folder, [name]);
  }
  const sorted = [...folders].sort(([a, ofA], [b, ofB]) => ofB.length - ofA.length || (a < b ? -1 : 1));
  return { folders: sorted, keys: keys.sort() };
}
