/**
 * Frameworks, bundlers, rival stores and the site would double `npm install`. So the directories that need them have a
 * package.json and a lock file of their own, and whatever runs there installs them first.
 *
 * `node test/support/own-packages.ts [DIRECTORY…]` installs the packages of these directories, or of all.
 */
import { execSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { PROJECT_DIRECTORY } from './server-command.ts';

export const FRAMEWORKS = 'test/e2e/frameworks';
export const TOOLCHAINS = 'test/e2e/toolchains';
export const WITH_OWN_PACKAGES = [FRAMEWORKS, TOOLCHAINS, 'test/knip', 'bench', 'docs'];

/**
 * Installs what the lock file of a directory of the project names, unless that is there already. Throws if npm fails.
 */
function install(directory: string): void {
  const cwd = join(PROJECT_DIRECTORY, directory);
  const lock = readFileSync(join(cwd, 'package-lock.json'), 'utf8');
  // This copy is written last, so an installation that was interrupted is repeated.
  const installed = join(cwd, 'node_modules/.installed-lock.json');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return;
  console.log(`Installing the packages of ${directory} …`);
  execSync('npm ci --include=dev --no-audit --no-fund', { cwd, stdio: 'inherit' });
  writeFileSync(installed, lock);
}

/**
 * Vitest calls this for a project of which some test is to run. The guides' examples, which run with the toolchains,
 * use frameworks.
 */
export function setup({ name }: TestProject): void {
  install(FRAMEWORKS);
  if (name === 'toolchains') install(TOOLCHAINS);
}

if (import.meta.main)
  for (const one of process.argv.length > 2 ? process.argv.slice(2) : WITH_OWN_PACKAGES) install(one);
