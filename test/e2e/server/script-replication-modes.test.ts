/**
 * Tests where the writes of a script go after redis.set_repl: to the AOF, to replicas, and to the members of a group.
 */
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

const MODES = ['NONE', 'AOF', 'REPLICA', 'ALL'];
const SET_IN_EACH_MODE = `for _, mode in ipairs(ARGV) do
  redis.set_repl(redis['REPL_' .. mode])
  redis.call('MSET', mode, 'v', mode .. '2', 'v')
end
redis.set_repl(redis.REPL_NONE)`;
const WITH_AOF = { command: SKEIN, options: { appendonly: 'yes', save: '', 'enable-debug-command': 'yes' } };

async function masterAndReplica() {
  const master = await servers.start({ ...WITH_AOF, options: { ...WITH_AOF.options, 'repl-diskless-sync-delay': 0 } });
  const replica = await servers.start({ command: SKEIN, options: { replicaof: ['127.0.0.1', master.port] } });
  await waitUntil('the link is up', async () => String(await ask(replica, 'INFO')).includes('master_link_status:up'));
  return { master, replica };
}

test('each mode reaches the AOF and the replicas as in Redis, and ends with its script', async () => {
  const { master, replica } = await masterAndReplica();
  await ask(master, 'EVAL', SET_IN_EACH_MODE, 0, ...MODES);
  await ask(master, 'SET', 'after', 'v');
  await waitUntil('the replica has the last key', async () => (await ask(replica, 'GET', 'after')) === 'v');
  const keysOf = async (server: typeof master) => ((await ask(server, 'KEYS', '*')) as string[]).sort().join(' ');
  expect(await keysOf(replica)).toBe('ALL ALL2 REPLICA REPLICA2 after');
  await master.kill();
  expect(await keysOf(servers.add(await master.restart()))).toBe('ALL ALL2 AOF AOF2 after');
});

test('a key that expires while nothing is replicated is deleted on the replica', async () => {
  const { master, replica } = await masterAndReplica();
  await ask(master, 'DEBUG', 'SET-ACTIVE-EXPIRE', 0);
  await ask(master, 'SET', 'short', 'v', 'PX', 1);
  const read = "redis.set_repl(redis.REPL_NONE) return redis.call('GET', KEYS[1])";
  await waitUntil('the key has expired', async () => (await ask(master, 'EVAL', read, 1, 'short')) === null);
  await ask(master, 'SET', 'after', 'v');
  await waitUntil('the replica has the last key', async () => (await ask(replica, 'GET', 'after')) === 'v');
  expect(await ask(replica, 'DBSIZE')).toBe(1);
});

test.each([1, 16])(
  'with %i shards, a restart skips the records that fail without the omitted changes',
  async (shards) => {
    const server = await servers.start({ ...WITH_AOF, skeinOptions: { shards } });
    await ask(server, 'SET', 'retyped', 'v');
    const omitted = `redis.set_repl(redis.REPL_NONE)
    redis.call('RPUSH', 'list', 'a') redis.call('DEL', 'retyped') redis.call('XGROUP', 'CREATE', 's', 'g', 0, 'MKSTREAM')`;
    await ask(server, 'EVAL', omitted, 0);
    await ask(server, 'LSET', 'list', 0, 'b');
    await ask(server, 'RPUSH', 'list', 'c');
    await ask(server, 'SADD', 'retyped', 'm');
    await ask(server, 'XADD', 's', '1-1', 'f', 'v');
    await ask(server, 'XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', '>');
    await server.kill();
    const restarted = servers.add(await server.restart());
    expect(await ask(restarted, 'LRANGE', 'list', 0, -1)).toEqual(['c']);
    expect(await ask(restarted, 'GET', 'retyped')).toBe('v');
    expect(await ask(restarted, 'XLEN', 's')).toBe(1);
    await waitUntil('the warning', () => /Skipped \d+ failing records.*LSET "list"/.test(restarted.log()));
  },
);

test('the members of a Raft group get the writes of all modes', async () => {
  await group.start(2);
  const leader = await group.leader();
  await ask(leader, 'EVAL', SET_IN_EACH_MODE, 0, ...MODES);
  const [follower] = group.others(leader);
  await group.takeOver(follower);
  expect(await ask(follower, 'DBSIZE')).toBe(2 * MODES.length);
});
