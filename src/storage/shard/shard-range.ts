/** The half-open range of shards [first, end). */
export interface ShardRange {
  readonly first: number;
  readonly end: number;
}
