/** Other versions of Node.js, for tests and benchmarks. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT_DIRECTORY } from './server-command.ts';

const INSTALLED = join(PROJECT_DIRECTORY, 'node_modules/.cache/node-versions');

/**
 * The oldest release that `engines` allows of each line with long-term support, and a recent release of the older
 * lines. 26.9.0 is the first with `node:ffi`, and so with io_uring and direct calls of OpenSSL. The versions are
 * pinned, so that a new Node.js release cannot break CI.
 */
export const OTHER_VERSIONS = ['22.12.0', '22.24.0', '24.0.0', '24.24.0', '26.0.0', '26.9.0'];

/**
 * Returns the newest version with this major number among `OTHER_VERSIONS` and the running version. Throws if there is
 * none.
 */
export function newestOfLine(major: number): string {
  const version = [...OTHER_VERSIONS, process.versions.node].findLast((one) => Number.parseInt(one, 10) === major);
  if (version === undefined) throw new Error(`OTHER_VERSIONS has no Node.js ${major}`);
  return version;
}

/** Installs this version of Node.js if necessary, and returns the path of its executable. */
export function installNode(version: string): string {
  const directory = join(INSTALLED, version);
  const program = join(directory, 'node_modules/.bin/node');
  if (existsSync(program)) return program;
  mkdirSync(directory, { recursive: true });
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--prefix', directory, `node@${version}`], {
    stdio: 'inherit',
  });
  return program;
}
