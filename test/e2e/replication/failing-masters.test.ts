/**
 * Tests master failures that are easy to miss: one stuck worker, a restart without the last writes, and a kill right
 * after a promotion.
 */
import { afterEach, expect, test } from 'vitest';
import { infoNumber } from '../../../bench/support/compare-servers.ts';
import { describeWith } from '../../support/describe-with.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { cutFile, fileBytes, lastIncrement } from '../crash/data-files.ts';
import { eventually, haveSameDigest, shows, TIMEOUT_MS, untilShown } from './info-waits.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const options = { appendonly: 'yes', 'enable-debug-command': 'yes' };
const start = (more: Partial<StartOptions> = {}) =>
  servers.start({ command: SKEIN, options, skeinOptions: { workers: 2, shards: 2 }, ...more });

async function startSentinel(master: ServerProcess): Promise<RespClient> {
  const config = `sentinel monitor group 127.0.0.1 ${master.port} 2\nsentinel down-after-milliseconds group 500\n`;
  const sentinel = servers.add(await ServerProcess.spawn({ command: STOCK, config, options: { sentinel: [] } }));
  await eventually('the sentinel runs', () => sentinel.log().includes('+monitor'));
  return sentinel.connect();
}

/** Sends the transaction with which Sentinel changes a role. */
async function changeRole(client: RespClient, ...master: (string | number)[]): Promise<void> {
  const kills = ['normal', 'pubsub'].map((type) => ['CLIENT', 'KILL', 'TYPE', type]);
  const replies = await client.pipeline([['MULTI'], ['SLAVEOF', ...master], ['CONFIG', 'REWRITE'], ...kills, ['EXEC']]);
  expect(replies.at(-1)).toEqual(['OK', 'OK', 0, 0]);
}

describeWith(['redis-server'], 'a master', () => {
  test('with one stuck worker is down for a sentinel that talks to another worker', async () => {
    const master = await start();
    (await master.connect()).send(frame(['DEBUG', 'SLEEP', 600]));
    // A connection that is assigned to the sleeping worker never gets a reply.
    const replies: string[] = [];
    const askHealth = async (): Promise<void> => {
      const client = await master.connect();
      replies.push(String(await client.callRaw(['INFO', 'health'])));
      client.close();
    };
    await eventually('the stall is detected', () => {
      askHealth().catch(() => {});
      return replies.some((reply) => reply.includes('not_ready_stuck'));
    });
    const client = await master.connect();
    const pinged = (await master.connect()).call('PING', 'late');
    await eventually('PING waits', async () => String(await client.must('INFO')).includes('blocked_clients:1'));
    const piping = await master.connect();
    const piped = piping.pipeline([['PING'], ['SET', 'piped', 1]]);
    piping.end();
    expect(await client.call('SET', 'others', 'work')).toBe('OK');
    expect(await client.call('EVAL', "return redis.call('PING')", 0)).toBe('PONG');

    const sentinel = await startSentinel(master);
    const isDown = async () => String(await sentinel.must('SENTINEL', 'MASTER', 'group')).includes('s_down');
    await eventually('the sentinel finds it down', isDown);
    await client.must('CONFIG', 'SET', 'busy-reply-threshold', 0);
    await eventually('the sentinel finds it up', async () => !(await isDown()));
    expect(await pinged).toBe('late');
    expect(await piped).toEqual(['PONG', 'OK']);
  });

  test('that lost its last writes in a crash forces a full sync of every replica', async () => {
    const master = await start();
    const writer = await master.connect();
    const replicas = [await (await start()).connect(), await (await start({ command: STOCK })).connect()];
    for (const replica of replicas) await replica.must('REPLICAOF', '127.0.0.1', master.port);
    await writer.must('SET', 'kept', 1);
    expect(await writer.call('WAIT', 2, TIMEOUT_MS)).toBe(2);
    const files = [0, 1].map((shard) => lastIncrement(master.directory, shard));
    const lengths = files.map(fileBytes);
    await writer.must('SET', 'lost', 1);
    expect(await writer.call('WAIT', 2, TIMEOUT_MS)).toBe(2);
    await master.kill();
    // Truncate the AOF files, as a power failure can with appendfsync everysec.
    for (const [shard, file] of files.entries()) cutFile(file, lengths[shard]);

    const again = await start({ directory: master.directory });
    const admin = await again.connect();
    for (const replica of replicas) {
      await replica.must('REPLICAOF', '127.0.0.1', again.port);
      await eventually('equal digests', () => haveSameDigest(admin, replica));
      expect(await replica.call('MGET', 'kept', 'lost')).toEqual(['1', null]);
      // The first replica's offset was ahead of the master's. This write extends the new replication stream past the
      // second replica's offset, so that case is tested as well.
      await admin.must('SET', 'new', 'x'.repeat(1000));
    }
    expect(await infoNumber(again, 'sync_partial_ok')).toBe(0);

    const [, id] = /master_replid:(\w+)/.exec(String(await admin.must('INFO', 'replication')))!;
    (await again.connect()).send(frame(['PSYNC', id, 1_000_000]));
    await eventually(
      'an offset beyond its own gets a full sync',
      async () => (await infoNumber(again, 'sync_full')) === 3,
    );
  });

  test('keeps the role that Sentinel gave it when it is killed right afterwards', async () => {
    const other = await start({ command: STOCK });
    await (await other.connect()).must('SET', 'key', 'value');
    let server = await start({ config: '' });
    const { directory } = server;
    const killAndStart = async (): Promise<RespClient> => {
      await server.kill();
      server = await start({ directory, command: { ...SKEIN, args: [...SKEIN.args, `${directory}/server.conf`] } });
      return server.connect();
    };
    await changeRole(await server.connect(), '127.0.0.1', other.port);
    const replica = await killAndStart();
    await untilShown(replica, /master_link_status:up/);
    await changeRole(replica, 'NO', 'ONE');
    await replica.must('SET', 'own', 'write');
    const master = await killAndStart();
    expect(await shows(master, /role:master/)).toBe(true);
    expect(await master.call('MGET', 'key', 'own')).toEqual(['value', 'write']);
  });
});
