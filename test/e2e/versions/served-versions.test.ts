/**
 * Tests CLIENT ONCE, versions, snapshots and histories in real servers: races, crashes, replicas, users and memory
 * limits. Each planted fault must make a check fail.
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitForClock } from '../../support/wait-until.ts';
import { eventually, haveSameDigest, untilShown } from '../replication/info-waits.ts';
import { countOnce, doubledRequests, line, snapshotBank, versionCounter, withClients } from './version-races.ts';
import { failure } from './version-rig.ts';

const CRASHES = Number(process.env['ONCE_CRASHES'] ?? 3);
const JOURNAL = { appendonly: 'yes' };

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function start(options: Options = {}, plants: readonly Plant[] = []): Promise<ServerProcess> {
  const usual = { workers: 2, shards: 4, 'connection-routing': 'even', 'enable-debug-command': 'yes' };
  return servers.start({ ...planted(plants), skeinOptions: { ...usual, ...options } });
}

/**
 * Repeatedly kills the server under load. After each restart, every session retries its last request. Returns the first
 * violation, or null.
 */
async function crashedRequests(first: ServerProcess): Promise<string | null> {
  const numbers = new Array<number>(8).fill(1);
  let server = first;
  for (let crash = 0; crash <= CRASHES; crash++) {
    if (crash > 0) server = servers.add(await server.restart());
    const clients = await Promise.all(numbers.map(() => server.connect()));
    let violation: string | null = null;
    let answers = 0;
    const count = async (n: number): Promise<void> => {
      for (; violation === null; numbers[n]++) {
        const reply = await countOnce(clients[n], `s${n}`, numbers[n]);
        if (reply !== numbers[n]) violation = `request ${numbers[n]} got ${JSON.stringify(reply)}`;
        // Return without advancing the request number, so that this client retries as if the reply had been lost.
        if (++answers === 200 + crash) return server.signal('SIGKILL');
      }
    };
    await Promise.all(numbers.map((_, n) => count(n).catch((error) => expect(error).toBeInstanceOf(ConnectionLost))));
    if (violation !== null) return violation;
    await server.exit();
  }
  return null;
}

test('racing clients see no violation during BGSAVE and BGREWRITEAOF', async () => {
  const server = await start(JOURNAL);
  const admin = await server.connect();
  await line(admin, 'DEBUG POPULATE 300; CONFIG SET rdb-key-save-delay 1000');
  for (const save of ['BGSAVE', 'BGREWRITEAOF']) {
    await admin.must(save);
    const races = [snapshotBank, versionCounter, doubledRequests].map((race) => race([server], save, 40));
    expect(await Promise.all(races)).toEqual([null, null, null]);
    await untilShown(admin, /rdb_bgsave_in_progress:0[\s\S]*aof_rewrite_in_progress:0/);
  }
  const digest = await line(admin, 'DEBUG DIGEST');
  expect(await line(admin, 'DEBUG LOADAOF; DEBUG DIGEST')).toBe(digest);
});

test('100 snapshot transactions on one key lose no increment, and leak no snapshot memory', async () => {
  const server = await start();
  await withClients([server], 100, async (client) => {
    for (let reply: unknown = null; reply === null;)
      reply = await line(
        client,
        `MULTI; SET hot ${Number(await line(client, 'CLIENT SNAPSHOT ON; GET hot')) + 1}; EXEC`,
      );
    await line(client, 'CLIENT SNAPSHOT ON');
  });
  const admin = await server.connect();
  expect(await line(admin, 'GET hot')).toBe('100');
  await untilShown(admin, /client_snapshots:0\s+client_snapshot_memory:0/);
});

test('requests run exactly once across crashes', async () => {
  expect(await crashedRequests(await start(JOURNAL))).toBe(null);
});

