/** A Raft group: what a follower forwards, its users, full and old disks, `raft-join` and `raft-rescue`. */
import type { Settings } from '../../plan.ts';
import { PORT, type Server } from '../../server.ts';
import { ipOf } from '../../topologies/single.ts';
import { callAll } from '../../workload/connection.ts';
import type { Bench, Drill } from '../bench.ts';
import { Sample } from '../sample.ts';
import { Replica, SKEIN } from '../scripted-replicas.ts';
import { ELECTION_MS, elect, idOf, MEMBER, NODE } from './group.ts';

async function forward(bench: Bench, first: Server, second: Server, follower: Server): Promise<void> {
  await elect(bench, first, second, follower);
  const [reader, cache, broadcast, watcher, subscriber] = Array.from({ length: 5 }, () => bench.connect(follower));
  bench.begin('tracking');
  await cache.expect(['HELLO 3', /^Map/], ['CLIENT TRACKING ON', 'OK'], ['GET open:a', null]);
  await bench.expect(first, ['ACL SETUSER limited on nopass ~open:* +@all', 'OK']);
  await broadcast.expect(
    ['HELLO 3 AUTH limited any', /^Map/],
    ['CLIENT TRACKING ON BCAST', 'OK'],
    ['GET open:a', null],
    ['GET secret', /^NOPERM/],
  );
  await bench.expect(first, ['SET secret 1', 'OK'], ['SET open:a 1', 'OK']);
  for (const client of [cache, broadcast]) await client.gets(/'invalidate', \[ 'open:a' ] ]/);
  await cache.expect(['GET open:a', 1]);
  const redirect = `CLIENT TRACKING ON REDIRECT ${await subscriber.call('CLIENT ID')}`;
  await bench.connect(follower).expect([redirect, 'OK'], ['SET b 1', 'OK'], ['GET b', /^ERR .*REDIRECT/]);

  bench.begin('transactions and modes of replies');
  await watcher.expect(
    ['MULTI', 'OK'],
    ['SET b 2', 'QUEUED'],
    ['CONFIG GET hz', 'QUEUED'],
    ['EXEC', /acts on this node only/],
  );
  await watcher.expect(
    ['MULTI', 'OK'],
    ['CLUSTER FAILOVER', 'QUEUED'],
    ['EXEC', /cannot be changed from a script or a transaction/],
  );
  watcher.send('CLIENT REPLY SKIP', 'INCR b', 'CLIENT REPLY OFF', 'INCR b', 'LPUSH b 1');
  await watcher.expect(
    ['CLIENT REPLY ON', 'OK'],
    ['GET b', 3],
    ['WAIT 2 0', 2],
    [`MIGRATE ${first.ip} ${PORT} b 0 10`, /not allowed with Raft/],
  );
  await bench.expect(first, ['CLIENT LIST', /lib-name=skein-relay/]);

  bench.begin('a replica at a follower');
  const replica = await new Replica(bench, follower, `${SKEIN} ip-address own`).load();
  await watcher.expect(['SET c 1', 'OK']);
  await replica.readUpTo(/^SET c 1/i);
  replica.acknowledge();
  await bench.shows(first, 'replication', {
    connected_slaves: 3,
    slave2: RegExp(`^ip=own,port=7000,state=online,offset=${replica.offset},`),
  });
  await watcher.expect(['WAIT 3 0', 3]);
  await bench.expect(first, ['SET c 2', 'OK']);
  bench.at(first).send('WAIT 3 0');
  for (const command of [/^SET c 2/i, /^REPLCONF GETACK/]) await replica.readUpTo(command);
  replica.acknowledge();
  await bench.at(first).gets(3);
  await bench.expect(first, ['ROLE', RegExp(`'-1' ], \\[ 'own', '7000', '${replica.offset}' ] ] ]$`)]);
  replica.close();
  await bench.shows(first, 'replication', { connected_slaves: 2 });
  const resumed = new Replica(bench, follower, SKEIN, `PSYNC ${replica.id} ${replica.offset + 1}`);
  bench.check('the reply to PSYNC', await resumed.answer(), `+CONTINUE ${replica.id}`);
  const backup = await new Replica(bench, second, 'capa eof rdb-only 1', 'SYNC').load(false);
  bench.check('the backup', backup.rdb, /open:a/);
  await backup.link.ends();

  bench.begin('a new leader');
  await bench.expect(first, ['XADD s 1-1 a old', '1-1'], ['XADD t 1-1 a old', '1-1']);
  if (bench.choice.chance(0.5)) await reader.call('HELLO 3');
  reader.send('XREAD COUNT 5 BLOCK 0 STREAMS empty t s $ 1-1 $');
  await bench.shows(first, 'clients', { blocked_clients: 1 });
  await watcher.expect(['SELECT 1', 'OK'], ['WATCH w', 'OK'], ['MULTI', 'OK'], ['SET w 1', 'QUEUED']);
  await subscriber.expect(['SUBSCRIBE news', /'subscribe', 'news', 1/], ['SUBSCRIBE +switch-master', /, 2 ]/]);
  await elect(bench, second, first, follower);
  await bench.expect(second, ['XADD s 2-1 a new', '2-1']);
  await reader.gets(/^(?!.*old).*'s'.*'2-1'/);
  await cache.gets(/'invalidate', null/);
  await watcher.expect(['EXEC', null], ['SET w 2', 'OK']);
  await bench.expect(first, ['EXISTS w', 0]);
  await resumed.link.ends();
  await subscriber.gets(`[ 'message', '+switch-master', 'mymaster ${first.ip} ${PORT} ${second.ip} ${PORT}' ]`);
  await bench.expect(first, ['PUBLISH news today', /^\d$/]);
  await subscriber.gets("[ 'message', 'news', 'today' ]");

  bench.begin('reads at a follower');
  const [own, leaderId] = [await idOf(bench, follower), await idOf(bench, second)];
  const relayed = async () => Number((await bench.at(follower).info('raft'))['raft_relayed_commands']);
  const before = await relayed();
  await bench.expect(
    follower,
    ['CLIENT CONSISTENCY', `[ 'mode', 'index', 'node', ${leaderId}, 'age', 0 ]`],
    ['READONLY', 'OK'],
    ['CLIENT CONSISTENCY', RegExp(`^\\[ 'mode', 'stale', 'node', ${own}, 'age', \\d+ ]$`)],
    ['GET b', 3],
    ['CLIENT CONSISTENCY AFTER 0:1', 'OK'],
    ['GET b', 3],
    ['READWRITE', 'OK'],
    ['GET b', 3],
  );
  bench.check('the number of forwarded reads', String((await relayed()) - before), 1);
  await bench.configure(follower, { 'raft-follower-role': 'master' });
  await bench.expect(follower, ['ROLE', /^\[ 'master', \d+, \[] ]$/], ['SENTINEL GET-MASTER-ADDR-BY-NAME other', null]);
  await bench.shows(follower, 'replication', { role: 'master', master_host: second.ip, master_link_status: 'up' });
  await bench.configure(follower, { 'raft-follower-role': 'replica' });

  bench.begin('no majority');
  await bench.expect(follower, ['SENTINEL MASTER mymaster', RegExp(`'ip', '${second.ip}'.*'quorum', '2'`)]);
  for (const server of [first, second]) bench.kill(server);
  await bench.shows(follower, 'health', { not_ready_reasons: 'raft-no-majority' });
  await bench.configure(follower, { 'raft-wait': '100' });
  const fromMs = bench.nowMs;
  await bench.expect(follower, ['SET b 9', /^CLUSTERDOWN/]);
  bench.took('raft-wait', fromMs, 95, 250);
  await bench.expect(
    follower,
    ['ROLE', /^\[ 'slave', '\?', 0, 'connect', \d+ ]$/],
    ['SENTINEL MASTERS', /^\[]$|^CLUSTERDOWN/],
    ['CLUSTER RAFT-JOIN', /^CLUSTERDOWN/],
    ['PSYNC ? -1', /^(NOMASTERLINK|CLUSTERDOWN)/],
  );
  await bench.configure(follower, { 'raft-wait': '0' });
  const againMs = bench.nowMs;
  await bench.expect(follower, ['GET b', /^CLUSTERDOWN/], ['SENTINEL MASTER mymaster', /^CLUSTERDOWN/]);
  bench.took('raft-wait 0', againMs, 0, 250);
  await bench.expect(follower, ['CLUSTER INFO', /^cluster_state:fail/], ['CLUSTER NODES', /^(?!.*(slave|0-16383))/s]);
  await bench.shows(follower, 'raft', { raft_leader_id: 0, [`raft_member${leaderId}`]: /voter=1,reachable=0$/ });
  await bench.shows(follower, 'replication', { master_link_status: 'down', master_host: '?' });
}

