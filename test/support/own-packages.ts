/**
 * Frameworks, bundlers, competing data stores and the documentation site would double the size of `npm install`. The
 * directories that need them therefore have their own package.json and lockfile, and their packages are installed on
 * first use.
 *
 * `node test/support/own-packages.ts [DIRECTORY…]` installs the packages of the given directories, or of all of them.
 */
import { execSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { PROJECT_DIRECTORY } from './server-command.ts';

export const FRAMEWORKS = 'test/e2e/frameworks';
export const TOOLCHAINS = 'test/e2e/toolchains';
export const WITH_OWN_PACKAGES = [FRAMEWORKS, TOOLCHAINS, 'test/e2e/raft/real-clients', 'test/knip', 'bench', 'docs'];

/**
 * Runs `npm ci` in a project directory, unless the packages of its lockfile are already installed. Throws if npm fails.
 */
function install(directory: string): void {
  const cwd = join(PROJECT_DIRECTORY, directory);
  const lock = readFileSync(join(cwd, 'package-lock.json'), 'utf8');
  // This copy of the lockfile is written last, so that an interrupted installation is repeated.
  const installed = join(cwd, 'node_modules/.installed-lock.json');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return;
  console.log(`Installing the packages of ${directory} …`);
  execSync('npm ci --include=dev --no-audit --no-fund', { cwd, stdio: 'inherit' });
  writeFileSync(installed, lock);
}

/**
 * Vitest global setup, called for each project that has tests to run. The toolchains project also needs the frameworks,
 * because it runs the guides' examples, which use them.
 */
export function setup({ name }: TestProject): void {
  install(FRAMEWORKS);
  if (name === 'toolchains') install(TOOLCHAINS);
}

if (import.meta.main)
  for (const one of process.argv.length > 2 ? process.argv.slice(2) : WITH_OWN_PACKAGES) install(one);
