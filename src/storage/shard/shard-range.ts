/** The shards from `first` up to, but without, `end`. */
export interface ShardRange {
  readonly first: number;
  readonly end: number;
}