async function changeUsersAndDisks(bench: Bench, leader: Server, second: Server, third: Server): Promise<void> {
  const members = [leader, second, third];
  const allHave = async (user: string, rules: RegExp | null): Promise<void> => {
    for (const server of members) await bench.eventually(server, `ACL GETUSER ${user}`, rules);
  };
  await elect(bench, leader, second, third);
  bench.begin('users');
  await bench.expect(second, ['ACL SETUSER ann on >pw ~a* +get', 'OK'], ['ACL SETUSER ann nonsense', /^ERR/]);
  const ann = bench.connect(third);
  await ann.expect(['AUTH ann pw', 'OK'], ['GET a', null], ['GET b', /^NOPERM/]);
  await bench.expect(second, ['MULTI', 'OK'], ['ACL DELUSER ann', /^/], ['EXEC', /ERR|EXECABORT/]);
  await bench.restart(third, { user: 'bob on >pw ~b* +get' });
  await allHave('bob', /'~b\*'/);
  await allHave('ann', /'~a\*'/);
  const bob = bench.connect(second);
  await bob.expect(['AUTH bob pw', 'OK']);
  await bench.expect(leader, ['ACL SETUSER bob off', 'OK'], ['ACL DELUSER ann nobody', 1]);
  await bench.restart(third, { user: 'bob on >pw ~c* +get' });
  await allHave('bob', /'off'.*'~c\*'/);
  await allHave('ann', null);
  await bench.expect(second, ['ACL DELUSER bob', 1]);
  await bob.ends();
  await bench.restart(third, { user: 'bob on >pw ~d* +get' });
  await allHave('bob', null);

  bench.begin('full disks');
  for (const server of members) await bench.configure(server, { 'raft-reserve': '64kb' });
  const reserveOf = ({ machine }: Server) =>
    machine.disk.files().find(([path]) => path.endsWith('/reserve'))?.[1].content.size ?? 0;
  await bench.until('the reserves', () => members.find((server) => reserveOf(server) < 2 ** 16)?.name ?? null);
  await bench.expect(leader, ['MSET a 1 b 2', 'OK']);
  leader.machine.disk.freeBytes = 0;
  await bench.shows(leader, 'raft', { raft_disk: 'full', raft_role: 'follower' });
  await bench.shows(leader, 'health', { not_ready_reasons: 'disk-full' });
  await bench.logs(leader, /^# .*The disk is full. This node is now using its reserved space/);
  await bench.expect(leader, ['SET c 3', 'OK']);
  second.machine.disk.freeBytes = 0;
  await bench.eventually(third, 'SET c 3', /^NOSPACE/);
  await bench.expect(leader, ['SET d 4', /^NOSPACE/], ['GET a', 1], ['DEL b', 1]);
  for (const { machine } of members) machine.disk.freeBytes = Infinity;
  await bench.eventually(third, 'SET d 4', 'OK');
  await bench.logs(second, /The disk has space again/);
  for (const server of members) await bench.shows(server, 'raft', { raft_disk: 'ok' });
  await bench.configure(leader, { 'raft-reserve': '0' });
  await bench.until('the release of the reserve', () => (reserveOf(leader) === 0 ? null : 'it is left'));
}

async function joinAndRescue(bench: Bench, founder: Server, joiner: Server): Promise<void> {
  bench.begin('starts that are refused');
  await bench.refusesToStart(
    founder,
    { 'min-replicas-to-write': '1' },
    /raft and min-replicas-to-write exclude each other/,
  );
  await bench.refusesToStart(founder, { 'raft-rescue': 'f' }, /raft-rescue finds no member/);

  bench.begin('raft-join');
  joiner.start();
  await bench.logs(joiner, /Cannot join the group at \S+ yet/);
  await bench.start(founder);
  const sample = new Sample(bench, 'a', 'b');
  await sample.write(founder);
  await bench.start(joiner);
  for (const server of [founder, joiner]) await bench.shows(server, 'raft', { raft_voters: 2, raft_learners: 0 });
  await bench.shows(joiner, 'health', { ready: 1 });
  await bench.shows(joiner, 'raft', {
    raft_election_timeout_ms: ELECTION_MS,
    [`raft_member${await idOf(bench, founder)}`]: RegExp(`^host=${founder.ip},`),
  });
  await bench.expect(joiner, ['CONFIG GET databases', "[ 'databases', '4' ]"], ['SENTINEL FAILOVER mymaster', 'OK']);
  await bench.shows(joiner, 'raft', { raft_role: 'leader' });
  await sample.isAt(joiner);
  await bench.expect(joiner, ['ACL SETUSER ann on >pw', 'OK']);

  bench.begin('raft-rescue');
  const group = (await bench.at(joiner).info('raft'))['raft_group_id']!;
  for (const server of [founder, joiner]) bench.kill(server);
  await bench.refusesToStart(joiner, { databases: '5' }, /The group was created with databases 4/);
  await bench.refusesToStart(joiner, { 'raft-rescue': 'f' }, /raft-rescue names another group/);
  joiner.settings = { ...joiner.settings, 'raft-rescue': group };
  await bench.start(joiner);
  await bench.logs(joiner, RegExp(`This node has left the group ${group}`));
  await bench.shows(joiner, 'raft', { raft_role: 'leader', raft_voters: 1, raft_group_id: RegExp(`^(?!${group})`) });
  await sample.isAt(joiner);
  await bench.expect(joiner, ['ACL USERS', /'ann'/], ['SET later 1', 'OK']);
  const { raft_group_id: rescued } = await bench.at(joiner).info('raft');

  bench.begin('the rescue happens once, and locks the old member out');
  bench.kill(joiner);
  await bench.start(joiner, founder);
  await bench.expect(joiner, ['INCR later', 2]);
  await bench.shows(joiner, 'raft', { raft_voters: 1, raft_group_id: rescued! });
  bench.require(!bench.hasLogged(joiner, /has left the group/), 'the member was rescued again');
  await bench.shows(founder, 'health', { not_ready_reasons: 'raft-no-majority' });

  bench.begin('a wrong password');
  bench.kill(founder);
  founder.loseDisk();
  const login = { 'raft-join': `${joiner.ip}:${PORT}`, masteruser: 'ann', masterauth: 'wrong' };
  await bench.refusesToStart(founder, login, /WRONGPASS.*Check masteruser and masterauth/);
}

async function restoreDisks(bench: Bench, leader: Server, second: Server, third: Server): Promise<void> {
  const members = [leader, second, third];
  const allAreReady = async (): Promise<void> => {
    for (const server of members) await bench.shows(server, 'raft', { raft_voters: 3, raft_data_age_ms: /^\d/ });
  };
  bench.begin('a server without a group');
  const { settings } = second;
  second.settings = { ...settings, masterauth: 'secret' };
  second.start();
  await bench.until('the port', async () =>
    (await callAll(bench.run, second.ip, [['PING']], 50)) === null ? 'it is closed' : null,
  );
  await bench.connect(second).expect(['GET a', /^LOADING raft-no-group/], ['INFO health', /ready:0.*raft-no-group/s]);
  const [founder, talker, stranger] = Array.from({ length: 3 }, () => bench.connect(second));
  founder.write('*0\r\n');
  await founder.expect(
    ['AUTH', /^LOADING/],
    ['AUTH wrong', /^LOADING/],
    ['ECHO secret', /^LOADING/],
    ['CLUSTER RAFT-JOIN FOUND', /^NOAUTH/],
    ['CLUSTER RAFT-JOIN PEER', /"kind":"waiting"/],
    ['AUTH secret', /^LOADING/],
    ['CLUSTER RAFT-JOIN FOUND', /"kind":"waiting"/],
  );
  // With its framing, this request has all 32 KiB that a connection may send.
  await talker.expect([['x'.repeat(32 * 1024 - 14)], /^LOADING/]);
  talker.write('*');
  stranger.write('*1\r\n$x\r\n');
  for (const client of [talker, stranger]) await client.ends();
  bench.kill(second);
  second.settings = settings;
  await bench.start(...members);
  await allAreReady();
  await elect(bench, leader, second, third);

  bench.begin('an old copy of a disk');
  const copy = third.machine.disk.files().map(([path, { content }]) => [path, Buffer.from(content.view())] as const);
  const sample = new Sample(bench, 'a');
  await sample.write(leader);
  await bench.expect(leader, ['WAIT 2 0', 2]);
  await bench.pause(ELECTION_MS / 2);
  bench.kill(third);
  const { disk } = third.machine;
  for (const [path] of disk.files()) disk.remove(path);
  for (const [path, bytes] of copy) disk.write(disk.createFile(path), bytes, 0);
  await bench.start(third);
  await bench.shows(leader, 'raft', { raft_stale_disks: 1 });
  await bench.logs(leader, /^# .*its disk is an old copy/);
  await bench.shows(third, 'health', { ready: 1 });
  await allAreReady();
  await bench.expect(third, ['READONLY', 'OK']);
  await bench.eventually(third, 'DBSIZE', sample.keys.length);

  bench.begin('a removal needs a majority');
  const [secondId, thirdId] = [await idOf(bench, second), await idOf(bench, third)];
  await bench.expect(leader, ['WAIT 2 0', 2]);
  bench.kill(third);
  await bench.shows(leader, 'raft', { [`raft_member${thirdId}`]: /reachable=0$/ });
  await bench.expect(leader, ['SET k 1', 'OK'], ['WAIT 2 20', 1], ['SENTINEL REPLICAS mymaster', /s_down,slave/]);
  await bench.shows(leader, 'replication', { connected_slaves: 1 });
  await bench.shows(leader, 'raft', { raft_lag0: RegExp(`${thirdId}=[1-9]`) });
  await bench.pause(2 * ELECTION_MS);
  await bench.expect(leader, [`CLUSTER FORGET ${secondId}`, /^ERR/]);

  bench.begin('a damaged file');
  const [, identity] = disk.files().find(([path]) => path.endsWith('/identity'))!;
  disk.write(identity, Buffer.from('#'), 30);
  await bench.refusesToStart(third, {}, /^# .*identity/);
  await bench.expect(second, [`CLUSTER FORGET ${thirdId}`, 'OK']);
  await bench.shows(leader, 'raft', { raft_voters: 2, [`raft_member${thirdId}`]: null });
  await sample.isAt(second);
}

export const OPERATION_DRILLS = {
  'clients of a follower': { topology: 'raft', servers: () => [MEMBER, MEMBER, MEMBER], script: forward },
  'users and disks of a group': {
    topology: 'raft',
    servers: () => [MEMBER, MEMBER, MEMBER],
    script: changeUsersAndDisks,
  },
  'old and damaged disks of a group': { servers: () => [MEMBER, MEMBER, MEMBER], script: restoreDisks },
  'raft-join and raft-rescue': {
    servers: (): Settings[] => [
      { ...NODE, raft: 'yes', databases: '4' },
      { 'raft-reserve': '0', 'raft-join': `${ipOf(0)}:${PORT}` },
    ],
    script: joinAndRescue,
  },
} satisfies Record<string, Drill>;
