/**
 * Finds the indexes that have a key, in a time that does not grow with the number of the others. All texts are latin1.
 */

interface Prefix<Owner> {
  readonly text: string;
  readonly owners: Owner[];
  /** The longest other prefix with which this one begins. */
  readonly parent: Prefix<Owner> | null;
}

/** An immutable table of owners by their prefixes. The empty prefix matches every key. */
export class PrefixTable<Owner> {
  /** The prefixes that begin with no other one, in ascending order. A key that has any prefix has one of these. */
  readonly shortest: readonly Buffer[];
  private readonly sorted: Prefix<Owner>[] = [];

  constructor(owners: Iterable<Owner>, prefixesOf: (owner: Owner) => readonly string[]) {
    const pairs = [...owners].flatMap((owner) => withoutLonger(prefixesOf(owner)).map((text) => ({ text, owner })));
    for (const { text, owner } of pairs.sort((a, b) => (a.text < b.text ? -1 : +(a.text > b.text)))) {
      let parent = this.sorted.at(-1) ?? null;
      while (parent !== null && !text.startsWith(parent.text)) parent = parent.parent;
      if (parent?.text === text) parent.owners.push(owner);
      else this.sorted.push({ text, owners: [owner], parent });
    }
    this.shortest = this.sorted.filter(({ parent }) => parent === null).map(({ text }) => Buffer.from(text, 'latin1'));
  }

  /** Returns the owners of the prefixes of the key buf[start, end), each once. */
  ownersOf(buf: Buffer, start: number, end: number): Owner[] {
    // Each prefix of the key is also one of the last text that does not sort behind the key.
    let last: Prefix<Owner> | null = null;
    let lastCommon = 0;
    for (let low = 0, high = this.sorted.length; low < high; ) {
      const middle = (low + high) >> 1;
      const { text } = this.sorted[middle];
      const max = Math.min(text.length, end - start);
      let common = 0;
      while (common < max && text.charCodeAt(common) === buf[start + common]) common++;
      if (common < max ? text.charCodeAt(common) > buf[start + common] : common < text.length) high = middle;
      else {
        low = middle + 1;
        last = this.sorted[middle];
        lastCommon = common;
      }
    }
    const owners: Owner[] = [];
    for (; last !== null; last = last.parent) if (last.text.length <= lastCommon) owners.push(...last.owners);
    return owners;
  }
}

/** Leaves out the prefixes that begin with another one. */
function withoutLonger(prefixes: readonly string[]): string[] {
  const kept: string[] = [];
  for (const text of prefixes.toSorted()) if (kept.length === 0 || !text.startsWith(kept.at(-1)!)) kept.push(text);
  return kept;
}
