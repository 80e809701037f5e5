/**
 * Checks that memory freed by one shard or journal is reused by the others, is returned to the operating system if
 * Node.js has `node:ffi`, and fits into a small address space.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';

const MIB = 2 ** 20;
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function start(appendonly: string) {
  const options = { appendonly, 'auto-aof-rewrite-percentage': 0 };
  const server = await servers.start({ command: serverUnderTest(), options, skeinOptions: { workers: 2, shards: 8 } });
  return { server, client: await server.connect() };
}

/**
 * Creates 4 MiB strings in the shard of `tag`, and returns their keys. SETRANGE keeps the journal records short and
 * needs no large input buffer.
 */
async function fill(client: RespClient, tag: string, mebibytes: number): Promise<string[]> {
  const keys = Array.from({ length: mebibytes / 4 }, (_, n) => `{${tag}}${n}`);
  for (const key of keys) await client.must('SETRANGE', key, 4 * MIB - 100, 'x');
  return keys;
}

test('pages freed by one shard are reused by others, and the journal releases its blocks', async () => {
  const { client } = await start('yes');
  let peakBytes = 0;
  for (const tag of 'abcdefghijkl') {
    const keys = await fill(client, tag, 32);
    peakBytes = Math.max(peakBytes, await infoNumber(client, 'allocator_resident'));
    await client.must('DEL', ...keys);
  }
  // Up to 32 MiB are prefaulted while the data grows.
  expect(peakBytes).toBeLessThan(80 * MIB);
  await client.must('SET', 'long record', Buffer.alloc(40 * MIB));
  await waitUntil(
    'the journal is short again',
    async () => (await infoNumber(client, 'mem_logs_and_snapshots')) < 8 * MIB,
  );
});

test('empty shards of an idle server return the pages that they keep for reuse, and still accept writes', async () => {
  // The INFO commands of this test would prevent idle mode.
  const alwaysIdle: Plant = {
    file: 'src/server/worker/worker-maintenance.ts',
    text: 'process[PROCESS.idle] !== 0',
    replacement: 'true',
  };
  const skeinOptions = { workers: 2, shards: 8 };
  const server = await servers.start({ ...planted([alwaysIdle]), options: { appendonly: 'yes' }, skeinOptions });
  const client = await server.connect();
  const setAll = (count: number) => client.pipeline(Array.from({ length: count }, (_, n) => ['SET', `k${n}`, n]));
  await setAll(200);
  expect(await infoNumber(client, 'mem_logs_and_snapshots')).toBeGreaterThan(MIB);
  await client.must('FLUSHALL');
  await waitUntil('the pages are free', async () => (await infoNumber(client, 'mem_logs_and_snapshots')) === 0);
  await setAll(100);
  await server.kill();
  const again = servers.add(await server.restart());
  expect(await (await again.connect()).must('DBSIZE')).toBe(100);
});

test('overwriting a huge value repeatedly uses memory for about two copies, and replays correctly', async () => {
  const { server, client } = await start('yes');
  for (const fill of 'bcde') {
    await client.must('SET', 'huge', Buffer.alloc(32 * MIB, fill));
    expect(await infoNumber(client, 'allocator_resident')).toBeLessThan(80 * MIB);
  }
  await client.must('APPEND', 'huge', 'end');
  await server.kill();
  const { program, args } = serverUnderTest();
  const checked = spawnSync(program, [...args, 'check', '--replay', server.directory], { encoding: 'utf8' });
  expect(checked.stdout).toContain('all records can be applied');
  const options = { appendonly: 'yes' };
  const again = await servers.start({ command: serverUnderTest(), options, directory: server.directory });
  expect(String(await (await again.connect()).must('GETRANGE', 'huge', -4, -1))).toBe('eend');
});

test('free pages are returned to the OS if INFO reports mem_returns_pages, and other data stays intact', async () => {
  const { client } = await start('no');
  const [doomed, kept] = [[], []] as string[][];
  for (const tag of 'abcdefgh') {
    doomed.push(...(await fill(client, tag, 16)));
    kept.push(`kept ${tag}`);
    await client.must('SET', `kept ${tag}`, tag.repeat(20_000));
  }
  const fullBytes = await infoNumber(client, 'used_memory_rss');
  const freedBytes = async () => fullBytes - (await infoNumber(client, 'used_memory_rss'));
  await client.must('DEL', ...doomed.splice(16));
  await client.must('MEMORY', 'PURGE');
  const hasFfi = !serverUnderTest().args.includes('--no-experimental-ffi');
  expect(await infoNumber(client, 'mem_returns_pages')).toBe(+hasFfi);
  if (!hasFfi) return expect(await infoNumber(client, 'allocator_rss_bytes')).toBeGreaterThan(60 * MIB);
  expect(await infoNumber(client, 'allocator_rss_bytes')).toBeLessThan(40 * MIB);
  await client.must('DEL', ...doomed);
  await waitUntil('the other pages are returned in the background', async () => (await freedBytes()) > 100 * MIB);
  for (const key of kept) expect(String(await client.must('GET', key))).toBe(key.at(-1)!.repeat(20_000));
});

test('under ulimit -v the server starts, grows after maxmemory is raised, and rewrites its AOF', async () => {
  const { program, args, kind } = serverUnderTest();
  const command = { kind, program: 'sh', args: ['-c', `ulimit -v ${8 * 2 ** 20}; exec "$@"`, 'sh', program, ...args] };
  const options = { maxmemory: '10mb', appendonly: 'yes' };
  const server = await servers.start({ command, options, skeinOptions: { workers: 2, shards: 4 } });
  expect(readFileSync(`/proc/${server.pid}/limits`, 'latin1')).toMatch(/Max address space +8589934592/);
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'maxmemory', '1gb');
  const keys = await fill(client, 'a', 32);
  await client.must('BGREWRITEAOF');
  await waitUntil('the rewrite', async () => (await infoNumber(client, 'aof_rewrites')) === 1);
  expect(await client.must('EXISTS', ...keys)).toBe(keys.length);
});
