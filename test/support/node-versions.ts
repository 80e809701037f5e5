/**
 * Runs tests with servers on the Node.js versions that package.json supports: the oldest one, and the newest of each LTS line. The server
 * is the built package, because the oldest versions cannot run TypeScript. The tests themselves run on the current version, which is
 * skipped as a server version because `npm test` covers it.
 *
 * `node test/support/node-versions.ts [--short | FILE…]`. With `--short`, only the oldest version gets all files, and it stands for its line.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { installNode, promisedVersions } from './node-installs.ts';
import { bundleServer } from './server-bundle.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

/** These files cover startup, saving and loading all types, and uses of Node.js internals: io_uring, socket passing and Unix socket modes. */
const SHORT_FILES = [
  'test/compat/states-go-round.test.ts',
  'test/e2e/server/socket-passage.test.ts',
  'test/e2e/server/local-secrets.test.ts',
  'test/e2e/server/page-pool.test.ts',
  'test/e2e/server/io-backend.test.ts',
];
const FILES = [
  ...SHORT_FILES,
  'test/e2e/clients/blocking.test.ts',
  'test/e2e/clients/ioredis.test.ts',
  'test/e2e/clients/scripts.test.ts',
  'test/e2e/http/waiting-requests.test.ts',
  'test/e2e/raft/region-splits.test.ts',
];

function testedVersions(versions: readonly string[]): string[] {
  const newest = new Map(versions.map((version) => [Number.parseInt(version, 10), version]));
  const skipped = isShort ? Number.parseInt(versions[0], 10) : 0;
  const supported = [...newest].filter(([line]) => line % 2 === 0 && line !== skipped);
  return [...new Set([versions[0], ...supported.map(([, version]) => version)])];
}

const isShort = process.argv[2] === '--short';
const allFiles = process.argv.length > 2 && !isShort ? process.argv.slice(2) : FILES;
const server = await bundleServer();
let failed = false;
for (const [i, version] of testedVersions(promisedVersions()).entries()) {
  const files = isShort && i > 0 ? SHORT_FILES : allFiles;
  if (version === process.versions.node) continue;
  console.log(`== Node.js ${version}`);
  const vitest = join(PROJECT_DIRECTORY, 'node_modules/vitest/vitest.mjs');
  const { status } = spawnSync(process.execPath, [vitest, 'run', ...files], {
    cwd: PROJECT_DIRECTORY,
    stdio: 'inherit',
    env: { ...process.env, SERVER_UNDER_TEST: `${installNode(version)} ${server}` },
  });
  failed ||= status !== 0;
}
process.exit(failed ? 1 : 0);
