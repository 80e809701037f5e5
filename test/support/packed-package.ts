/** Packs and installs the npm package as users receive it. */
import { spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { cachedBuild, SOURCES } from '../../build/cached-build.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

export interface PackageJson {
  bin: { skein: string };
  dependencies: Record<string, string>;
  scripts: Record<string, string>;
}

/** Generated files and test code are not copied, because the package needs neither. */
const LEFT_OUT = /^((.*\/)?node_modules|dist|data|appendonlydir|(docs\/)?\.[^.].*|(test|bench)\/.*\.ts)$/;
const PACKED = [
  ...SOURCES,
  '{*.md,LICENSE,skein.conf,bin/*,deploy/**,bench/results/*}',
  'docs/{guide,reference}/*.md',
  'docs/examples/*/*.*',
];

/** Runs a program to completion, and throws if it fails. */
export function run(program: string, args: readonly string[], cwd: string): void {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${error?.message ?? stdout + stderr}`);
}

/** Creates the equivalent of a fresh clone after `npm install` in the directory `to`. */
export function copyProject(to: string): void {
  const isWanted = (path: string) => !LEFT_OUT.test(relative(PROJECT_DIRECTORY, path));
  cpSync(PROJECT_DIRECTORY, to, { recursive: true, filter: isWanted });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(to, 'node_modules'));
}

/** Returns the path of the tarball that `npm pack` creates from a copy of the project. The tarball is cached. */
export async function tarball(): Promise<string> {
  const directory = await cachedBuild('package', PACKED, (making) => {
    const project = mkdtempSync(join(tmpdir(), 'skein-pack-'));
    try {
      copyProject(project);
      run('npm', ['pack', '--silent', '--offline', '--pack-destination', making], project);
    } finally {
      rmSync(project, { recursive: true });
    }
  });
  return join(directory, globSync('*.tgz', { cwd: directory })[0]);
}

/** Unpacks the package into `home`/node_modules, with only its declared dependencies. */
export async function installPackage(home: string): Promise<void> {
  const modules = join(home, 'node_modules');
  const installed = join(modules, 'skein-server');
  mkdirSync(installed, { recursive: true });
  run('tar', ['-xzf', await tarball(), '--strip-components=1', '-C', installed], home);
  const { bin, dependencies } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as PackageJson;
  for (const name of Object.keys(dependencies)) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(PROJECT_DIRECTORY, 'node_modules', name), join(modules, name));
  }
  mkdirSync(join(modules, '.bin'));
  symlinkSync(join(installed, bin.skein), join(modules, '.bin/skein'));
}

/** Vitest global setup. Packs the package before the first test, so that concurrent test files do not each pack it. */
export async function setup(): Promise<void> {
  await tarball();
}
