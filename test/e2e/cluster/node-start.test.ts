/** Tests the startup of a node and its nodes.conf. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { settingsOf } from '../../../src/embedded/server-options.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Returns the log of a start that must fail. */
async function refusal(options: Options, place: { directory?: string } = {}): Promise<string> {
  const start = { command: SKEIN, options: { 'cluster-enabled': 'yes', workers: 1, ...options }, ...place };
  const server = servers.add(await ServerProcess.spawn(start));
  expect((await server.exit()).code).toBe(1);
  expect(server.log()).not.toContain('SKEIN BUG');
  return server.log();
}

test('startup fails with settings that conflict with cluster mode', async () => {
  expect(await refusal({ replicaof: ['127.0.0.1', 1] })).toContain('not allowed in cluster mode');
  expect(await refusal({ 'tls-cluster': 'yes' })).toContain('needs port, or tls-port');
  expect(() => settingsOf({ 'cluster-enabled': true } as object)).toThrow('cannot be a node of a cluster');
});

test('nodes.conf is locked by one node, survives kill -9, and is not overwritten if damaged', async () => {
  const [node] = await new TestCluster(servers).startNodes([SKEIN]);
  const { directory } = node.server;
  const path = `${directory}/nodes.conf`;
  expect(await refusal({}, { directory })).toContain('already used by a different node');
  expect(await refusal({ 'cluster-port': node.busPort })).toContain(`Failed listening on port ${node.busPort}`);

  await node.must('CLUSTER', 'SET-CONFIG-EPOCH', 7);
  await node.must('CLUSTER', 'ADDSLOTS', 5, 6, 9);
  await node.kill();
  await node.restart();
  expect(await node.view()).toMatchObject([{ id: node.id, epoch: 7, slots: ['5-6', '9'] }]);

  // A change that cannot be saved is not acknowledged.
  mkdirSync(`${directory}/temp-nodes.conf`);
  await expect(node.call('CLUSTER', 'ADDSLOTS', 10)).rejects.toThrow();
  expect((await node.server.exit()).code).toBe(1);
  expect(node.server.log()).toContain("can't update cluster config file");

  const damaged = readFileSync(path, 'latin1').slice(0, 60);
  writeFileSync(path, damaged);
  expect(await refusal({}, { directory })).toContain('nodes.conf cannot be used');
  expect(readFileSync(path, 'latin1')).toBe(damaged);
});

test('a standalone server becomes a node with the slots of its keys, if they are all in database 0', async () => {
  const options = { appendonly: 'yes', workers: 1 };
  const first = await servers.start({ command: SKEIN, options });
  await (await first.connect()).pipeline([
    ['MSET', 'a', 1, 'b', 2],
    ['SELECT', 3],
    ['SET', 'c', 3],
  ]);
  await first.kill();
  expect(await refusal(options, { directory: first.directory })).toContain('DB different than DB 0');

  const second = servers.add(await first.restart());
  await (await second.connect()).pipeline([['SELECT', 3], ['FLUSHDB']]);
  await second.kill();
  const node = await servers.start({
    command: SKEIN,
    directory: first.directory,
    options: { ...options, 'cluster-enabled': 'yes' },
  });
  expect(await (await node.connect()).must('CLUSTER', 'NODES')).toMatch(/ connected 3300 15495\n$/);
});
