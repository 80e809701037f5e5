/** Size limits of the compact encodings: copies of settings, one object per thread. */
export class SizeLimits {
  hashMaxListpackEntries = 512;
  hashMaxListpackValue = 64;
  /** Of a list node. Positive: elements; -1 … -5: 4, 8, 16, 32, 64 KiB. */
  listMaxListpackSize = -2;
  setMaxIntsetEntries = 512;
  setMaxListpackEntries = 128;
  setMaxListpackValue = 64;
  sortedSetMaxListpackEntries = 128;
  sortedSetMaxListpackValue = 64;
  hllSparseMaxBytes = 3000;
  /** 0 = no limit. */
  streamNodeMaxBytes = 4096;
  streamNodeMaxEntries = 100;
  /** Ids of idempotent producers: seconds for which they count, and how many of each producer. */
  streamIdmpDuration = 100;
  streamIdmpMaxSize = 100;
}
