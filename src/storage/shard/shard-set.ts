/**
 * A set of shards, stored as a bitmap. Its operations take time in proportion to the number of members rather than the
 * number of shards.
 */

export const MAX_SHARDS = 256;

/** A reusable set of shard numbers from 0 to 255. It allocates nothing after its construction. */
export class ShardSet {
  private readonly words = new Int32Array(MAX_SHARDS / 32);
  /** The words from this index on are 0. */
  private usedWords = 0;

  has(shard: number): boolean {
    return (this.words[shard >> 5] & (1 << shard)) !== 0;
  }

  add(shard: number): void {
    const word = shard >> 5;
    this.words[word] |= 1 << shard;
    if (word >= this.usedWords) this.usedWords = word + 1;
  }

  addAll(other: ShardSet): void {
    for (let word = 0; word < other.usedWords; word++) this.words[word] |= other.words[word];
    this.usedWords = Math.max(this.usedWords, other.usedWords);
  }

  delete(shard: number): void {
    this.words[shard >> 5] &= ~(1 << shard);
  }

  clear(): void {
    while (this.usedWords > 0) this.words[--this.usedWords] = 0;
  }

  /**
   * Writes the members to `target` in ascending order, which is the order in which latches must be acquired. Returns
   * the number of members.
   */
  writeTo(target: Int32Array): number {
    let count = 0;
    for (let word = 0; word < this.usedWords; word++) {
      for (let bits = this.words[word]; bits !== 0;) {
        const lowest = bits & -bits;
        target[count++] = (word << 5) + 31 - Math.clz32(lowest);
        bits ^= lowest;
      }
    }
    return count;
  }
}
