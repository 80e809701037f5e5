/**
 * Finds the indexes whose prefixes match a key, by binary search rather than by testing every index. All strings are
 * latin1.
 */

interface Prefix<Owner> {
  readonly text: string;
  readonly owners: Owner[];
  /** The longest other entry that is a prefix of this one, or null. */
  readonly parent: Prefix<Owner> | null;
}

/** An immutable table of owners by their prefixes. The empty prefix matches every key. */
export class PrefixTable<Owner> {
  /**
   * The minimal prefixes (those with no `parent`), in ascending order. A key that matches any prefix matches one of
   * these.
   */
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

  /** Returns, without duplicates, the owners that have a prefix of the key buf[start, end). */
  ownersOf(buf: Buffer, start: number, end: number): Owner[] {
    // Find the last entry that sorts at or before the key. Every prefix that matches the key is that entry or one of
    // its ancestors.
    let last: Prefix<Owner> | null = null;
    let lastCommon = 0;
    for (let low = 0, high = this.sorted.length; low < high;) {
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

/** Returns the prefixes in sorted order, without those that are redundant because they start with another prefix. */
function withoutLonger(prefixes: readonly string[]): string[] {
  const kept: string[] = [];
  for (const text of prefixes.toSorted()) if (kept.length === 0 || !text.startsWith(kept.at(-1)!)) kept.push(text);
  return kept;
}
