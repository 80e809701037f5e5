/** Settings for memory: limit, eviction, expiry, lazy freeing, encodings of values. */
import { choice, INT_MAX, INT_MIN, integer, LONG_MAX, size, ULONG_MAX, yesNo } from './setting.ts';
import { EVICTION_POLICIES } from './settings-codec-rules.ts';

export const MEMORY_SETTINGS = [
  size('maxmemory', '0', 0, ULONG_MAX, 'Memory limit for data. 0 = no limit. See maxmemory-policy.', {
    unsigned: true,
    implemented: true,
  }),
  choice(
    'maxmemory-policy',
    EVICTION_POLICIES,
    'noeviction',
    'Which keys are evicted at maxmemory: least recently used (lru) or modified (lrm), least frequently used (lfu), random, or nearest expiry (ttl). allkeys = any key; volatile = only keys with an expiry. noeviction = reject writes that need memory.',
    { implemented: true },
  ),
  integer(
    'maxmemory-samples',
    5,
    1,
    INT_MAX,
    'Number of keys sampled per eviction. Higher = more accurate, but slower.',
    {
      implemented: true,
    },
  ),
  integer(
    'maxmemory-eviction-tenacity',
    10,
    0,
    100,
    'How long a command may be delayed by eviction. 0 = as little as possible, 100 = until there is enough memory.',
    { implemented: true },
  ),
  integer('lfu-log-factor', 10, 0, INT_MAX, 'How slowly the LFU access counter grows. Higher = slower.', {
    implemented: true,
  }),
  integer('lfu-decay-time', 1, 0, INT_MAX, 'Minutes after which the LFU access counter is reduced by 1. 0 = never.', {
    implemented: true,
  }),
  integer('active-expire-effort', 1, 1, 10, 'CPU time to spend on removing expired keys. 10 = most.'),
  yesNo(
    'lazyfree-lazy-eviction',
    'no',
    'Free evicted values in the background. Skein always frees large values incrementally.',
  ),
  yesNo(
    'lazyfree-lazy-expire',
    'no',
    'Free expired values in the background. Skein always frees large values incrementally.',
  ),
  yesNo(
    'lazyfree-lazy-server-del',
    'no',
    'Free overwritten values in the background. Skein always frees large values incrementally.',
  ),
  yesNo('lazyfree-lazy-user-del', 'no', 'DEL works like UNLINK. Skein always frees large values incrementally.'),
  yesNo(
    'lazyfree-lazy-user-flush',
    'no',
    'FLUSHALL and FLUSHDB default to ASYNC. Skein always frees data incrementally.',
  ),
  yesNo('activerehashing', 'yes', 'Use idle time to resize the main hash tables.'),
  yesNo(
    'activedefrag',
    'yes',
    'Defragment memory by moving values out of sparsely used pages, so that the pages can be freed.',
    {
      implemented: true,
    },
  ),
  size('active-defrag-ignore-bytes', '16mb', 1, LONG_MAX, 'Fragmentation, in bytes, at which activedefrag starts.', {
    unsigned: true,
    implemented: true,
  }),
  integer('active-defrag-threshold-lower', 10, 0, 1000, 'Fragmentation, in percent, at which activedefrag starts.', {
    implemented: true,
  }),
  integer(
    'active-defrag-threshold-upper',
    40,
    0,
    1000,
    'Fragmentation, in percent, at which activedefrag uses maximum effort.',
    { implemented: true },
  ),
  integer(
    'active-defrag-cycle-min',
    1,
    1,
    99,
    "Share of a worker's time for activedefrag at the lower threshold, in percent.",
    { implemented: true },
  ),
  integer(
    'active-defrag-cycle-max',
    25,
    1,
    99,
    "Share of a worker's time for activedefrag at the upper threshold, in percent. Effectively capped at about 50.",
    { implemented: true },
  ),
  integer(
    'active-defrag-max-scan-fields',
    1000,
    1,
    LONG_MAX,
    'Maximum number of keys or elements that activedefrag scans while it holds the latch of a shard. Effectively capped at about 128.',
    { implemented: true },
  ),
  yesNo('jemalloc-bg-thread', 'yes', 'Let jemalloc return memory in a background thread. Skein does not use jemalloc.'),
  integer(
    'hash-max-listpack-entries',
    512,
    0,
    LONG_MAX,
    'Maximum number of fields in a hash with the listpack encoding.',
    {
      alias: 'hash-max-ziplist-entries',
      unsigned: true,
      implemented: true,
    },
  ),
  size('hash-max-listpack-value', '64', 0, LONG_MAX, 'Maximum size of a field or value in a listpack hash, in bytes.', {
    alias: 'hash-max-ziplist-value',
    unsigned: true,
    implemented: true,
  }),
  integer(
    'list-max-listpack-size',
    -2,
    INT_MIN,
    INT_MAX,
    'Size of a list node. Positive = elements; -1, -2, -3, -4, -5 = 4, 8, 16, 32, 64 KiB.',
    { alias: 'list-max-ziplist-size', implemented: true },
  ),
  integer(
    'list-compress-depth',
    0,
    0,
    INT_MAX,
    'Nodes at each end of a list that stay plain; the others are compressed. 0 = compress nothing.',
    { implemented: true },
  ),
  integer('set-max-intset-entries', 512, 0, LONG_MAX, 'Maximum number of members in a set with the intset encoding.', {
    unsigned: true,
    implemented: true,
  }),
  integer(
    'set-max-listpack-entries',
    128,
    0,
    LONG_MAX,
    'Maximum number of members in a set with the listpack encoding.',
    {
      unsigned: true,
      implemented: true,
    },
  ),
  size('set-max-listpack-value', '64', 0, LONG_MAX, 'Maximum size of a member in a listpack set, in bytes.', {
    unsigned: true,
    implemented: true,
  }),
  integer(
    'zset-max-listpack-entries',
    128,
    0,
    LONG_MAX,
    'Maximum number of members in a sorted set with the listpack encoding.',
    { alias: 'zset-max-ziplist-entries', unsigned: true, implemented: true },
  ),
  size('zset-max-listpack-value', '64', 0, LONG_MAX, 'Maximum size of a member in a listpack sorted set, in bytes.', {
    alias: 'zset-max-ziplist-value',
    unsigned: true,
    implemented: true,
  }),
  size(
    'hll-sparse-max-bytes',
    '3000',
    0,
    LONG_MAX,
    'Maximum size of a HyperLogLog with the sparse encoding, in bytes.',
    {
      unsigned: true,
      implemented: true,
    },
  ),
  size('stream-node-max-bytes', '4096', 0, LONG_MAX, 'Maximum size of a stream node, in bytes. 0 = no limit.', {
    unsigned: true,
    implemented: true,
  }),
  integer('stream-node-max-entries', 100, 0, LONG_MAX, 'Maximum number of entries in a stream node. 0 = no limit.', {
    implemented: true,
  }),
  integer(
    'stream-idmp-duration',
    100,
    1,
    86400,
    'Seconds for which XADD remembers a message ID of an idempotent producer. XCFGSET overrides it per stream.',
    { implemented: true },
  ),
  integer(
    'stream-idmp-maxsize',
    100,
    1,
    10000,
    'Maximum number of message IDs remembered per idempotent producer. XCFGSET overrides it per stream.',
    { implemented: true },
  ),
  integer(
    'tracking-table-max-keys',
    1000000,
    0,
    LONG_MAX,
    'Maximum number of keys to track for client-side caching. 0 = no limit.',
    { unsigned: true, implemented: true },
  ),
] as const;
