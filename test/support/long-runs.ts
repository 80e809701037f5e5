/** The tests that take too long for CI: `npm run test:long` lists them, and `npm run test:long -- <name>` runs one. */
import { type NamedRuns, runNamed } from './named-runs.ts';

/** A long run uses a random seed to explore new cases. A failure prints the seed. */
function vitest(...paths: string[]): string {
  return `PROPERTY_SEED=\${PROPERTY_SEED:-random} vitest run --testTimeout=3600000 ${paths.map((path) => `test/${path}`).join(' ')}`;
}

const LONG_RUNS: NamedRuns = {
  plants: [
    'injects faults into the server, and asserts that the checkers and the fuzzer detect them',
    "vitest run --project plants && HUNTS=1 vitest run test/e2e/crash -t 'planted fault'",
  ],
  fuzz: [
    'runs random commands for FUZZ_SECONDS (300) and compares a copy of the data; select it with -t restart, replica or raft',
    `FUZZ_SECONDS=\${FUZZ_SECONDS:-300} ${vitest('e2e/fuzz/records')}`,
  ],
  'fuzz-lz77': [
    'decodes valid, damaged and arbitrary compressed strings, for FUZZ_SECONDS (300) each',
    `FUZZ_SECONDS=\${FUZZ_SECONDS:-300} ${vitest('unit/storage/types/compression/lz77')}`,
  ],
  'fuzz-masters': [
    'replicates random commands with unusual arguments from a master (-t redis-8.8 or valkey-9.1) for FUZZ_SECONDS (3600)',
    `FUZZ_SECONDS=\${FUZZ_SECONDS:-3600} ${vitest('e2e/fuzz/peer-masters')}`,
  ],
  'life-cycle': [
    'takes LIFE_CYCLE_MB (8,000) of all types through restarts, a full sync, a migration and Raft; needs 2.5 times that memory',
    `LIFE_CYCLE_MB=\${LIFE_CYCLE_MB:-8000} ${vitest('e2e/life-cycle/life-cycle')}`,
  ],
  'large-values': [
    'moves and stores a value of LARGE_VALUE_MB (1,100) with every such command; needs 12 times that memory',
    `LARGE_VALUE_MB=\${LARGE_VALUE_MB:-1100} ${vitest('e2e/life-cycle/large-values')}`,
  ],
  attacks: [
    'runs all hostile clients concurrently for ATTACK_SECONDS (600)',
    `ATTACK_SECONDS=\${ATTACK_SECONDS:-600} ${vitest('e2e/soak/attacks')}`,
  ],
  connections: [
    'connection resets, half-closed connections, unread replies, connection floods and huge requests, for ATTACK_SECONDS (3600)',
    `ATTACK_SECONDS=\${ATTACK_SECONDS:-3600} ${vitest('e2e/soak/rough-connections')}`,
  ],
  'hostile-tls': [
    'corrupt TLS records, resets during the handshake, invalid certificates and clients that do not read, for ATTACK_SECONDS (3600)',
    `TEST_IO_BACKEND=\${TEST_IO_BACKEND:-auto} ATTACK_SECONDS=\${ATTACK_SECONDS:-3600} ${vitest('e2e/soak/hostile-tls')}`,
  ],
  soak: [
    'a 30-minute soak test with all kinds of clients, snapshots, a full disk and kills',
    `SOAK_SECONDS=1800 ${vitest('e2e/soak/soak')}`,
  ],
  crash: [
    'crash recovery after kills and simulated power failures; takes hours',
    `CRASH_ROUNDS=50 CRASH_CUTS=100 POWER_ROUNDS=25 CRASH_PASSAGES=100 ${vitest('e2e/crash', 'unit/storage/files')}`,
  ],
  'full-disks': [
    'scripts and transactions on four workers, while the disk fills FULL_DISKS (500) times',
    `FULL_DISKS=\${FULL_DISKS:-500} ${vitest('e2e/crash/full-disk-scripts')}`,
  ],
  'directory-race': [
    'eight processes in different namespaces compete for one directory, while its owner is killed OWNER_KILLS (1,000) times',
    `OWNER_KILLS=\${OWNER_KILLS:-1000} ${vitest('e2e/directory/directory-race')}`,
  ],
  'owner-kills': [
    'four node:cluster workers run increments and transfers on one directory, through OWNER_KILLS (200) kills',
    `OWNER_KILLS=\${OWNER_KILLS:-200} ${vitest('e2e/directory/owner-kills')}`,
  ],
  race: [
    'concurrent clients, whose histories are verified by the consistency checkers',
    `CHURN_THREADS=100 MOVES=10000 RACE_ROUNDS=210 RACE_TRANSACTIONS=100000 HUNT_SECONDS=120 ${vitest('e2e/checkers')}`,
  ],
  departures: [
    'a queue whose consumers disconnect or abort DEPARTURES (1,000) times, in and between client pauses',
    `DEPARTURES=\${DEPARTURES:-1000} ${vitest('e2e/checkers/departing-consumers')}`,
  ],
  differential: [
    'compares the results of random commands and Lua programs with those of the reference servers',
    `DIFFERENTIAL_RUNS=1500 LUA_PROGRAMS=10000 VECTOR_COMMANDS=100000 ${vitest('e2e/differential', 'compat/vector-sets')}`,
  ],
  versions: [
    'CLIENT ONCE, CLIENT SNAPSHOT and key histories, with more rounds and larger values',
    `PAST_ROUNDS=1500 PAST_ELEMENTS=1000000 ONCE_CRASHES=30 ${vitest('e2e/versions')}`,
  ],
  json: ['compares random changes of JSON documents with a model', `JSON_RUNS=5000 ${vitest('unit/features/json')}`],
  search: [
    'compares queries with a full scan after random writes, kills, full syncs and leader changes; also fuzzes the queries',
    `SEARCH_ROUNDS=2000 SEARCH_COMMANDS=10000 SEARCH_SERVER_ROUNDS=8 ${vitest('unit/features/search', 'e2e/features/search-servers')} && ` +
      `SEARCH_KEYS=12000 SEARCH_ROUNDS=30 ${vitest('unit/features/search/search-model')}`,
  ],
  threads: [
    'attached threads: 10,000 terminations in the middle of calls, races with socket clients, and random commands',
    `TERMINATIONS=10000 THREAD_RACE_ROUNDS=50 MOVING_MEMORY_ROUNDS=50 ATTACHED_RUNS=1000 LOCAL_READ_ROUNDS=100 ${vitest('e2e/attach', 'unit/embedded/attach')}`,
  ],
  'node-versions': [
    'clients and a Raft group on the oldest supported version of Node.js, and without node:ffi',
    'node test/support/node-versions.ts',
  ],
  wine: [
    'the tests of `npm test` with Node.js for Windows, under Wine',
    'bash test/platforms/wine.sh node_modules/vitest/vitest.mjs run --project parts --project quick',
  ],
  transports: [
    "the client, crash and soak tests and Redis's suite, with each of the two I/O backends",
    `for io in node auto; do TEST_IO_BACKEND=$io ${vitest('e2e/clients', 'e2e/crash', 'e2e/soak')} && TEST_IO_BACKEND=$io bash test/compat/run-redis-suite.sh || exit; done`,
  ],
  containers: [
    "as root: the Dockerfile's steps, the Compose file and the chart's Raft group, without a container engine",
    'bash test/deploy/run-containers.sh',
  ],
  'broken-states': [
    'as root: asserts that /readyz, the dashboard and an alert rule report each failure state and its recovery',
    `BROKEN_STATES=all ${vitest('e2e/health/broken-states')}`,
  ],
  'no-features': [
    'the standalone server tests, on a build without any features',
    'node test/support/without-features.ts',
  ],
  suite: ["Redis's own Tcl tests; name units to run only those", 'bash test/compat/run-redis-suite.sh'],
  'suite-replication': ["Redis's replication tests", 'bash test/compat/run-redis-suite.sh --replication'],
  'suite-sentinel': [
    "Redis's Sentinel tests, with Skein as the monitored servers",
    'bash test/compat/run-sentinel-suite.sh',
  ],
  'suite-cluster': [
    "Redis's cluster tests; with --mixed, every second node is Redis",
    'bash test/compat/run-cluster-suite.sh',
  ],
  'replication-faults': [
    '100 runs with kills in each phase of a sync and, as root, with network faults',
    `FAULT_RUNS=100 ${vitest('e2e/replication/fault-runs')}`,
  ],
  'replication-failovers': ['1,000 FAILOVERs under load', `FAILOVERS=1000 ${vitest('e2e/replication/many-failovers')}`],
  'replication-random': [
    'a million random commands for each pairing of Skein and Redis',
    `REPLICATED_COMMANDS=1000000 ${vitest('e2e/replication/random-commands')}`,
  ],
  'peer-matrix': [
    'transfers data to and from Redis 7.0, Redis 8.8 and Valkey 9.1 by every method, for MATRIX_ROUNDS (100)',
    `MATRIX_ROUNDS=\${MATRIX_ROUNDS:-100} ${vitest('e2e/replication/peer-matrix')}`,
  ],
  migrate: [
    'skein migrate with a million keys, to and from Redis and Valkey, including interrupted and repeated runs',
    `MIGRATE_KEYS=\${MIGRATE_KEYS:-1000000} ${vitest('e2e/moving/round-trips')}`,
  ],
  'cluster-simulate': [
    'simulates the cluster bus in virtual time, for BUS_SEEDS (1,000)',
    'node test/simulation/cluster/simulate-bus.ts',
  ],
  'cluster-reshard': [
    'migrates 1,000 slots under load, with each of four methods',
    `RESHARD_SLOTS=1000 ${vitest('e2e/cluster/reshard-under-load')}`,
  ],
  'cluster-faults': [
    'as root: CLUSTER_FAULT_RUNS (10) runs with kills and partitions',
    `CLUSTER_FAULT_RUNS=\${CLUSTER_FAULT_RUNS:-10} ${vitest('e2e/cluster/cluster-fault-runs')}`,
  ],
  'raft-simulate': [
    'simulates Raft groups in virtual time, for RAFT_SEEDS or RAFT_SECONDS',
    'node test/simulation/raft/simulate.ts',
  ],
  'raft-simulate-real': [
    'like raft-simulate, but with the real log store, journals and keyspace',
    'node test/simulation/raft/simulate.ts real',
  ],
  'raft-store': [
    "recovery of a member's files, in 20,000 runs with kills and simulated power failures",
    `STORE_RUNS=20000 ${vitest('unit/features/raft/store-power-loss')}`,
  ],
  'raft-random': [
    'over 100,000 random commands while leaders change and nodes restart',
    `RAFT_STEPS=480 ${vitest('e2e/raft/random-entries')}`,
  ],
  'raft-failovers': [
    'checks ordinary clients through RAFT_CHANGES (500) leader changes, also with planted faults',
    `RAFT_PLANTS=1 RAFT_CHANGES=\${RAFT_CHANGES:-500} ${vitest('e2e/raft/failover/leader-changes')}`,
  ],
  'raft-deposals': [
    'deposes a running leader, also with planted faults',
    'RAFT_PLANTS=1 vitest run test/e2e/raft/deposed-leader',
  ],
  'raft-replicas': [
    'the replicas, backups and change feed of a group across many leader changes, also with planted faults',
    'RAFT_PLANTS=1 vitest run test/e2e/raft/uncommitted-stream',
  ],
  'raft-faults': [
    'as root: 200 fault injection runs of 30 s each, with real processes',
    'node test/e2e/raft/fault-runs/many-fault-runs.ts',
  ],
  'raft-clients': [
    'as root: Celery, Sidekiq, BullMQ and four client libraries through each kind of leader change; prints a table',
    'node test/support/own-packages.ts test/e2e/raft/real-clients && ' +
      'unshare --net --pid --fork --kill-child --mount-proc node test/e2e/raft/real-clients/client-matrix.ts',
  ],
  'worker-outages': [
    'as root: Celery and Sidekiq through 20 restarts of a server, and through 30 s without a Raft majority',
    'unshare --net --pid --fork --kill-child --mount-proc node test/e2e/raft/real-clients/worker-outages.ts',
  ],
  'raft-operator-faults': [
    'as root: 100 runs with operator errors, RAFT_PARALLEL (3) at a time',
    'node test/e2e/raft/operator-runs/many-operator-runs.ts',
  ],
  'raft-plants': [
    'as root: asserts that the fault injection runs detect planted faults',
    'RAFT_PLANTS=1 vitest run --project fault-runs',
  ],
};

// The long runs look for races, which require connections on all workers (see default-routing.ts).
process.env['TEST_ROUTING'] ??= 'even';
process.exit(runNamed('test:long', LONG_RUNS));
