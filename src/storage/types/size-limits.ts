/** The keys that some ACL user can write but not read. */
export interface BlindKeys {
  /** An unsigned hash of the rules that select the keys. */
  readonly id: number;
  has(db: number, buf: Buffer, start: number, end: number): boolean;
}

export const NO_BLIND_KEYS: BlindKeys = { id: 0, has: () => false };

/** Size limits of the compact encodings: copies of settings, one object per thread. */
export class SizeLimits {
  hashMaxListpackEntries = 512;
  hashMaxListpackValue = 64;
  /** The limit of a list node. A positive value counts elements; -1 … -5 mean 4, 8, 16, 32 and 64 KiB. */
  listMaxListpackSize = -2;
  /** The number of nodes at each end of a list that stay plain. With 0, all nodes do. */
  listCompressDepth = 0;
  /** Returns the keys whose lists stay plain at any depth. A server replaces it with those of its ACL users. */
  blindLists: () => BlindKeys = () => NO_BLIND_KEYS;
  setMaxIntsetEntries = 512;
  setMaxListpackEntries = 128;
  setMaxListpackValue = 64;
  sortedSetMaxListpackEntries = 128;
  sortedSetMaxListpackValue = 64;
  hllSparseMaxBytes = 3000;
  /** The limits of a stream node; 0 means no limit. */
  streamNodeMaxBytes = 4096;
  streamNodeMaxEntries = 100;
  /**
   * The number of seconds for which the ids of idempotent producers are remembered, and the maximum number of ids per
   * producer.
   */
  streamIdmpDuration = 100;
  streamIdmpMaxSize = 100;
}
