/**
 * `npm run bench` runs `applications`, `npm run bench -- <name>` runs the named benchmark, and `npm run bench -- list`
 * lists all benchmarks. The header comment of each script documents its options.
 */
import { type NamedRuns, runNamed } from '../test/support/named-runs.ts';

/** Installs the packages of bench/package.json. */
const INSTALL = 'node test/support/own-packages.ts bench';

/** The benchmarks that write a page in bench/results or the tables of a guide. */
const WRITING: NamedRuns = {
  applications: ['ioredis and BullMQ: CPU, rate and p99', 'node bench/server/applications/applications.ts'],
  sweep: ['the CPU time of every data command, worst first', 'node bench/server/sweep/sweep.ts'],
  speed: [
    'GET, SET, scripts and Pub/Sub over many kinds of connections',
    `${INSTALL} && node bench/server/speed/speed.ts`,
  ],
  cores: ['what all cores gain over one worker and over the peers', `${INSTALL} && node bench/server/cores/cores.ts`],
  counts: ['latches, atomic writes and system calls per operation', 'node bench/server/counts/counts.ts'],
  restart: ['journal size and restart time for a million transactions', 'node bench/server/restart.ts'],
  memory: ['resident memory and bytes per key', `${INSTALL} && node bench/server/memory/memory.ts`],
  footprint: ['the start and the idle CPU, of the program and of createServer()', 'node bench/server/footprint.ts'],
  library: [
    'server.db beside lru-cache, lmdb, node:sqlite and ioredis',
    `${INSTALL} && node --expose-gc bench/server/library/library.ts`,
  ],
  transactions: ['db.transaction() beside node:sqlite', 'node bench/server/library/transactions.ts'],
  'embedded-replica': [
    'an HTTP service with an embedded replica, beside one that asks a server or has a client-side cache',
    'node bench/server/library/embedded-replica.ts',
  ],
  tuning: ['what each setting changes', 'node bench/server/tuning-tables.ts'],
  raft: ['a Raft group beside etcd', 'node bench/features/raft/beside-etcd.ts'],
  'vector-sets': [
    'the build of a graph, recall against queries a second, and memory, beside Redis 8.8',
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
  all: ['all of the above, in several hours: every page and table is written anew', ALL.join(' && ')],
  report: ['one report about this machine, with a curve over its cores', `${INSTALL} && node bench/report.ts`],
  pairs: ['is this tree slower than a commit? 20 alternating pairs', 'node bench/server/commit-pairs.ts'],
  persistence: ['the price of durability and snapshots, and the time to load', 'node bench/server/persistence.ts'],
  pools: ['what threads gain for a rewrite, skein check and skein migrate', 'node bench/server/pools.ts'],
  limits: ['does skein tune --live name each planted limit?', 'node bench/server/planted-limits.ts'],
  'hit-ratio': ['how good eviction is', 'node bench/server/hit-ratio.ts'],
  json: ['the CPU time and memory of JSON, each with its goal', 'node bench/features/json.ts'],
  search: ['indexes, queries and the pauses that they cause, each with its goal', 'node bench/features/search.ts'],
  command: ['nanoseconds per command, without sockets', 'node bench/micro/micro-command.ts'],
  'failover-demo': ['shows a failover, and measures nothing', 'node bench/features/failover-demo.ts'],
};

process.exit(runNamed('bench', BENCHMARKS, 'applications'));
