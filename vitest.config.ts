import { defineConfig } from 'vitest/config';
import { LongestFirst } from './test/support/longest-first.ts';

/**
 * Tests of parts, within one process. Not those that ask a stock server: to start it takes a process that has not reserved as much memory
 * as the tests before it have.
 */
const PARTS = 'test/{tidy,unit}/**/!(*stock*).test.ts';

/** Tests with servers that `npm test` runs before a commit: some of each kind, all of them short. */
const QUICK = [
  'test/e2e/applications/queue-patterns.test.ts',
  'test/e2e/checkers/{linearizability,list-append}.test.ts',
  'test/e2e/clients/{blocking,ioredis,pubsub,scripts,transaction-limits}.test.ts',
  'test/compat/{command-metadata,old-files,script-numbers,script-replies,states-go-round}.test.ts',
  'test/e2e/crash/damaged-files.test.ts',
  'test/e2e/differential/generated-commands.test.ts',
  'test/e2e/http/rest-commands.test.ts',
  'test/e2e/server/process-start.test.ts',
];

/** Tests that measure time of processors: nothing else runs beside them. */
const ALONE = 'test/e2e/alone/**/*.test.ts';

/** Crash tests are in both projects. */
const TALLY = 'test/e2e/crash/tally-total.ts';

const common = {
  // Vite's module runner wraps every binding access and makes hot code about twice as slow; nothing is mocked by its loader
  experimental: { viteModuleRunner: false, nodeLoader: false },
  // Where large memory was freed the C library gives such from its heap from then on, and zeroes it: each test that makes a world of
  // its own would wait 10 ms for that.
  env: { GLIBC_TUNABLES: 'glibc.malloc.mmap_threshold=1048576' },
  setupFiles: ['test/support/property-seed.ts'],
  // planted faults are compiled by what Node.js itself strips types with, which it calls experimental
  execArgv: ['--disable-warning=ExperimentalWarning'],
  pool: 'forks' as const,
  // some tests only wait: with two at a time on two cores a fifth of the time nobody has anything to do, with three a tenth and more
  maxWorkers: 4,
  // these end a test that hangs; a busy machine must not reach them
  testTimeout: 240_000,
  hookTimeout: 120_000,
};

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          ...common,
          name: 'servers',
          include: ['test/**/*.test.ts'],
          exclude: [PARTS, ALONE, ...QUICK],
          globalSetup: [TALLY, 'test/support/server-bundle.ts'],
        },
      },
      {
        test: { ...common, name: 'quick', include: QUICK, globalSetup: [TALLY, 'test/support/server-bundle.ts'] },
      },
      {
        test: {
          ...common,
          name: 'alone',
          include: [ALONE],
          maxWorkers: 1,
          sequence: { groupOrder: 1 },
          globalSetup: ['test/support/server-bundle.ts'],
        },
      },
      // they share the modules of their processes
      { test: { ...common, name: 'parts', include: [PARTS], isolate: false, globalSetup: [TALLY] } },
    ],
  },
});
