/**
 * Selects the programs that the process tests start: the server under test, and Redis as the oracle.
 *
 * `SERVER_UNDER_TEST='redis-server'` runs every test against Redis itself, where the tests must pass too.
 * `SERVER_UNDER_TEST='node src/main.ts'` starts every server from its sources, as tests with planted faults always do.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface ServerCommand {
  /** A `skein` server accepts Skein's own options. A `stock` server (Redis or Valkey) does not. */
  readonly kind: 'skein' | 'stock';
  readonly program: string;
  readonly args: readonly string[];
}

export const PROJECT_DIRECTORY = fileURLToPath(new URL('../../', import.meta.url));

export const STOCK: ServerCommand = { kind: 'stock', program: 'redis-server', args: [] };

export type ReferenceName = 'redis-7.2' | 'redis-8.8' | 'valkey-9.1';

/** The directory in which the test scripts install reference servers and other tools. */
export const REFERENCES =
  process.env['SKEIN_REFERENCES'] ||
  join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'skein-references');

/** Returns the path of a program that test/compat/install-references.sh installs, or null if it is missing. */
export function referenceProgram(
  name: ReferenceName | 'redis-py-7' | 'celery-5.6' | 'deploy-tools',
  program: string,
): string | null {
  const path = join(REFERENCES, name, 'bin', program);
  return existsSync(path) ? path : null;
}

/**
 * Returns a newer server that test/compat/install-references.sh installs, or null if it is missing. Its tests are then
 * skipped.
 */
export function referenceServer(name: ReferenceName): ServerCommand | null {
  const program = referenceProgram(name, 'redis-server');
  return program === null ? null : { kind: 'stock', program, args: [] };
}

/** Starts Skein from its sources, without a build. */
export const SKEIN_FROM_SOURCE: ServerCommand = {
  kind: 'skein',
  program: process.execPath,
  args: [`${PROJECT_DIRECTORY}src/main.ts`],
};
/** Starts Skein as `npm start` does. */
export const SKEIN_PROGRAM: ServerCommand = { ...SKEIN_FROM_SOURCE, args: [`${PROJECT_DIRECTORY}bin/skein.js`] };
const bundle = process.env['SKEIN_BUNDLE'];
/** Starts Skein from the bundle that was built for this run (server-bundle.ts). */
export const SKEIN: ServerCommand = bundle ? { ...SKEIN_FROM_SOURCE, args: [bundle] } : SKEIN_FROM_SOURCE;

/** The server under test: Skein, unless the environment names another one. */
export function serverUnderTest(): ServerCommand {
  const named = process.env['SERVER_UNDER_TEST']?.trim();
  if (!named) return SKEIN;
  const [program, ...args] = named.split(/\s+/);
  return { kind: program.endsWith('redis-server') ? 'stock' : 'skein', program, args };
}

/** Returns true if the program exists at this path, or can be started by this name through PATH. */
export function isInstalled(program: string): boolean {
  return program.includes('/') ? existsSync(program) : spawnSync(program, ['--version']).error === undefined;
}
