/**
 * Runs end-to-end tests with servers on the supported Node.js versions, which node-installs.ts lists. The server is the
 * built bundle, because the oldest versions cannot run TypeScript. The tests themselves run on the project's own
 * Node.js version.
 *
 * Usage: `node test/support/node-versions.ts [--short | FILE…]`. With `--short`, only the oldest version runs all
 * files, and the newer version of the same release line is skipped.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { bundleServer } from '../../build/cached-build.ts';
import { installNode, OTHER_VERSIONS } from './node-installs.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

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

const isShort = process.argv[2] === '--short';
const allFiles = process.argv.length > 2 && !isShort ? process.argv.slice(2) : FILES;
const server = await bundleServer();
let failed = false;
const [oldest] = OTHER_VERSIONS;
for (const version of OTHER_VERSIONS) {
  if (isShort && version !== oldest && Number.parseInt(version, 10) === Number.parseInt(oldest, 10)) continue;
  const files = isShort && version !== oldest ? SHORT_FILES : allFiles;
  console.log(`== Node.js ${version}`);
  const vitest = join(PROJECT_DIRECTORY, 'node_modules/vitest/vitest.mjs');
  const { status } = spawnSync(process.execPath, [vitest, 'run', ...files], {
    cwd: PROJECT_DIRECTORY,
    stdio: 'inherit',
    env: { ...process.env, TEST_ROUTING: 'even', SERVER_UNDER_TEST: `${installNode(version)} ${server}` },
  });
  failed ||= status !== 0;
}
process.exit(failed ? 1 : 0);
