/** The package as users get it. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { PROJECT_DIRECTORY } from './server-command.ts';

export interface PackageJson {
  version: string;
  bin: { skein: string };
  dependencies: Record<string, string>;
  scripts: Record<string, string>;
}

/** Generated files and the code of tests are not copied, because the package needs neither. */
const LEFT_OUT = /^(node_modules|dist|data|appendonlydir|\.[^.].*|(test|bench)\/.*\.ts)$/;

/** Runs a program to its end, and throws if it fails. */
export function run(program: string, args: readonly string[], cwd: string): void {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${error?.message ?? stdout + stderr}`);
}

/** Copies the sources to `home`/project, runs `npm pack` there, and unpacks the result into `home`/node_modules with only its declared dependencies. */
export function installPackage(home: string): void {
  const modules = join(home, 'node_modules');
  const installed = join(modules, 'skein-server');
  const project = join(home, 'project');
  const isWanted = (path: string) => !LEFT_OUT.test(relative(PROJECT_DIRECTORY, path));
  cpSync(PROJECT_DIRECTORY, project, { recursive: true, filter: isWanted });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(project, 'node_modules'));
  run('npm', ['pack', '--silent', '--offline', '--pack-destination', home], project);
  mkdirSync(installed, { recursive: true });
  const { version, bin, dependencies } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')) as PackageJson;
  run('tar', ['-xzf', join(home, `skein-server-${version}.tgz`), '--strip-components=1', '-C', installed], home);
  for (const name of Object.keys(dependencies))
    symlinkSync(join(PROJECT_DIRECTORY, 'node_modules', name), join(modules, name));
  mkdirSync(join(modules, '.bin'));
  symlinkSync(join(installed, bin.skein), join(modules, '.bin/skein'));
}
