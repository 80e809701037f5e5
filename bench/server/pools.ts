/**
 * Measures the speedup from thread pools. The same work runs alternately on one thread and on the pool, with all cores
 * available in both cases.
 *
 *   rewrite   BGREWRITEAOF with `workers 1`, which allows no helper, and with the default; idle, and with a client
 *   check     `skein check` of two RDB files of that data set
 *   migrate   `skein migrate --method scan` of large hashes, whose bytes differ between the servers
 *
 * The tools start no threads under `ulimit -v`, so the single-threaded runs set a limit that is too high to be reached.
 *
 *   npm run bench -- pools [--keys 3000000] [--hashes 2000] [--rounds 3]
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleServer } from '../../build/cached-build.ts';
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { SKEIN } from '../../test/support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { waitUntil } from '../../test/support/wait-until.ts';
import { infoNumber } from '../../test/support/worker-churn.ts';
import { loadKeys } from '../support/load-keys.ts';
import { Probe, percentile } from '../support/reply-times.ts';

const FIELDS = 1000;
const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '3000000' },
    hashes: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '3' },
  },
});
const [keys, hashes, rounds] = [values.keys, values.hashes, values.rounds].map(Number);
const command = { ...SKEIN, args: [await bundleServer()] };
const servers = new ServerGroup();

/** Prints a row for each figure that `once` returns. */
async function compare(once: (hasPool: boolean) => Promise<Record<string, number>>): Promise<void> {
  const [alone, pooled] = (await runInterleaved([false, true], rounds, once)).map(mediansOf);
  for (const [name, one] of Object.entries(alone))
    console.log(`| ${name} | ${one.toFixed(2)} | ${pooled[name].toFixed(2)} | ${(one / pooled[name]).toFixed(2)} |`);
}

async function secondsOf(work: () => unknown): Promise<number> {
  const begunMs = performance.now();
  await work();
  return (performance.now() - begunMs) / 1000;
}

function toolSeconds(hasPool: boolean, ...args: string[]): Promise<number> {
  const script = `${hasPool ? '' : `ulimit -v ${2 ** 32};`} exec "$@"`;
  return secondsOf(() => {
    const { status, output } = spawnSync('sh', ['-c', script, 'sh', command.program, ...command.args, ...args]);
    if (status !== 0) throw new Error(output.join(''));
  });
}

async function filledServer(skeinOptions: Options): Promise<ServerProcess> {
  const options = { appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 };
  const server = await servers.start({ command, options, skeinOptions });
  await loadKeys({ port: server.port, keys, valueBytes: 100 });
  return server;
}

async function rewrites(hasPool: boolean): Promise<Record<string, number>> {
  const server = await filledServer({ workers: 1, 'max-workers': availableParallelism() });
  const client = await server.connect();
  if (hasPool) await client.must('CONFIG', 'SET', 'workers', 0);
  const isOver = async () => (await infoNumber(client, 'aof_rewrite_in_progress')) === 0;
  const rewrite = () => client.must('BGREWRITEAOF').then(() => waitUntil('the rewrite', isOver, undefined, 20));
  // Do not measure the first rewrite, which also syncs and removes the large initial AOF.
  await rewrite();
  const idle = await secondsOf(rewrite);
  const key = () => `key:${String(Math.floor(Math.random() * keys)).padStart(12, '0')}`;
  const probe = new Probe(await server.connect(), (turn) => (turn % 2 === 0 ? ['GET', key()] : ['SET', key(), 'v']));
  const served = await secondsOf(rewrite);
  await probe.stop();
  await servers.removeAll();
  const p99 = percentile(probe.times, 0.99);
  return { 'rewrite, s': idle, 'rewrite with an active client, s': served, 'p99 of that client, ms': p99 };
}

async function checks(): Promise<void> {
  const server = await filledServer({});
  await (await server.connect()).must('SAVE');
  server.signal('SIGTERM');
  await server.exit();
  const copies = ['dump.rdb', 'copy.rdb'].map((name) => join(server.directory, name));
  copyFileSync(copies[0], copies[1]);
  await compare(async (hasPool) => ({
    'check of two RDB files, s': await toolSeconds(hasPool, 'check', ...copies),
  }));
}

async function migrations(): Promise<void> {
  const [source, target] = [await servers.start({ command }), await servers.start({ command })];
  const client = await source.connect();
  const fields = Array.from({ length: FIELDS }, (_, n) => [`field:${n}`, `value:${n}`]).flat();
  for (let n = 0; n < hashes; n++) await client.must('HSET', `hash:${n}`, ...fields);
  const [from, to] = [source, target].map(({ port }) => `redis://127.0.0.1:${port}`);
  const words = ['migrate', '--from', from, '--to', to, '--method', 'scan', '--replace', '--hand-over', '--no-pause'];
  await compare(async (hasPool) => ({ 'migrate, s': await toolSeconds(hasPool, ...words) }));
}

console.log(`${availableParallelism()} cores, ${keys} keys, ${hashes} hashes of ${FIELDS} fields, ${rounds} rounds\n`);
console.log('| median | one thread | pool | one thread / pool |\n|---|--:|--:|--:|');
try {
  await compare(rewrites);
  await checks();
  await migrations();
} finally {
  await servers.removeAll();
}
