/** Tests roles and replication ids across restarts. */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import type { Options, ServerProcess } from '../../support/server-process.ts';
import { waitForClock } from '../../support/wait-until.ts';
import { FakeReplica } from './fake-replica.ts';
import { HISTORY, infoBecomes, infoField, snapshotOf } from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const group = new ScriptedReplicas();
const JOURNAL = { appendonly: 'yes', appenddirname: 'journal' };
const PERSISTENCE: [string, Options][] = [
  ['a snapshot', { save: [3600, 1] }],
  ['a journal', JOURNAL],
];

async function restarted(server: ServerProcess): Promise<ServerProcess> {
  server.signal('SIGTERM');
  await server.exit();
  return group.servers.add(await server.restart());
}

test.each(PERSISTENCE)(
  'a replica with %s resyncs partially after a restart, and keeps its selected database and expired keys',
  async (_, options) => {
    const { link, replica } = await group.start(options);
    await link.apply(['SELECT', 3], ['SET', 'a', 1, 'PXAT', 1000]);
    const client = await (await restarted(replica)).connect();
    const next = await group.master.next();
    expect(next.request).toEqual([HISTORY, String(link.offset + 1)]);
    next.resume();
    await next.apply(['PERSIST', 'a']);
    await client.must('SELECT', 3);
    expect(await client.call('GET', 'a')).toBe('1');
  },
);

test.each(PERSISTENCE)(
  'replicas resync partially after a restart of a master with %s, and delete its expired keys',
  async (_, options) => {
    const debug = { 'enable-debug-command': 'yes', 'repl-ping-replica-period': 3600 };
    const master = await group.servers.start({ command: SKEIN, options: { ...options, ...debug } });
    const replica = await group.servers.start({ command: SKEIN, options: { replicaof: ['127.0.0.1', master.port] } });
    const [before, reader] = [await master.connect(), await replica.connect()];
    await infoBecomes(reader, 'master_link_status', 'up');
    await before.pipeline([
      ['DEBUG', 'SET-ACTIVE-EXPIRE', 0],
      ['SET', 'brief', 1, 'PX', 50],
      ['INCR', 'n'],
      ['WAIT', 1, 0],
    ]);
    await waitForClock(Date.now() + 50);
    const id = await infoField(before, 'master_replid');
    const after = await (await restarted(master)).connect();
    await after.pipeline([
      ['GET', 'brief'],
      ['INCR', 'n'],
      ['WAIT', 1, 0],
    ]);
    expect(await reader.pipeline([['GET', 'n'], ['DBSIZE']])).toEqual(['2', 1]);
    expect([await infoField(after, 'master_replid2'), await infoField(after, 'sync_full')]).toEqual([id, '0']);
  },
);

test('a saved offset is ignored if the journal has changed since', async () => {
  const { replica } = await group.start(JOURNAL);
  const path = `${replica.directory}/journal/skein.replication`;
  replica.signal('SIGTERM');
  await replica.exit();
  const saved = readFileSync(path);
  const second = group.servers.add(await replica.restart());
  const link = await group.master.next();
  link.resume();
  await link.apply(['INCR', 'n']);
  await second.kill();
  writeFileSync(path, saved);
  group.servers.add(await second.restart());
  expect((await group.master.next()).request).toEqual(['?', '-1']);
});

test('no offset is saved for a journal that leaves keys out', async () => {
  const { replica, client } = await group.start(JOURNAL);
  await client.must('CONFIG', 'SET', 'durability-rule', 'cache:* none');
  await restarted(replica);
  expect((await group.master.next()).request).toEqual(['?', '-1']);
});

test('a promotion and CONFIG REWRITE in one EXEC survive kill -9', async () => {
  const config = `replicaof ${group.master.address.join(' ')}\n`;
  const server = await group.servers.start({ command: SKEIN, config, options: JOURNAL });
  await (await group.master.next()).fullSync(snapshotOf({ a: '1' }));
  await (await server.connect()).pipeline([
    ['MULTI'],
    ['SLAVEOF', 'NO', 'ONE'],
    ['CONFIG', 'REWRITE'],
    ['EXEC'],
    ['INCR', 'a'],
  ]);
  await server.kill();
  const again = await server.restart({ config: readFileSync(`${server.directory}/server.conf`, 'utf8') });
  expect(await (await group.servers.add(again).connect()).call('INCR', 'a')).toBe(3);
});

test('blocked and paused writes fail when their server becomes a replica', async () => {
  const server = await group.servers.start({ command: SKEIN, options: { workers: 2 } });
  const [blocked, paused, admin] = await Promise.all([1, 2, 3].map(() => server.connect()));
  const popped = blocked.callRaw(['BLPOP', 'queue', 0]);
  await infoBecomes(admin, 'blocked_clients', 1);
  await admin.must('CLIENT', 'PAUSE', 1_000_000, 'WRITE');
  const written = paused.callRaw(['SET', 'a', 1]);
  await infoBecomes(admin, 'blocked_clients', 2);
  await admin.must('REPLICAOF', ...group.master.address);
  expect(String(await popped)).toMatch(/^-UNBLOCKED/);
  await admin.must('CLIENT', 'UNPAUSE');
  expect(String(await written)).toMatch(/^-READONLY/);
});

test.each(['WAIT 1 0', 'WAITAOF 0 1 0'])('%s on a demoted master does not confirm a lost write', async (line) => {
  const server = await group.servers.start({ command: SKEIN, options: { workers: 2 } });
  const [writer, admin] = [await server.connect(), await server.connect()];
  await writer.must('SET', 'lost', 1);
  const waited = writer.callRaw(line.split(' '));
  await infoBecomes(admin, 'blocked_clients', 1);
  await admin.must('REPLICAOF', ...group.master.address);
  await (await group.master.next()).fullSync(snapshotOf({}));
  const replica = new FakeReplica(server.port);
  const { offset } = await replica.takeSnapshot();
  replica.send('REPLCONF', 'ACK', offset, 'FACK', offset);
  expect(String(await waited)).toMatch(/^-UNBLOCKED/);
});
