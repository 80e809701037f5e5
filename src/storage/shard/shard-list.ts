/** A reusable list of distinct shard numbers. */
import type { ShardSet } from './shard-set.ts';

export interface ReadonlyShardList extends Iterable<number> {
  /** The shards, in the first `count` elements. Hot paths index this array, because the iterator allocates. */
  readonly ids: Readonly<Int32Array>;
  readonly count: number;
  has(shard: number): boolean;
}

/** A list with room for all shards. It allocates nothing after its construction, except for iteration. */
export class ShardList implements ReadonlyShardList {
  readonly ids: Int32Array;
  count = 0;

  /** `shards` is the number of shards of the data set. */
  constructor(shards: number) {
    this.ids = new Int32Array(shards);
  }

  has(shard: number): boolean {
    for (let i = 0; i < this.count; i++) if (this.ids[i] === shard) return true;
    return false;
  }

  add(shard: number): void {
    this.ids[this.count++] = shard;
  }

  setOne(shard: number): void {
    this.ids[0] = shard;
    this.count = 1;
  }

  copy({ ids, count }: ReadonlyShardList): void {
    for (let i = 0; i < count; i++) this.ids[i] = ids[i];
    this.count = count;
  }

  /** Replaces the list with the members of `set`, in ascending order. */
  copySet(set: ShardSet): void {
    this.count = set.writeTo(this.ids);
  }

  /** Replaces the list with the shards for which `isIncluded` returns true, in ascending order. */
  select(isIncluded: (shard: number) => boolean): void {
    this.count = 0;
    for (let shard = 0; shard < this.ids.length; shard++) if (isIncluded(shard)) this.add(shard);
  }

  [Symbol.iterator](): Iterator<number> {
    return this.ids.subarray(0, this.count).values();
  }
}
