/** Checks that no acknowledged write is lost when the way in which the data is persisted changes. */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { frame } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { errorLike } from '../raft/client-group.ts';
import { untilShown } from '../replication/info-waits.ts';

const SNAPSHOTS = { appendonly: 'no', save: [3600, 1], 'enable-debug-command': 'yes' };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-switched-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

test('a shutdown saves a snapshot if the AOF was enabled only at run time', async () => {
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options: SNAPSHOTS });
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  await client.must('SET', 'key', 'kept');
  await server.stop();
  const again = servers.add(await server.restart());
  expect(await (await again.connect()).must('GET', 'key')).toBe('kept');
});

test('an AOF that is enabled at run time counts its base files, by which it decides on rewrites', async () => {
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options: SNAPSHOTS });
  const client = await server.connect();
  const baseBytesAfterEnabling = async () => {
    await client.must('CONFIG', 'SET', 'appendonly', 'yes');
    return Number(/aof_base_size:(\d+)/.exec(String(await client.must('INFO', 'persistence')))![1]);
  };
  await client.must('SET', 'key', randomBytes(50_000).toString('hex'));
  expect(await baseBytesAfterEnabling()).toBeGreaterThan(50_000);
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  await client.must('DEL', 'key');
  expect(await baseBytesAfterEnabling()).toBeLessThan(50_000);
});

test('a start without the AOF warns if the AOF has newer data than the snapshot', async () => {
  const server = await servers.start({
    command: SKEIN,
    directory: newDirectory(),
    options: { ...SNAPSHOTS, appendonly: 'yes' },
  });
  await (await server.connect()).must('SET', 'key', 'value');
  await server.kill();
  expect(servers.add(await server.restart({ options: SNAPSHOTS })).log()).toMatch(/may have newer data.*is ignored/);
});

test('a shutdown with the AOF saves a snapshot, and a start from either of them does not warn', async () => {
  const options = { ...SNAPSHOTS, appendonly: 'yes' };
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options });
  await (await server.connect()).pipeline([['SET', 'key', 'old'], ['SAVE'], ['SET', 'key', 'new']]);
  await server.stop();
  for (const appendonly of ['no', 'yes', 'no']) {
    const again = servers.add(await server.restart({ options: { appendonly } }));
    expect(await (await again.connect()).must('GET', 'key')).toBe('new');
    expect(again.log()).not.toContain('is ignored');
    await again.kill();
  }
});

test('a start that ignores a newer snapshot, and stops without a write, leaves that snapshot', async () => {
  const options = { ...SNAPSHOTS, appendonly: 'yes' };
  let server = await servers.start({ command: SKEIN, directory: newDirectory(), options });
  await server.stop();
  server = servers.add(await server.restart({ options: SNAPSHOTS }));
  await (await server.connect()).must('SET', 'key', 'only in the snapshot');
  await server.stop();
  server = servers.add(await server.restart({ options }));
  expect(server.log()).toContain('is newer than the AOF');
  await server.stop();
  server = servers.add(await server.restart({ options: SNAPSHOTS }));
  expect(await (await server.connect()).must('GET', 'key')).toBe('only in the snapshot');
});

test('aof-disable-auto-gc also applies to a rewrite that is already running', async () => {
  const options = { appendonly: 'yes', 'rdb-key-save-delay': 100_000_000 };
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options });
  const client = await server.connect();
  await client.pipeline([['INCR', 'n'], ['BGREWRITEAOF']]);
  await client.must('CONFIG', 'SET', 'aof-disable-auto-gc', 'yes', 'rdb-key-save-delay', 0);
  await untilShown(client, /aof_rewrite_in_progress:0/);
  expect(existsSync(join(server.directory, 'appendonlydir/shard-0/appendonly.aof.1.incr.aof'))).toBe(true);
});

test('aof-disable-auto-gc keeps the files that a rewrite has replaced, until it is turned off', async () => {
  const options = { appendonly: 'yes', 'aof-disable-auto-gc': 'yes' };
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options });
  const hasFirstFile = () => existsSync(join(server.directory, 'appendonlydir/shard-0/appendonly.aof.1.incr.aof'));
  const client = await server.connect();
  await client.pipeline([['INCR', 'n'], ['BGREWRITEAOF']]);
  await untilShown(client, /aof_rewrite_in_progress:0/);
  await server.stop();
  const again = await servers.add(await server.restart()).connect();
  expect([await again.must('GET', 'n'), hasFirstFile()]).toEqual(['1', true]);
  await again.must('CONFIG', 'SET', 'aof-disable-auto-gc', 'no');
  await waitUntil('the old files are removed', () => !hasFirstFile());
});

