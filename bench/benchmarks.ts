/** `npm run bench` runs `speed`, `npm run bench -- <name>` another one, and `npm run bench -- list` lists them. Each script begins with its options. */
import { type NamedRuns, runNamed } from '../test/support/named-runs.ts';

/** Installs the packages of bench/package.json. */
const INSTALL = 'node test/support/own-packages.ts bench';

const BENCHMARKS: NamedRuns = {
  speed: ['CPU per command and throughput, beside Redis 8.8 and Valkey 9.1', 'node bench/server/speed/speed.ts'],
  scale: [
    'throughput with 1 to all cores, without sockets; a simulation of up to 64',
    'node bench/server/scale/scale.ts',
  ],
  compare: ['GET and SET beside Redis 7.0; --parts types,data for each data type', 'node bench/server/compare.ts'],
  pairs: ['is this tree slower than a commit? 20 alternating pairs', 'node bench/server/commit-pairs.ts'],
  mix: ['GET and SET 10:1 with 256-byte values', `${INSTALL} && node bench/server/mix.ts`],
  goals: ['the loads in which threads help least, each with its goal', 'node bench/server/goals.ts'],
  workers: ['CPU per command with 1 to 8 workers', 'node bench/server/worker-counts.ts'],
  tuning: ['what each setting changes', 'node bench/server/tuning-tables.ts'],
  atomic: ['scripts, transactions, BLPOP, PUBLISH', 'node bench/server/atomic.ts'],
  scripts: ['Lua: calls, computations, cjson and applications', 'node bench/server/scripts/script-speed.ts'],
  large: ['every command that is not O(1), on a million elements', 'node bench/server/large/large-data.ts'],
  persistence: ['the price of durability and snapshots, and the time to load', 'node bench/server/persistence.ts'],
  pools: ['what threads gain for a rewrite, skein check and skein migrate', 'node bench/server/pools.ts'],
  'hit-ratio': ['how good eviction is, and what it costs', 'node bench/server/hit-ratio.ts'],
  tls: ['GET and SET over TLS', 'node bench/server/tls.ts'],
  memory: ['resident memory and bytes per key, beside Redis and Valkey', 'node bench/server/memory/memory.ts'],
  'memory-over-time': [
    'half an hour of a changing load beside the sizing rule',
    'node bench/server/memory/changing-load.ts',
  ],
  defrag: ['the CPU time of the steps of active defragmentation', 'node bench/micro/defrag-steps.ts'],
  'embedded-replica': [
    'an HTTP service with an embedded replica, beside one that asks Redis 8.8',
    'node bench/server/library/embedded-replica.ts',
  ],
  library: [
    'server.db beside lru-cache, lmdb, node:sqlite and Redis',
    `${INSTALL} && node --expose-gc bench/server/library/library.ts`,
  ],
  footprint: ['start, memory and idle CPU of the package', 'node build/build.ts && node bench/server/footprint.ts'],
  'start-time': ['time and CPU of a start', 'node bench/server/start-time.ts'],
  'first-server': [
    'CPU and memory of the first createServer()',
    'node build/build.ts && node bench/server/first-server.ts',
  ],
  pause: ['the longest pause while keys are loaded', 'node bench/server/load-pause.ts'],
  blocking: ['from RPUSH to the client that waits in BLPOP', 'node bench/server/blocking-latency.ts'],
  'reads-beside-writes': ['GET under appendfsync always', 'node bench/server/reads-beside-writes.ts'],
  'leaving-clients': ['what others notice when clients with much state leave', 'node bench/server/leaving-clients.ts'],
  replication: [
    'a master with a replica, a full sync, failover by Sentinel',
    'node bench/features/replication-speed.ts',
  ],
  cluster: ['what cluster mode costs; failovers beside Redis', 'node bench/features/cluster-speed.ts'],
  raft: ['a Raft group beside etcd', 'node bench/features/raft/beside-etcd.ts'],
  migrate: ['what others notice while MIGRATE moves a large key', 'node bench/features/migrate-pauses.ts'],
  json: ['the CPU time and memory of JSON, each with its goal', 'node bench/features/json.ts'],
  search: [
    'the time and memory of indexes and queries, and the pauses that they cause, each with its goal',
    'node bench/features/search.ts',
  ],
  'vector-sets': ['inserts, queries and memory beside Redis 8.8', 'node bench/features/vector-sets.ts'],
  http: ['the HTTP port beside a bare HTTP server', 'node bench/features/http.ts'],
  'failover-demo': ['shows a failover, and measures nothing', 'node bench/features/failover-demo.ts'],
  command: ['nanoseconds per command, without sockets', 'node bench/micro/micro-command.ts'],
  chart: ['draws the chart of the last results of speed', 'node bench/server/speed/speed-chart.ts'],
};

process.exit(runNamed('bench', BENCHMARKS, 'speed'));
