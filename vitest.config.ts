import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { LongestFirst } from './test/support/longest-first.ts';

/**
 * Tests of parts, which share their processes. Those that start programs are left out: a process that has reserved as much memory as these
 * tests do cannot fork. test/tidy checks that no other one does.
 */
const PARTS = 'test/{tidy,unit}/**/!(*stock*|closed-servers|embedded-server).test.ts';

/** Tests of parts that take too long for `npm test`. */
const LARGE_PARTS = [
  'test/unit/commands/{large-data,string-pairs}.test.ts',
  'test/unit/engine/dispatch/{evictor,huge-values}.test.ts',
  'test/unit/native-free-shm/arena-reserve.test.ts',
];

/** Tests with servers that `npm test` runs before a commit: some of each kind, all of them short. */
const QUICK = [
  'test/compat/{command-metadata,old-files,script-numbers,script-replies,states-go-round}.test.ts',
  'test/e2e/applications/queue-patterns.test.ts',
  'test/e2e/checkers/{linearizability,list-append}.test.ts',
  'test/e2e/clients/{blocking,pubsub,transaction-limits}.test.ts',
  'test/e2e/differential/generated-commands.test.ts',
  'test/e2e/http/rest-commands.test.ts',
  'test/unit/embedded/embedded-server.test.ts',
];

/** Fault runs need a rate of operations, so CI does not run them beside other tests. */
const FAULT_RUNS = 'test/e2e/raft/raft-fault-runs.test.ts';

/** These test the checkers and not the server: each plants a fault that must be found. test/tidy keeps their texts up to date. */
const PLANTS =
  'test/e2e/faults/planted-{blocking,move,raft,record,retirement,rights,script,transaction}-faults.test.ts';

/** All hostile clients at once. It keeps both cores busy for half a minute, so it is a long run. */
const ATTACKS = 'test/e2e/soak/attacks.test.ts';

/** Crash tests are in both projects. */
const TALLY = 'test/e2e/crash/tally-total.ts';

const common = {
  // Vite's module runner wraps every binding access and makes hot code about twice as slow; nothing is mocked by its loader
  experimental: { viteModuleRunner: false, nodeLoader: false },
  env: {
    // Once glibc has freed a large block it serves such blocks from its heap and zeroes them, which costs each in-process server 10 ms.
    GLIBC_TUNABLES: 'glibc.malloc.mmap_threshold=1048576',
    // Without it the process of each test file strips the types of all modules again.
    NODE_COMPILE_CACHE: join(import.meta.dirname, 'node_modules/.cache/tests-code'),
  },
  setupFiles: ['test/support/property-seed.ts', 'test/support/save-compiled-code.ts'],
  // planted faults are compiled by what Node.js itself strips types with, which it calls experimental
  execArgv: ['--disable-warning=ExperimentalWarning'],
  // A failure in CI is often known only by its message.
  chaiConfig: { truncateThreshold: 1500 },
  pool: 'forks' as const,
  // some tests only wait: with two at a time on two cores a fifth of the time nobody has anything to do, with three a tenth and more
  maxWorkers: 4,
  // these end a test that hangs; a busy machine must not reach them
  testTimeout: 240_000,
  hookTimeout: 120_000,
};

const withServers = {
  ...common,
  globalSetup: [TALLY, 'test/support/server-bundle.ts'],
  setupFiles: [...common.setupFiles, 'test/support/choose-transport.ts'],
};
// The files of these projects share the modules of their processes. The features are declared first, or their settings would exist or not
// depending on the order of the files.
const inProcess = {
  ...common,
  isolate: false,
  globalSetup: [TALLY],
  setupFiles: [...common.setupFiles, 'test/support/declare-features.ts'],
};

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          ...withServers,
          name: 'servers',
          include: ['test/**/*.test.ts'],
          exclude: [PARTS, FAULT_RUNS, PLANTS, ATTACKS, ...QUICK],
        },
      },
      { test: { ...withServers, name: 'quick', include: QUICK } },
      { test: { ...withServers, name: 'fault-runs', include: [FAULT_RUNS] } },
      { test: { ...withServers, name: 'plants', include: [PLANTS] } },
      { test: { ...withServers, name: 'attacks', include: [ATTACKS] } },
      { test: { ...inProcess, name: 'large-parts', include: LARGE_PARTS } },
      { test: { ...inProcess, name: 'parts', include: [PARTS], exclude: LARGE_PARTS } },
    ],
  },
});
