import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { LongestFirst } from './test/support/longest-first.ts';
import { skipReporter } from './test/support/skip-reporter.ts';

// Choose the seed here, so that one number repeats the draws of all test files.
if (process.env['PROPERTY_SEED'] === 'random') {
  process.env['PROPERTY_SEED'] = String(randomInt(2 ** 30));
  console.log(`PROPERTY_SEED=${process.env['PROPERTY_SEED']}`);
}

/**
 * Unit tests, which share their processes. Tests that spawn programs are excluded, because a process that has reserved
 * as much memory as the unit tests do cannot fork. test/tidy checks that no included test spawns a program.
 */
const PARTS = 'test/{tidy,unit}/**/!(*stock*|closed-servers|embedded-server).test.ts';

/**
 * Unit tests that take more than a few seconds each. They would double the duration of `npm test`, so `.ci/run` runs
 * them instead.
 */
const LARGE_PARTS = [
  'test/unit/commands/{bitfield,damaged-payloads,hash-field-expiry,keys-scan,list-move-many,repeated-draws}.test.ts',
  'test/unit/commands/{stream-groups,stream-references}.test.ts',
  'test/unit/embedded/{adapters/connection-stream,attach/local-reads,db/server-db,db/transaction}.test.ts',
  'test/unit/engine/dispatch/**/{evictor,memory-accounts,memory-rules,stepped-copy}.test.ts',
  'test/unit/engine/{scripting/script-undo,scripting/stopped-scripts,stats/hot-key-table}.test.ts',
  'test/unit/features/{json/json-commands,json/json-model,search/random-commands,search/search-commands}.test.ts',
  'test/unit/lua/library/table-library.test.ts',
  'test/unit/native-free-shm/*/{hash-table,page-pool,*-stress}.test.ts',
  'test/unit/storage/files/**/{commit-log-file,rdb-load,rdb-pipe-reader,recovery,small-buffers,stored-states}.test.ts',
  'test/unit/storage/keyspace/**/{defrag-pass,rdb-long-names}.test.ts',
  'test/unit/tools/bench/sweep-loads.test.ts',
];

/** The slowest unit tests. Only `.ci/full` and `npm run test:all` run them. */
const SLOW_PARTS = [
  'test/unit/commands/{large-data,string-pairs}.test.ts',
  'test/unit/engine/dispatch/memory/huge-values.test.ts',
  'test/unit/features/search/{budgets,search-model}.test.ts',
  'test/unit/features/vectors/{graph-commands,saved-graphs,vector-graph}.test.ts',
  'test/unit/native-free-shm/{memory/arena-reserve,sync/ticket-protocol-large}.test.ts',
];

/** End-to-end tests that `npm test` runs. They are short, and need nothing but Node.js. */
const QUICK = [
  'test/e2e/server/first-steps.test.ts',
  'test/e2e/checkers/{linearizability,list-append}.test.ts',
  'test/e2e/clients/{pubsub,transaction-limits}.test.ts',
  'test/e2e/http/rest-commands.test.ts',
];

/**
 * End-to-end tests that `.ci/run` adds: a few of each kind, chosen for their coverage relative to their duration.
 * Together with LARGE_PARTS and FIXED_SEEDS they may take 750 s of CPU time, so that `.ci/run` stays within 15 minutes
 * on two cores. `.ci/full` also runs the remaining tests.
 */
