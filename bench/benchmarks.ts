/**
 * `npm run bench` runs `applications`, `npm run bench -- <name>` runs the named benchmark, and `npm run bench -- list`
 * lists all benchmarks. The header comment of each script documents its options.
 */
import { type NamedRuns, runNamed } from '../test/support/named-runs.ts';

/** Installs the packages of bench/package.json. */
const INSTALL = 'node test/support/own-packages.ts bench';

/** The benchmarks that write a page in bench/results or the tables of a guide. */
const WRITING: NamedRuns = {
  'first-look': ['memtier_benchmark and autocannon against a new server', 'node bench/server/first-look.ts'],
  applications: [
    'ioredis and BullMQ: CPU, rate and p99',
    `${INSTALL} && node bench/server/applications/applications.ts`,
  ],
  sweep: ['the CPU time of every data command, worst first', 'node bench/server/sweep/sweep.ts'],
  speed: [
    'GET, SET, scripts and Pub/Sub over many kinds of connections',
    `${INSTALL} && node bench/server/speed/speed.ts`,
  ],
  cores: [
    'throughput on all cores, compared with one worker, Redis and Valkey',
    `${INSTALL} && node bench/server/cores/cores.ts`,
  ],
  latency: [
    'tail latency during rewrites, mass expiry, eviction and other background work',
    `${INSTALL} && node bench/server/latency/latency.ts`,
  ],
  counts: ['latch acquisitions, atomic writes and system calls per operation', 'node bench/server/counts/counts.ts'],
  restart: ['AOF size and restart time for a million transactions', 'node bench/server/restart.ts'],
  'new-files': ['the wait of a GET while all data is written to new files', 'node bench/server/new-files.ts'],
  rename: ['RENAME of a large value across shards, and the wait of other clients', 'node bench/server/large-rename.ts'],
  memory: ['resident memory and bytes per key', `${INSTALL} && node bench/server/memory/memory.ts`],
  compression: [
    'keys in the same memory with compression, on real data, and what it costs',
    `${INSTALL} && node bench/server/compression/compression.ts`,
  ],
  'hit-ratio': ['the cache hit ratio of each eviction policy', 'node bench/server/hit-ratio.ts'],
  footprint: [
    'startup cost and idle CPU of the server, and the cost of createServer()',
    'node bench/server/footprint.ts',
  ],
  library: [
    'server.db compared with lru-cache, lmdb, node:sqlite and ioredis',
    `${INSTALL} && node --expose-gc bench/server/library/library.ts`,
  ],
  transactions: ['db.transaction() compared with node:sqlite', 'node bench/server/library/transactions.ts'],
  'joined-calls': ['the calls of a joined process, compared with ioredis', 'node bench/server/library/joined-calls.ts'],
  reloads: [
    'requests and jobs during PM2 reloads and edits under node --watch, compared with the peers',
    'node test/support/own-packages.ts test/e2e/toolchains && node bench/server/library/reloads.ts',
  ],
  'embedded-replica': [
    'an HTTP service with an embedded replica, compared with querying a server or using a client-side cache',
    'node bench/server/library/embedded-replica.ts',
  ],
  tuning: ['the effect of each setting', 'node bench/server/tuning-tables.ts'],
  raft: ['a Raft group compared with etcd', 'node bench/features/raft/beside-etcd.ts'],
  'vector-sets': [
    'graph build time, recall versus queries per second, and memory, compared with Redis 8.8',
    'node bench/features/vector-sets.ts',
  ],
  'vector-restart': [
    'the restart of a million vectors, in a vector set and in an index, beside Redis 8.8',
    'node bench/features/vector-restart.ts',
  ],
};

const ALL = Object.values(WRITING).map(([, command]) => command);

const BENCHMARKS: NamedRuns = {
  ...WRITING,
  all: ['all of the above: regenerates every page and table, and takes several hours', ALL.join(' && ')],
  report: ['a single report for this machine, including scaling by core count', `${INSTALL} && node bench/report.ts`],
  pairs: ['is this tree slower than a commit? 20 alternating pairs', 'node bench/server/commit-pairs.ts'],
  'library-pairs': ['is the library slower than in earlier commits?', 'node bench/server/library/library-pairs.ts'],
  hour: [
    'tail latency and memory during an hour with rewrites, a replica and expiring keys',
    'node bench/server/latency/hour.ts',
  ],
  sizing: [
    'the peak memory of a full cache through a rewrite, a full sync and a restart',
    'node bench/server/memory/sizing.ts',
  ],
  'beside-bulk': ['the latency of single commands beside a bulk load', 'node bench/server/cores/beside-bulk.ts'],
  replica: ['how fast a replica applies a backlog, with one worker and with two', 'node bench/server/replica-apply.ts'],
  persistence: ['the cost of durability and snapshots, and the load time', 'node bench/server/persistence.ts'],
  pools: [
    'the speedup from thread pools for an AOF rewrite, skein check and skein migrate',
    'node bench/server/pools.ts',
  ],
  incidents: [
    'does skein tune --live name the problems of public incident reports?',
    'node bench/server/incidents/diagnose-incidents.ts',
  ],
  limits: ['does skein tune --live identify each induced bottleneck?', 'node bench/server/planted-limits.ts'],
  'time-series': [
    'the memory, CPU time and pauses of time series, each with its goal',
    'node bench/features/time-series.ts',
  ],
  json: ['the CPU time and memory of JSON, each with its goal', 'node bench/features/json.ts'],
  search: ['indexes, queries and the pauses that they cause, each with its goal', 'node bench/features/search.ts'],
  command: ['nanoseconds per command, without sockets', 'node bench/micro/micro-command.ts'],
  'failover-demo': ['demonstrates a failover (not a benchmark)', 'node bench/features/failover-demo.ts'],
};

process.exit(runNamed('bench', BENCHMARKS, 'applications'));
