/**
 * Settings of Redis 8 and Valkey 9 for functionality that Skein implements differently or not at all. They are defined
 * so that Skein can start with the configuration files of those servers. When such a setting is implemented, it moves
 * to the table of its theme.
 */
import { choice, INT_MAX, integer, LONG_MAX, size, text, yesNo } from './setting.ts';

const AT_START = { atStart: true };
const HIDDEN = { isHidden: true };
const OWN_SLICES = 'Skein uses its own fixed layout.';
const NO_RDMA = 'Skein does not support RDMA.';
const PACED = 'Skein limits handshakes by the time they take instead.';
const PREFETCHED = 'Skein uses its own fixed limit.';
const OWN_SWITCH = 'Skein decides automatically when to pause.';
const CLIENT_ADDRESS = { missingFeature: 'separate addresses for clients and nodes (see cluster-announce-hostname)' };

/**
 * Settings that are safe to ignore: they only tune performance, or permit something that Skein never does. Non-default
 * values are logged.
 */
const IGNORED = [
  integer('array-slice-size', 4096, 256, 65536, `Elements in a slice of an array. ${OWN_SLICES}`),
  integer('array-sparse-kmax', 10, 0, 256, `Elements above which a slice of an array is dense. ${OWN_SLICES}`),
  integer('array-sparse-kmin', 5, 0, 256, `Elements below which a slice of an array is sparse. ${OWN_SLICES}`),
  yesNo(
    'vset-force-single-threaded-execution',
    'no',
    'Search vector sets in one thread. In Skein each search runs on the thread of its client.',
  ),
  yesNo('key-memory-histograms', 'no', 'Add histograms of the memory of keys to INFO.', {
    missingExtra: 'histograms of the memory of keys',
  }),
  integer('active-defrag-cycle-us', 500, 0, 100_000, 'Microseconds that one step of activedefrag takes.'),
  integer('lookahead', 16, 1, INT_MAX, `Commands of a pipeline that are parsed ahead. ${PREFETCHED}`),
  integer('prefetch-batch-max-size', 16, 0, 128, `Commands whose keys are prefetched together. ${PREFETCHED}`),
  integer('max-new-connections-per-cycle', 10, 1, 1000, 'Connections accepted in one iteration of the event loop.'),
  integer('max-new-tls-connections-per-cycle', 1, 1, 1000, `TLS handshakes begun in one iteration. ${PACED}`),
  yesNo('mptcp', 'no', 'Accept Multipath TCP. Such clients fall back to TCP.', AT_START),
  yesNo('repl-mptcp', 'no', 'Use Multipath TCP for the connection to the master.', AT_START),
  text('rdma-bind', '', `Addresses of rdma-port. ${NO_RDMA}`),
  integer('rdma-rx-size', 1 << 20, 1 << 16, 1 << 24, `Bytes of a receive buffer. ${NO_RDMA}`, AT_START),
  integer('rdma-completion-vector', -1, -1, 1024, `Interrupt vector for completions. ${NO_RDMA}`, AT_START),
  yesNo('extended-redis-compatibility', 'no', 'Use the name Redis in replies. Skein always does.'),
  integer(
    'aof-load-corrupt-tail-max-size',
    0,
    0,
    LONG_MAX,
    'Maximum number of corrupt bytes to truncate from the end of an AOF at startup. With Skein, use `skein check`.',
    { missingExtra: 'truncation of corrupt bytes at startup (see skein check --fix)' },
  ),
  yesNo('dual-channel-replication-enabled', 'no', 'Send the snapshot to a replica on a second connection.'),
  size('replica-full-sync-buffer-limit', '0', 0, LONG_MAX, 'Changes that a replica buffers during a full sync.'),
  integer('cluster-manual-failover-timeout', 5000, 1, INT_MAX, 'Timeout of CLUSTER FAILOVER in ms. Skein uses 5000.', {
    missingExtra: 'other timeout for a manual failover',
  }),
  choice(
    'cluster-config-save-behavior',
    ['sync', 'best-effort'],
    'sync',
    'Whether a node may continue if it could not save nodes.conf.',
    { missingExtra: 'choice of how nodes.conf is saved' },
  ),
  integer(
    'cluster-compatibility-sample-ratio',
    0,
    0,
    100,
    'Percentage of commands checked for keys of several slots.',
    { missingExtra: 'sampling of commands for keys of several slots' },
  ),
  size(
    'cluster-slot-migration-handoff-max-lag-bytes',
    '1mb',
    0,
    LONG_MAX,
    `Unsent bytes at which a slot migration pauses writes. ${OWN_SWITCH}`,
  ),
  size(
    'slot-migration-max-failover-repl-bytes',
    '0',
    -1,
    LONG_MAX,
    `Valkey's name for cluster-slot-migration-handoff-max-lag-bytes. ${OWN_SWITCH}`,
  ),
  integer(
    'cluster-slot-migration-write-pause-timeout',
    10_000,
    0,
    LONG_MAX,
    'Milliseconds after which the source of a migration resumes writes. Skein resumes them once no write can be lost.',
  ),
  // Redis and Valkey also hide the following settings, but CONFIG REWRITE writes them if they were changed.
  integer('cluster-message-gossip-perc', 10, 1, 100, 'Percentage of nodes gossiped about in each ping.', HIDDEN),
  integer('cluster-slot-migration-max-archived-tasks', 32, 1, INT_MAX, 'Finished migrations to list.', {
    isHidden: true,
    missingExtra: 'setting for the length of that list',
  }),
  integer(
    'cluster-slot-migration-sync-buffer-drain-timeout',
    60_000,
    0,
    LONG_MAX,
    'Timeout for draining the sync buffer.',
    HIDDEN,
  ),
  yesNo('lazyexpire-nested-arbitrary-keys', 'yes', 'Let SCAN in a transaction delete expired keys.', HIDDEN),
  yesNo('repl-rdb-channel', 'yes', "Redis's name for dual-channel-replication-enabled.", HIDDEN),
  yesNo('io-threads-always-active', 'no', 'Keep I/O threads active without load.', HIDDEN),
  integer('min-io-threads-avoid-copy-reply', 7, 0, INT_MAX, 'Minimum I/O threads for zero-copy replies.', HIDDEN),
  integer('min-string-size-avoid-copy-reply', 16_384, 0, INT_MAX, 'Minimum string size for zero-copy replies.', HIDDEN),
  integer(
    'min-string-size-avoid-copy-reply-threaded',
    65_536,
    0,
    INT_MAX,
    'Minimum string size for zero-copy replies with I/O threads.',
    HIDDEN,
  ),
  text('debug-context', '', 'Text to include in crash reports.', {
    isHidden: true,
    missingExtra: 'context in crash reports',
  }),
] as const;