test('a replica gets sessions and histories; syncs and reloads invalidate snapshots and versions', async () => {
  const nodes = await Promise.all(
    [0, 1].map(() => start({ ...JOURNAL, 'history-rule': ['k', '1h'], 'repl-diskless-sync-delay': 0 })),
  );
  const [master, replica, atMaster, atReplica] = await Promise.all([0, 1, 0, 1].map((n) => nodes[n].connect()));
  const versions = [await line(replica, 'SET k 0; OBJECT VERSION k')];
  await line(master, 'CLIENT ONCE s 1; INCR k');
  for (const reader of [atMaster, atReplica]) await line(reader, 'CLIENT SNAPSHOT ON');
  const atMs = Date.now();
  await waitForClock(atMs + 2);
  await replica.must('REPLICAOF', '127.0.0.1', nodes[0].port);
  await untilShown(replica, /master_link_status:up/);
  expect(await line(atReplica, 'GET k')).toMatchObject(failure('SNAPSHOT'));
  versions.push(await line(atReplica, 'CLIENT SNAPSHOT ON; OBJECT VERSION k'));
  await line(master, 'INCR k; CLIENT ONCE s 2; INCR k');
  await eventually('equal data', () => haveSameDigest(master, replica));
  for (const reader of [atMaster, atReplica]) expect(await line(reader, 'GET k')).toBe('1');
  versions.push(await line(replica, 'OBJECT VERSION k'));
  expect(await line(replica, 'REPLICAOF NO ONE; DEBUG RELOAD')).toBe('OK');
  expect(await line(atReplica, 'GET k')).toMatchObject(failure('SNAPSHOT'));
  expect(await line(replica, 'CLIENT ONCE s 2; INCR k')).toBe(3);
  expect(await line(atReplica, `CLIENT SNAPSHOT AT ${atMs}; GET k`)).toBe('1');
  expect(await line(atReplica, 'RESET; GET k')).toBe('3');
  versions.push(await line(master, 'OBJECT VERSION k'));
  await line(master, 'INCR k');
  await nodes[0].kill();
  const restarted = await servers.add(await nodes[0].restart()).connect();
  versions.push(await line(restarted, 'OBJECT VERSION k'));
  expect(new Set(versions).size).toBe(5);
  expect(await line(restarted, `CLIENT SNAPSHOT AT ${atMs}; GET k`)).toBe('1');
});

test('the past is not known where the server or its master has run without the rule', async () => {
  const rule = { 'history-rule': ['*', '1h'] };
  const first = await start({ ...JOURNAL, 'repl-diskless-sync-delay': 0 });
  const [master, replica] = [await first.connect(), await (await start(rule)).connect()];
  const past = async (): Promise<string> => {
    const atMs = Date.now();
    await waitForClock(atMs + 2);
    return `CLIENT SNAPSHOT AT ${atMs}; GET k`;
  };
  await line(master, 'SET k 1');
  const beforeSync = await past();
  await replica.must('REPLICAOF', '127.0.0.1', first.port);
  await untilShown(replica, /master_link_status:up/);
  expect(await line(replica, beforeSync)).toMatchObject(failure('NOHISTORY'));
  const afterSync = await past();
  expect(await line(replica, afterSync)).toBe('1');
  await line(master, 'SET k 2; WAIT 1 0');
  expect(await line(replica, afterSync)).toMatchObject(failure('NOHISTORY'));
  await first.kill();
  const restarted = await servers.start({
    ...planted([]),
    directory: first.directory,
    skeinOptions: { ...JOURNAL, ...rule },
  });
  expect(await line(await restarted.connect(), afterSync)).toMatchObject(failure('NOHISTORY'));
});

test('a replica does not know the past of a key whose history its master has deleted', async () => {
  const rule = { 'history-rule': ['*', '1h'] };
  const first = await start({ ...rule, 'repl-diskless-sync-delay': 0 });
  const [master, replica] = [await first.connect(), await (await start(rule)).connect()];
  await replica.must('REPLICAOF', '127.0.0.1', first.port);
  await untilShown(replica, /master_link_status:up/);
  await line(master, 'MSET k 1 other 1; WAIT 1 0');
  const atMs = Date.now() + 1;
  await waitForClock(atMs + 2);
  await line(master, 'MSET k 2 other 2; DEL {k}:history; WAIT 1 0');
  expect(await line(replica, `CLIENT SNAPSHOT AT ${atMs}; GET other`)).toBe('1');
  expect(await line(replica, 'GET k')).toMatchObject(failure('NOHISTORY'));
});

test('users have separate sessions, and neither sessions nor snapshots bypass ACLs', async () => {
  const server = await start();
  const [admin, user] = [await server.connect(), await server.connect(3)];
  await line(admin, 'ACL SETUSER u on nopass ~u:* +@all; SET u:k secret; CLIENT ONCE s 1; GETDEL u:k');
  const [record] = (await line(admin, 'SELECT 15; KEYS *')) as string[];
  expect(await line(user, 'AUTH u x; CLIENT ONCE s 1; GETDEL u:k')).toBe(null);
  expect(await line(user, `SELECT 15; GET ${record}`)).toMatchObject(failure('NOPERM'));
  expect(await line(user, `CLIENT SNAPSHOT ON; GET ${record}`)).toMatchObject(failure('NOPERM'));
  const asksSecret = 'CLIENT ONCE s 2; MULTI; CONFIG GET requirepass; EXEC';
  expect(await line(admin, `${asksSecret}; ${asksSecret}`)).toMatchObject(failure('NOREPLY'));
  await line(admin, 'ACL SETUSER u -client|once');
  expect(await line(user, 'CLIENT SNAPSHOT OFF; CLIENT ONCE s 2; INCR u:k')).toMatchObject(
    failure('ERR The request was not executed'),
  );
});

