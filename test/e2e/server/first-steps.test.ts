/**
 * Tests a new user's first steps with only Node.js installed: the README's server command with default settings, and
 * the built library. The client is ioredis.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { builtLibrary } from '../../support/built-library.ts';
import { SKEIN_PROGRAM } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { ask, CALM, raftInfo } from '../raft/raft-group.ts';

const KEYS = Array.from({ length: 1000 }, (_, i) => `key:${i}`);
const VALUES = KEYS.map((key) => `the value of ${key}`);
const AS_USER = { command: SKEIN_PROGRAM, startsOver: true, hasDefaults: true };

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const start = (options: Options = {}, port?: number) => servers.start({ ...AS_USER, options, port });

function connect({ port, password }: { port: number; password?: string }): Redis {
  const client = new Redis({ host: '127.0.0.1', port, password, retryStrategy: null });
  onTestFinished(() => client.disconnect());
  return client;
}

async function writeKeys(server: { port: number }): Promise<void> {
  const client = connect(server);
  expect(new Set(await Promise.all(KEYS.map((key, i) => client.set(key, VALUES[i]))))).toEqual(new Set(['OK']));
  await client.quit();
}

test('a client writes, the server is killed, and after a restart the keys are there', async () => {
  const server = await start();
  await writeKeys(server);
  await server.kill();
  const again = servers.add(await server.restart());
  expect(await connect(again).mget(KEYS)).toEqual(VALUES);
});

test('under npm start, the error for a port in use suggests a command with another port', async () => {
  const { port } = await start();
  const env = { npm_lifecycle_event: 'start', npm_package_name: 'skein-server' };
  const second = servers.add(await ServerProcess.spawn({ ...AS_USER, port, env }));
  expect((await second.exit()).code).toBe(1);
  expect(second.log()).toContain(`Choose another port: npm start -- --port ${port + 1}\n`);
});

test('a replica gets the keys of its master and follows its writes', async () => {
  const master = await start();
  await writeKeys(master);
  const replica = await start({ replicaof: ['127.0.0.1', master.port] });
  await waitUntil('the first sync', async () => String(await ask(replica, 'INFO')).includes('master_link_status:up'));
  const writer = connect(master);
  await writer.set('later', 'yes');
  expect(await writer.wait(1, TIMEOUT_MS)).toBe(1);
  expect(await connect(replica).mget(...KEYS, 'later')).toEqual([...VALUES, 'yes']);
});

test('a Raft group loses no acknowledged write when its leader is killed', async () => {
  const ports = [await freePort(), await freePort(), await freePort()];
  const peers = { 'raft-peers': ports.map((port) => `127.0.0.1:${port}`).join(',') };
  // Raise the election timeout: under the load of other tests, the default can trigger an election during the writes.
  const options = { ...peers, 'raft-election-timeout': CALM['raft-election-timeout'] };
  const members = await Promise.all(ports.map((port) => start(options, port)));
  const leaderOf = async (among: ServerProcess[]): Promise<ServerProcess> => {
    let at = -1;
    await waitUntil('a leader of three voters', async () => {
      const infos = await Promise.all(among.map(raftInfo));
      at = infos.findIndex((info) => info['raft_role'] === 'leader');
      return at !== -1 && infos.every((info) => info['raft_voters'] === '3');
    });
    return among[at];
  };
  await writeKeys(await leaderOf(members));
  const leader = await leaderOf(members);
  await leader.kill();
  const others = members.filter((member) => member !== leader);
  expect(await connect(await leaderOf(others)).set('later', 'yes')).toBe('OK');
  for (const member of others) expect(await connect(member).mget(...KEYS, 'later')).toEqual([...VALUES, 'yes']);
});

test('the library shares its keys with a client, and keeps them in its directory', async () => {
  const { createServer } = await builtLibrary();
  const dir = mkdtempSync(join(tmpdir(), 'skein-first-steps-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  {
    await using server = await createServer({ dir });
    await writeKeys(server);
    expect(server.db.mget(...KEYS)).toEqual(VALUES);
  }
  await using again = await createServer({ dir });
  expect(again.db.mget(...KEYS)).toEqual(VALUES);
});