test('a shutdown waits for DEBUG RELOAD if the data is only in its temporary files', async () => {
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options: SNAPSHOTS });
  const [client, other] = [await server.connect(), await server.connect()];
  await client.pipeline(Array.from({ length: 100 }, (_, i) => ['SET', i, i]));
  await client.must('CONFIG', 'SET', 'key-load-delay', 20_000);
  client.send(frame(['DEBUG', 'RELOAD']));
  await untilShown(other, /\nloading:1/);
  await server.stop();
  expect(await (await servers.add(await server.restart()).connect()).must('DBSIZE')).toBe(100);
});

test('a start refuses to guess between the AOF and the snapshot of a Redis server', async () => {
  const directory = newDirectory();
  const first = await servers.start({ command: SKEIN, directory });
  await (await first.connect()).pipeline([['SET', 'key', 'new'], ['SAVE']]);
  await first.stop();
  writeFileSync(join(directory, 'appendonly.aof'), frame(['SET', 'key', 'old']));
  await expect(servers.start({ command: SKEIN, directory, hasDefaults: true })).rejects.toThrow(/Both an AOF and/);
  const chosen = await servers.start({ command: SKEIN, directory, options: { appendonly: 'no' } });
  expect(await (await chosen.connect()).must('GET', 'key')).toBe('new');
});

test('a transaction cannot change `dir` while its change of `appendonly` is pending', async () => {
  const options = { appendonly: 'yes', 'enable-protected-configs': 'yes' };
  const client = await (await servers.start({ command: SKEIN, options })).connect();
  const changes = [
    ['appendonly', 'no'],
    ['dir', newDirectory()],
    ['appendonly', 'yes'],
  ];
  const replies = await client.pipeline([['MULTI'], ...changes.map((pair) => ['CONFIG', 'SET', ...pair]), ['EXEC']]);
  expect(replies.at(-1)).toEqual(['OK', errorLike(/after EXEC/), 'OK']);
});

test('a change of appendfsync that overlaps with the start of the AOF takes effect', async () => {
  const server = await servers.start({ command: SKEIN, options: { appendfsync: 'no', 'rdb-key-save-delay': 1e8 } });
  const [client, other] = [await server.connect(), await server.connect()];
  await client.must('SET', 'key', 'value');
  const turnedOn = client.must('CONFIG', 'SET', 'appendonly', 'yes');
  await untilShown(other, /aof_enabled:1/);
  await other.must('CONFIG', 'SET', 'appendfsync', 'always', 'rdb-key-save-delay', 0);
  await turnedOn;
  expect(await client.must('KEYSHARD', 'key')).toContain('always');
});

/** Starts a server without save points. Its `CONFIG SET appendonly yes` ends only when `finish` is called. */
async function startTurningOn() {
  const options = { appendonly: 'no', appendfsync: 'always', save: '', 'rdb-key-save-delay': 1e8 };
  const server = await servers.start({ command: SKEIN, directory: newDirectory(), options });
  const [first, client] = [await server.connect(), await server.connect()];
  await client.must('SET', 'before', 'value');
  first.send(frame(['CONFIG', 'SET', 'appendonly', 'yes']));
  await untilShown(client, /aof_enabled:1/);
  await client.must('SET', 'meanwhile', 'value');
  return {
    server,
    client,
    finish: () => client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0),
    async countKeysAfterRestart() {
      const again = servers.add(await server.restart({ options: { appendonly: 'yes' } }));
      return (await again.connect()).must('DBSIZE');
    },
  };
}

test('a repeated CONFIG SET appendonly yes also replies only when the files are in place', async () => {
  const { server, client, finish, countKeysAfterRestart } = await startTurningOn();
  const retrying = await server.connect();
  const replies = retrying.pipeline([
    ['CONFIG', 'SET', 'appendonly', 'yes', 'maxmemory-samples', 7],
    ['WAITAOF', 1, 0, 0],
  ]);
  await waitUntil('the command has begun', async () =>
    String(await client.must('CONFIG', 'GET', 'maxmemory-samples')).endsWith('7'),
  );
  await finish();
  expect(await replies).toEqual(['OK', [1, 0]]);
  await server.kill();
  expect(await countKeysAfterRestart()).toBe(2);
});