test('sessions bypass neither read-only ACLs nor maxmemory', async () => {
  const server = await start();
  const [admin, user] = [await server.connect(), await server.connect()];
  for (const rights of ['%R~* +@all', '~* +@all -@write']) {
    await line(admin, `ACL SETUSER u reset on nopass ${rights}`);
    expect(await line(user, 'AUTH u x; CLIENT ONCE s 1; MULTI; ECHO x; EXEC')).toMatchObject(failure('NOPERM'));
  }
  for (let i = 0; i < 10; i++) await line(admin, `CLIENT ONCE ${i} 1; RPUSH jobs job`);
  await line(admin, 'CONFIG SET maxmemory 1');
  await eventually('writes are refused', async () => (await line(admin, 'SET x 1')) !== 'OK');
  const long = (session: number) => line(admin, `CLIENT ONCE ${session} 2; EVAL return(string.rep('x',1e6)) 0`);
  for (let i = 0; i < 10; i++) await long(i);
  const repeated = [];
  for (let i = 0; i < 10; i++) repeated.push(await long(i));
  expect(repeated.find((reply) => typeof reply !== 'string')).toMatchObject(failure('NOREPLY'));
  expect(await line(admin, 'CLIENT ONCE 9 3; LPOP jobs; CLIENT ONCE 9 3; LPOP jobs')).toBe('job');
});

test('the journal replays commands that change both a key and its history', async () => {
  const server = await start({ appendonly: 'yes', 'enable-debug-command': 'yes' });
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'history-rule', '* 1h');
  await line(client, 'SET a 1; DEL a {a}:history; SET {b}:history text; RENAME {b}:history b');
  const digest = await client.must('DEBUG', 'DIGEST');
  await client.must('DEBUG', 'LOADAOF');
  expect(await client.must('DEBUG', 'DIGEST')).toBe(digest);
});

test('at the snapshot-memory limit the oldest snapshot ends; sessions and histories are not evicted', async () => {
  const server = await start({ 'snapshot-memory': '2mb' });
  const [writer, older, newer] = await Promise.all([0, 1, 2].map(() => server.connect()));
  const fill = (letter: string) =>
    writer.must('EVAL', "for i = 1, 1200 do redis.call('SET', i, ARGV[1]) end", 0, letter.repeat(1000));
  await fill('a');
  await line(older, 'CLIENT SNAPSHOT ON');
  await fill('b');
  expect(await line(older, 'GETRANGE 1 0 0')).toBe('a');
  await line(newer, 'CLIENT SNAPSHOT ON');
  await fill('c');
  expect(await line(older, 'GET 1')).toMatchObject(failure('SNAPSHOT'));
  expect(await line(newer, 'GETRANGE 1 0 0')).toBe('b');

  await writer.must('CONFIG', 'SET', 'history-rule', 'k 1h');
  await line(writer, 'CLIENT ONCE s 1; INCR k; CONFIG SET maxmemory-policy allkeys-lru maxmemory 1');
  await eventually('all other keys are evicted', async () => (await line(writer, 'DBSIZE')) === 2);
  await eventually('writes are refused', async () => (await line(writer, 'SET x 1')) !== 'OK');
  await line(writer, 'CONFIG SET maxmemory 0');
  expect(await line(writer, 'CLIENT ONCE s 1; INCR k')).toBe(1);
  expect(await line(newer, 'GETRANGE 1200 0 0')).toBe('b');
});

const bank = (server: ServerProcess) => snapshotBank([server], 'account', 2000);
const FAULTS: [string, Plant, (server: ServerProcess) => Promise<string | null>][] = [
  [
    'the second committer wins, too',
    {
      file: 'src/engine/dispatch/modes/session-modes.ts',
      text: 'return !snapshot.hasChanged(',
      replacement: 'return true || (',
    },
    bank,
  ],
  [
    'an ended reader frees what an older one needs',
    {
      file: 'native-free-shm/snapshots/block-versions.ts',
      text: 'this.give(version, heir);',
      replacement: 'this.free(version);',
    },
    bank,
  ],
  [
    'changes are not counted',
    { file: 'src/storage/shard/shard-versions.ts', text: 'if (this.words[ERA] !== 0)', replacement: 'if (false)' },
    (server) => versionCounter([server], 'k', 200),
  ],
  [
    'a session is not journalled',
    {
      file: 'src/engine/dispatch/modes/once-record.ts',
      text: 'const record = ctx.',
      replacement: 'return; const record = ctx.',
    },
    crashedRequests,
  ],
];

test.each(FAULTS)('a planted fault is detected: %s', async (_, plant, check) => {
  expect(await check(await start(JOURNAL, [plant]))).not.toBe(null);
});