const BEFORE_MERGE = [
  'test/compat/{command-metadata,newer-metadata,newer-reports,newer-scripts,old-files,replay-digests}.test.ts',
  'test/compat/{script-numbers,script-replies,single-server,states-go-round,stock-loads-files,unknown-types}.test.ts',
  'test/compat/missing-commands.test.ts',
  'test/e2e/applications/{queue-patterns,scheduler-scripts}.test.ts',
  'test/e2e/attach/random-calls.test.ts',
  'test/e2e/checkers/{blocking-race,pipeline-order,racing-transactions,revoked-rights,stream-order}.test.ts',
  'test/e2e/clients/{blocking,client-side-caching,command-log,execution-paths,hostile-input,hot-keys}.test.ts',
  'test/e2e/clients/{http-requests,ioredis,pause-and-slowlog,scripts,several-workers,tls}.test.ts',
  'test/e2e/cluster/{cluster-replies,node-commands,replies-as-redis,slot-clients,slot-commands}.test.ts',
  'test/e2e/crash/{commit-log,crash-check,half-written-transaction,kill-under-load}.test.ts',
  'test/e2e/crash/{killed-transactions,replayed-records}.test.ts',
  'test/e2e/differential/{generated-commands,lua-strings,lua-syntax,lua-wasm,random-commands,sort-commands}.test.ts',
  'test/e2e/directory/unusual-processes.test.ts',
  'test/e2e/features/{bloom-clients,feature-list,json-clients,search-clients,sketch-clients}.test.ts',
  'test/e2e/fuzz/command-reach.test.ts',
  'test/e2e/health/{crowded-server,skein-health,stalls}.test.ts',
  'test/e2e/http/{http-access,https,upstash-clients,waiting-requests}.test.ts',
  'test/e2e/migrate/keys-of-slots.test.ts',
  'test/e2e/moving/migrate-safety.test.ts',
  'test/e2e/raft/{deposed-leader,durability-rules-in-groups,excluded-modes,failed-dump,log-compaction}.test.ts',
  'test/e2e/raft/{peer-connections,region-data,region-slots,uncommitted-stream,waiting-peer}.test.ts',
  'test/e2e/replication/{failover,newer-masters,replica}.test.ts',
  'test/e2e/server/{any-platform,cached-build,changed-settings,daemon,derived-rights,hostile-arguments}.test.ts',
  'test/e2e/server/{module-lines,process-start,reply-reader,server-lifecycle,shard-fsync}.test.ts',
  'test/e2e/server/{sync-threads,tuning-guide}.test.ts',
  'test/e2e/versions/mode-rules.test.ts',
  'test/simulation/cluster/bus-stories.test.ts',
  'test/unit/{**/*stock*,embedded/embedded-server}.test.ts',
];

/** Every commit has passed BEFORE_MERGE, so a nightly run repeats only one half of it: BEFORE_MERGE_HALF, 0 or 1. */
function isInRun(_files: string, line: number): boolean {
  const half = process.env['BEFORE_MERGE_HALF'];
  return half === undefined || line % 2 === Number(half);
}

/** These tests need packages that `npm install` does not install (see test/support/own-packages.ts). */
const FRAMEWORKS = 'test/e2e/frameworks/*.test.ts';
const TOOLCHAINS = 'test/e2e/toolchains/*.test.ts';

/** Fault runs need a minimum rate of operations, so CI does not run them concurrently with other tests. */
const FAULT_RUNS = 'test/e2e/raft/raft-fault-runs.test.ts';

/**
 * These files test the checkers rather than the server: each test plants a fault that must be detected. test/tidy
 * checks that the source text which each fault replaces still exists.
 */
const PLANTS = ['test/e2e/faults/planted-*.test.ts', 'test/simulation/server/planted-faults.test.ts'];

/** These tests need data sets or values of 70 MB and more, which take minutes. `.ci/weekly` runs them. */
const LARGE_DATA = 'test/e2e/life-cycle/{large-values,life-cycle}.test.ts';

/** `.ci/run` runs the simulator's fixed seeds, and `.ci/full` runs new ones in their place. */
const FIXED_SEEDS = 'test/simulation/server/simulation.test.ts';

/** Runs all hostile clients at once. This keeps both cores busy for half a minute, so it is one of the long runs. */
const ATTACKS = 'test/e2e/soak/attacks.test.ts';

