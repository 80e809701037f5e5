/**
 * The global setup of tests with servers. They start the bundle of the current sources (build/cached-build.ts), unless
 * they plant faults, which need the sources, or select another server (server-command.ts).
 */
import { bundleServer } from '../../build/cached-build.ts';
import { PLANTED_CODE_CACHE } from './planted-server.ts';
import { SKEIN_FROM_SOURCE } from './server-command.ts';
import { ServerProcess, type StartOptions } from './server-process.ts';
import { waitUntil } from './wait-until.ts';

/**
 * Vitest calls this before the first test, to fill the compile cache. Only a server that exits cleanly writes that
 * cache, and most test servers are killed, so on a fresh machine each of them would compile everything again.
 */
export async function setup(): Promise<void> {
  // Return if the bundle exists or is not needed. Vitest calls this function once for each project with servers.
  if (process.env['SERVER_UNDER_TEST'] !== undefined || process.env['SKEIN_BUNDLE'] !== undefined) return;
  const main = await bundleServer();
  process.env['SKEIN_BUNDLE'] = main;
  const starts: StartOptions[] = [
    { command: { ...SKEIN_FROM_SOURCE, args: [main] } },
    { command: SKEIN_FROM_SOURCE, env: { NODE_COMPILE_CACHE: PLANTED_CODE_CACHE } },
  ];
  await Promise.all(starts.map(useEveryThread));
}

/** Starts a server, makes it load the modules of its background and fsync threads as well, and stops it cleanly. */
async function useEveryThread(start: StartOptions): Promise<void> {
  const server = await ServerProcess.start({ ...start, options: { appendonly: 'yes', appendfsync: 'always' } });
  const client = await server.connect();
  await client.must('EVAL', "return redis.call('MSET', 'a', 1, 'b', 2, 'c', 3)", 0);
  await client.must('BGREWRITEAOF');
  await waitUntil('the rewrite', async () => String(await client.must('INFO')).includes('aof_rewrites:1'));
  await server.stop();
}