/** Settings that accept only their default, because ignoring another value would harm clients or data. */
const REFUSED = [
  integer('cluster-databases', 1, 1, INT_MAX, 'Number of databases in cluster mode.', {
    atStart: true,
    missingFeature: 'databases other than 0 in cluster mode',
  }),
  text('cluster-announce-client-ipv4', '', 'IPv4 address of this node that is announced to clients.', CLIENT_ADDRESS),
  text('cluster-announce-client-ipv6', '', 'IPv6 address of this node that is announced to clients.', CLIENT_ADDRESS),
  integer('cluster-announce-client-port', 0, 0, 65535, 'Port announced to clients.', CLIENT_ADDRESS),
  integer('cluster-announce-client-tls-port', 0, 0, 65535, 'TLS port announced to clients.', CLIENT_ADDRESS),
  integer('cluster-blacklist-ttl', 60, 0, LONG_MAX, 'Seconds for which a forgotten node cannot rejoin.', {
    missingFeature: 'configurable ban time for forgotten nodes',
  }),
  text('hash-seed', '', 'Hash seed that makes SCAN cursors valid across servers.', {
    atStart: true,
    missingFeature: 'cursors that are valid on other servers',
  }),
  yesNo('import-mode', 'no', 'Do not expire or evict keys while a tool imports data.', {
    missingFeature: 'import mode',
  }),
  integer('rdma-port', 0, 0, 65535, 'Port for RDMA clients. 0 = none.', { missingFeature: 'RDMA' }),
] as const;

export const PEER_SETTINGS = [...IGNORED, ...REFUSED] as const;
