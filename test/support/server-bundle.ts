/**
 * Bundles the server as the package does (build.ts), because the tests start hundreds of servers. The bundle is built once per run from the
 * current sources. All tests use it unless they plant faults, which need the sources, or select another server (server-command.ts).
 *
 * `node test/support/server-bundle.ts` makes it and prints the path of its entry.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, renameSync, rmSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type BuiltFile, bundle, writeBundle } from '../../build.ts';
import { PLANTED_CODE_CACHE } from './planted-server.ts';
import { SKEIN_FROM_SOURCE } from './server-command.ts';
import { ServerProcess, type StartOptions } from './server-process.ts';
import { waitUntil } from './wait-until.ts';

const PROJECT = fileURLToPath(new URL('../../', import.meta.url));
/** Bundles live under node_modules, so that imports resolve. Each content hash has its own directory, because concurrent runs may differ. */
const HOME = join(PROJECT, 'node_modules/.cache/skein-bundles');
const KEPT_MS = 24 * 3600 * 1000;

/** Builds the bundle and returns the path of its entry point. */
export async function bundleServer(): Promise<string> {
  const files = [...(await bundle()), { name: 'package.json', text: '{ "type": "module" }\n' }];
  const directory = join(HOME, createHash('sha256').update(JSON.stringify(files)).digest('hex').slice(0, 16));
  if (!existsSync(directory)) place(directory, files);
  dropOld(directory);
  return join(directory, 'src/main.js');
}

/** Creates the directory atomically. Another process may have created it first. */
function place(directory: string, files: readonly BuiltFile[]): void {
  const making = `${directory}.${process.pid}`;
  writeBundle(making, files);
  try {
    renameSync(making, directory);
  } catch (error) {
    rmSync(making, { recursive: true });
    if (!existsSync(directory)) throw error;
  }
}

function dropOld(used: string): void {
  const now = Date.now();
  utimesSync(used, now / 1000, now / 1000);
  for (const name of readdirSync(HOME)) {
    const directory = join(HOME, name);
    if (now - statSync(directory).mtimeMs > KEPT_MS) rmSync(directory, { recursive: true, force: true });
  }
}

/**
 * Vitest calls this before the first test, to fill the compile cache. Only a server that exits cleanly writes that cache, and most test
 * servers are killed, so on a fresh machine each of them would compile everything again.
 */
export async function setup(): Promise<void> {
  if (process.env['SERVER_UNDER_TEST'] !== undefined) return;
  const main = await bundleServer();
  process.env['SKEIN_BUNDLE'] = main;
  const starts: StartOptions[] = [
    { command: { ...SKEIN_FROM_SOURCE, args: [main] } },
    { command: SKEIN_FROM_SOURCE, env: { NODE_COMPILE_CACHE: PLANTED_CODE_CACHE } },
  ];
  await Promise.all(starts.map(useEveryThread));
}

/** Makes a server load the modules of its background and sync threads, too, and stops it cleanly. */
async function useEveryThread(start: StartOptions): Promise<void> {
  const server = await ServerProcess.start({ ...start, options: { appendonly: 'yes', appendfsync: 'always' } });
  const client = await server.connect();
  await client.must('EVAL', "return redis.call('MSET', 'a', 1, 'b', 2, 'c', 3)", 0);
  await client.must('BGREWRITEAOF');
  await waitUntil('the rewrite', async () => String(await client.must('INFO')).includes('aof_rewrites:1'));
  await server.stop();
}

if (import.meta.main) process.stdout.write(`${await bundleServer()}\n`);
