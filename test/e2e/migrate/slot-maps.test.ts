/**
 * Checks that a data set keeps its slot-to-shard map with and without cluster mode. The fixture directory format-2 was
 * written by a cluster node; never regenerate it.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const KEYS = [...'abcdefgh'];
const ALONE = { appendonly: 'yes', appenddirname: 'data', workers: 1, shards: 2, 'enable-debug-command': 'yes' };
const NODE = { ...ALONE, 'cluster-enabled': 'yes', 'cluster-require-full-coverage': 'no' };
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const formatOf = ({ directory }: ServerProcess) =>
  readFileSync(join(directory, 'data/skein.manifest'), 'latin1').split('\n')[0];

/** Makes the server write a new data set, reloads it, and checks the keys. */
async function renewAndCheck(client: RespClient): Promise<void> {
  for (const value of ['no', 'yes']) await client.must('CONFIG', 'SET', 'appendonly', value);
  await waitUntil('the reload', async () => (await client.call('DEBUG', 'LOADAOF')) === 'OK');
  await waitUntil('the server serves', async () => (await client.call('EXISTS', KEYS[0])) === 1);
  expect(await client.pipeline(KEYS.map((key) => ['GET', key]))).toEqual(KEYS);
  await client.must('DEBUG', 'CHECK');
}

test('a striped data set opens without cluster mode, but not with cluster-ports', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-striped-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  cpSync(join(import.meta.dirname, 'format-2'), join(directory, 'data'), { recursive: true });
  const server = await servers.start({ command: SKEIN, options: ALONE, directory });
  await renewAndCheck(await server.connect());
  expect(formatOf(server)).toBe('skein-data 2');
  await server.stop();
  await expect(server.restart({ options: { ...ALONE, 'cluster-ports': 'yes' } })).rejects.toThrow(
    'created in cluster mode',
  );
});

test('a new cluster node creates a striped data set', async () => {
  expect(formatOf(await servers.start({ command: SKEIN, options: NODE }))).toBe('skein-data 2');
});

test('a cluster node opens a data set with slot ranges, and claims the slots of its keys', async () => {
  const alone = await servers.start({ command: SKEIN, options: ALONE });
  await (await alone.connect()).must('MSET', ...KEYS.flatMap((key) => [key, key]));
  await alone.kill();
  const node = servers.add(await alone.restart({ options: NODE }));
  await renewAndCheck(await node.connect());
  expect(formatOf(node)).toBe('skein-data 1');
});