test('a repeated appendonly yes counts as a change beside the workers, until the files are in place', async () => {
  const { client, finish } = await startTurningOn();
  const command = ['CONFIG', 'SET', 'appendonly', 'yes', 'min-workers', 2];
  expect(await client.call(...command)).toEqual(errorLike(/'appendonly'.* separate CONFIG SET/));
  await finish();
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  expect(await client.call(...command)).toBe('OK');
});

test('a shutdown waits for the AOF that is being turned on', async () => {
  const { server, finish, countKeysAfterRestart } = await startTurningOn();
  const stopped = server.stop();
  await waitUntil('the shutdown waits', () => server.log().includes('waits for the new AOF'));
  await finish();
  await stopped;
  expect(await countKeysAfterRestart()).toBe(2);
});

test('SHUTDOWN ABORT cancels a shutdown that waits for the AOF', async () => {
  const { server, client, finish } = await startTurningOn();
  const refusal = (await server.connect()).call('SHUTDOWN');
  await waitUntil('the shutdown waits', () => server.log().includes('waits for the new AOF'));
  expect(await client.call('SHUTDOWN', 'ABORT')).toBe('OK');
  expect(await refusal).toEqual(errorLike(/Errors trying to SHUTDOWN/));
  await finish();
  expect(await client.call('SHUTDOWN', 'ABORT')).toEqual(errorLike(/No shutdown in progress/));
});

describe.each([
  ['a snapshot is due', { save: '3600 1' }, []],
  ['the AOF is being turned on', { save: '', 'rdb-key-save-delay': 1e8 }, ['CONFIG', 'SET', 'appendonly', 'yes']],
])('a signal during a slow script, when %s', (_, options, command) => {
  async function signalDuringScript() {
    const all = { appendonly: 'no', 'busy-reply-threshold': 50, ...options };
    const server = await servers.start({ command: SKEIN, directory: newDirectory(), options: all });
    const [first, runner, client] = [await server.connect(), await server.connect(), await server.connect()];
    await client.must('SET', 'key', 'value');
    if (command.length > 0) {
      first.send(frame(command));
      await untilShown(client, /aof_enabled:1/);
    }
    runner.send(frame(['EVAL', 'while true do end', 0]));
    await waitUntil('the script is busy', () => server.log().includes('A slow script'));
    server.signal('SIGTERM');
    await waitUntil('the shutdown waits', () => server.log().includes('waits for a slow script'));
    return { server, client };
  }

  test('waits for the script, and keeps the data', async () => {
    const { server, client } = await signalDuringScript();
    await client.must('SCRIPT', 'KILL');
    if (command.length > 0)
      await waitUntil(
        'the script has ended',
        async () => (await client.call('CONFIG', 'SET', 'rdb-key-save-delay', 0)) === 'OK',
      );
    expect(await server.exit()).toMatchObject({ code: 0 });
    const again = servers.add(await server.restart({ options: { appendonly: command.length > 0 ? 'yes' : 'no' } }));
    expect(await (await again.connect()).must('GET', 'key')).toBe('value');
  });

  test('exits at once if it is repeated', async () => {
    const { server } = await signalDuringScript();
    server.signal('SIGTERM');
    expect(await server.exit()).toMatchObject({ code: 1 });
  });
});

test('KEYSHARD shows the old durability rules until the files match the new ones', async () => {
  const options = { appendonly: 'yes', 'rdb-key-save-delay': 1e8 };
  const server = await servers.start({ command: SKEIN, options });
  const [client, other] = [await server.connect(), await server.connect()];
  await client.must('SET', 'key', 'value');
  const changed = client.must('CONFIG', 'SET', 'durability-rule', 'key always cache:* none');
  await untilShown(other, /aof_rewrite_in_progress:1/);
  expect(await other.must('KEYSHARD', 'key')).not.toContain('always');
  await other.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
  await changed;
  expect(await other.must('KEYSHARD', 'key')).toContain('always');
});
