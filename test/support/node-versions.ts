/**
 * Runs tests with servers on the Node.js versions that package.json supports: the oldest one, and the newest of each LTS line. The server
 * is the built package, because the oldest versions cannot run TypeScript. The tests themselves run on the current version, which is
 * skipped as a server version because `npm test` covers it.
 *
 * `node test/support/node-versions.ts [--short | FILE…]`. With `--short`, only the oldest version gets all files, and it stands for its line.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleServer } from './server-bundle.ts';

const PROJECT = join(import.meta.dirname, '../..');
const INSTALLED = join(PROJECT, 'node_modules/.cache/node-versions');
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

/** Published versions that `engines` allows, ascending. */
function promisedVersions(): string[] {
  const { engines } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as { engines: { node: string } };
  const answer = execFileSync('npm', ['view', `node@${engines.node}`, 'version', '--json'], { encoding: 'utf8' });
  const versions = [JSON.parse(answer) as string | string[]].flat();
  return versions.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

function testedVersions(versions: readonly string[]): string[] {
  const newest = new Map(versions.map((version) => [Number.parseInt(version, 10), version]));
  const skipped = isShort ? Number.parseInt(versions[0], 10) : 0;
  const supported = [...newest].filter(([line]) => line % 2 === 0 && line !== skipped);
  return [...new Set([versions[0], ...supported.map(([, version]) => version)])];
}

/** Installs this version of Node.js if necessary, and returns the path of its executable. */
function install(version: string): string {
  const directory = join(INSTALLED, version);
  const program = join(directory, 'node_modules/.bin/node');
  if (existsSync(program)) return program;
  mkdirSync(directory, { recursive: true });
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--prefix', directory, `node@${version}`], {
    stdio: 'inherit',
  });
  return program;
}

const isShort = process.argv[2] === '--short';
const allFiles = process.argv.length > 2 && !isShort ? process.argv.slice(2) : FILES;
const server = await bundleServer();
let failed = false;
for (const [i, version] of testedVersions(promisedVersions()).entries()) {
  const files = isShort && i > 0 ? SHORT_FILES : allFiles;
  if (version === process.versions.node) continue;
  console.log(`== Node.js ${version}`);
  const vitest = join(PROJECT, 'node_modules/vitest/vitest.mjs');
  const { status } = spawnSync(process.execPath, [vitest, 'run', ...files], {
    cwd: PROJECT,
    stdio: 'inherit',
    env: { ...process.env, SERVER_UNDER_TEST: `${install(version)} ${server}` },
  });
  failed ||= status !== 0;
}
process.exit(failed ? 1 : 0);