/** The global setup for crash tests, which exist in both the in-process projects and the projects with servers. */
const TALLY = 'test/e2e/crash/tally-total.ts';

const common = {
  // Disable Vite's module runner, which wraps every access to an imported binding and makes hot code about twice as
  // slow. The Node.js loader is not needed either, because no test mocks modules.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  env: {
    SKEIN_ASSERT_LATCHES: 'yes',
    // Fix the mmap threshold. By default, once glibc has freed a large block, it serves such blocks from its heap and
    // must zero them, which costs each in-process server 10 ms.
    GLIBC_TUNABLES: 'glibc.malloc.mmap_threshold=1048576',
    // Without the compile cache, the process of each test file would strip the types of all modules again.
    NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/tests-code'),
  },
  setupFiles: ['test/support/property-seed.ts', 'test/support/save-compiled-code.ts'],
  // Planted faults are compiled with Node.js's `stripTypeScriptTypes`, which emits an ExperimentalWarning.
  execArgv: ['--disable-warning=ExperimentalWarning'],
  // Keep long values in assertion messages, because the message is often all that remains of a CI failure.
  chaiConfig: { truncateThreshold: 1500 },
  pool: 'forks' as const,
  // Use more workers than cores, because some tests mostly wait. On two cores, the CPUs are idle a fifth of the time
  // with two workers, and at least a tenth of the time with three.
  maxWorkers: 4,
  // These timeouts only terminate a test that hangs, so they must be long enough for a busy machine.
  testTimeout: 240_000,
  hookTimeout: 120_000,
};

const withServers = {
  ...common,
  globalSetup: [TALLY, 'test/support/server-bundle.ts'],
  setupFiles: [...common.setupFiles, 'test/support/choose-settings.ts'],
};
const withOwnPackages = (build: string) => ({
  ...withServers,
  globalSetup: [...withServers.globalSetup, 'test/support/own-packages.ts', `test/support/${build}.ts`],
});
// Test files in these projects share a process and its loaded modules. The features are declared first, because the
// existence of their settings would otherwise depend on the order of the files.
const inProcess = {
  ...common,
  isolate: false,
  globalSetup: [TALLY],
  setupFiles: [...common.setupFiles, 'test/support/declare-features.ts'],
};

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    reporters: ['default', skipReporter],
    projects: [
      {
        test: {
          ...withServers,
          name: 'servers',
          include: ['test/**/*.test.ts'],
          exclude: [
            '**/node_modules/**',
            PARTS,
            FRAMEWORKS,
            TOOLCHAINS,
            FAULT_RUNS,
            ...PLANTS,
            LARGE_DATA,
            FIXED_SEEDS,
            ATTACKS,
            ...QUICK,
            ...BEFORE_MERGE,
          ],
        },
      },
      { test: { ...withServers, name: 'quick', include: QUICK } },
      { test: { ...withServers, name: 'before-merge', include: BEFORE_MERGE.filter(isInRun) } },
      { test: { ...withServers, name: 'fixed-seeds', include: [FIXED_SEEDS] } },
      { test: { ...withServers, name: 'large-data', include: [LARGE_DATA] } },
      { test: { ...withOwnPackages('built-library'), name: 'frameworks', include: [FRAMEWORKS] } },
      { test: { ...withOwnPackages('packed-package'), name: 'toolchains', include: [TOOLCHAINS] } },
      { test: { ...withServers, name: 'fault-runs', include: [FAULT_RUNS] } },
      { test: { ...withServers, name: 'plants', include: PLANTS } },
      { test: { ...withServers, name: 'attacks', include: [ATTACKS] } },
      { test: { ...inProcess, name: 'slow-parts', include: SLOW_PARTS } },
      { test: { ...inProcess, name: 'large-parts', include: LARGE_PARTS } },
      { test: { ...inProcess, name: 'parts', include: [PARTS], exclude: [...LARGE_PARTS, ...SLOW_PARTS] } },
    ],
  },
});
