/** Other versions of Node.js, for tests and benchmarks. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT_DIRECTORY } from './server-command.ts';

const INSTALLED = join(PROJECT_DIRECTORY, 'node_modules/.cache/node-versions');

/** Published versions that `engines` allows, ascending. */
export function promisedVersions(): string[] {
  const { engines } = JSON.parse(readFileSync(join(PROJECT_DIRECTORY, 'package.json'), 'utf8')) as {
    engines: { node: string };
  };
  const answer = execFileSync('npm', ['view', `node@${engines.node}`, 'version', '--json'], { encoding: 'utf8' });
  const versions = [JSON.parse(answer) as string | string[]].flat();
  return versions.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

/** Returns the newest published version with this major number. Throws if `engines` allows none. */
export function newestOfLine(major: number): string {
  const version = promisedVersions().findLast((one) => Number.parseInt(one, 10) === major);
  if (version === undefined) throw new Error(`Skein does not run on Node.js ${major}`);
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
