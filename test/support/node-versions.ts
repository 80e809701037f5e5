/**
 * Runs end-to-end tests with servers on the oldest supported version of Node.js, and without `node:ffi`, which a build
 * of Node.js may lack. The tests themselves run on the current Node.js.
 *
 * Usage: `node test/support/node-versions.ts [--short | FILE…]`. With `--short`, only the oldest version runs all
 * files.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { bundleServer } from '../../build/cached-build.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

/** The oldest release that `engines` allows. */
const OLDEST = '26.9.0';

/**
 * These files cover startup, saving and loading all types, and uses of Node.js internals: io_uring, TLS, socket
 * passing and Unix socket modes.
 */
const SHORT_FILES = [
  'test/compat/states-go-round.test.ts',
  'test/e2e/server/socket-passage.test.ts',
  'test/e2e/server/local-secrets.test.ts',
  'test/e2e/server/page-pool.test.ts',
  'test/e2e/server/io-backend.test.ts',
  'test/e2e/clients/tls.test.ts',
];
const FILES = [
  ...SHORT_FILES,
  'test/e2e/server/descriptors.test.ts',
  'test/e2e/clients/blocking.test.ts',
  'test/e2e/clients/ioredis.test.ts',
  'test/e2e/clients/scripts.test.ts',
  'test/e2e/http/waiting-requests.test.ts',
  'test/e2e/raft/region-splits.test.ts',
];

/** Installs the oldest version if necessary, and returns the path of its executable. */
function installOldest(): string {
  const directory = join(PROJECT_DIRECTORY, 'node_modules/.cache/node-versions', OLDEST);
  const program = join(directory, 'node_modules/.bin/node');
  const args = ['install', '--no-audit', '--no-fund', '--prefix', directory, `node@${OLDEST}`];
  if (!existsSync(program)) execFileSync('npm', args, { stdio: 'inherit' });
  return program;
}

const isShort = process.argv[2] === '--short';
const allFiles = process.argv.length > 2 && !isShort ? process.argv.slice(2) : FILES;
const server = await bundleServer();
let failed = false;
for (const [node, files] of [
  [installOldest(), allFiles],
  [`${process.execPath} --no-experimental-ffi`, isShort ? SHORT_FILES : allFiles],
] as const) {
  console.log(`== ${node}`);
  const vitest = join(PROJECT_DIRECTORY, 'node_modules/vitest/vitest.mjs');
  const { status } = spawnSync(process.execPath, [vitest, 'run', ...files], {
    cwd: PROJECT_DIRECTORY,
    stdio: 'inherit',
    env: { ...process.env, TEST_ROUTING: 'even', SERVER_UNDER_TEST: `${node} ${server}` },
  });
  failed ||= status !== 0;
}
process.exit(failed ? 1 : 0);
