/** The founding of a group, members that leave or move, shutdowns, and the users of a group. */
import type { Settings } from '../../plan.ts';
import type { Server } from '../../server.ts';
import { ipOf } from '../../topologies/single.ts';
import type { Bench, Drill } from '../bench.ts';
import { Sample } from '../sample.ts';
import { type Cases, drillOf, ELECTION_MS, elect, idOf, MEMBER } from './group.ts';
import { PEER_CASES } from './peers.ts';

const WITHOUT_RAFT: Settings = { 'raft-peers': '' };

async function foundAndReplace(bench: Bench, first: Server, second: Server, third: Server, spare: Server) {
  bench.begin('a group begins with the data of its first peer');
  const sample = new Sample(bench, 'a', 'b');
  for (const server of [first, spare]) {
    const { settings } = server;
    await bench.restart(server, WITHOUT_RAFT);
    await sample.write(server);
    await bench.expect(server, ['SAVE', 'OK']);
    bench.kill(server);
    server.settings = settings;
  }
  await bench.refusesToStart(first, { 'cluster-enabled': 'yes' }, /raft and cluster-enabled exclude each other/);
  for (const port of [1, 65_535])
    await bench.refusesToStart(first, { 'raft-join': `${second.ip}:${port}` }, /raft-peers and raft-join exclude/);
  third.settings = { ...third.settings, 'raft-peers': [0, 2, 1].map(ipOf).join() };
  for (const server of [first, second, third]) server.start();
  await bench.logs(first, /has a different raft-peers setting/);
  bench.kill(third);
  third.settings = second.settings;
  await bench.start(first, second, third);
  await bench.logs(first, /The new group begins with the data of this directory/);
  for (const server of [first, second, third]) await bench.shows(server, 'health', { ready: 1 });
  await elect(bench, second, first, third);
  await sample.isAt(third);

  bench.begin('a server at another address replaces a member');
  const lostId = await idOf(bench, third);
  bench.kill(third);
  await bench.refusesToStart(spare, {}, /A node that joins gets the data of its group, but there is other data/);
  spare.loseDisk();
  await bench.restart(spare);
  await bench.logs(second, RegExp(`Node ${await idOf(bench, spare)} replaces node ${lostId}`));
  await bench.shows(first, 'raft', { raft_voters: 3, raft_learners: 0, [`raft_member${lostId}`]: null });

  bench.begin('a member changes its Raft port');
  await bench.restart(spare, { 'raft-port': '7777' });
  await bench.shows(first, 'raft', {
    [`raft_member${await idOf(bench, spare)}`]: /raft_port=7777,voter=1,reachable=1/,
  });
  await elect(bench, spare, first, second);
  await sample.isAt(first);
}

const CASES: Cases = {
  async 'a leader shuts down'(group, bench) {
    const { leader, follower } = group;
    const consumer = await group.client(follower);
    consumer.send('BLPOP queue 0');
    await bench.shows(leader, 'clients', { blocked_clients: 1 });
    const term = await group.number(leader, 'term');
    leader.downMs = Number.MAX_SAFE_INTEGER;
    leader.life.isStopping = true;
    bench.at(leader).send('SET saved 1', 'SHUTDOWN SAVE');
    const fromMs = bench.nowMs;
    await bench.shows(follower, 'raft', { raft_term: term + 1, raft_leader_id: /^[1-9]/ });
    bench.took('the transfer', fromMs, 0, ELECTION_MS - 10);
    await bench.until('the exit', () => (leader.life.ending === null ? 'it runs' : null));
    bench.took('the shutdown', fromMs, 0, 1000);
    const file = leader.machine.disk.files().find(([path]) => path === '/data/dump.rdb')?.[1];
    bench.require(file?.content.view().includes('saved') === true, 'dump.rdb lacks the last write');
    bench.kill(leader);
    await bench.expect(follower, ['RPUSH queue x', 1]);
    await consumer.gets("[ 'queue', 'x' ]");
    await group.counts(follower, 1, 0, 0);
  },

  async 'changes of users'(group, bench) {
    const { leader, follower, third, members } = group;
    const revision = await group.number(leader, 'users_revision');
    await Promise.all(members.map((server, i) => bench.expect(server, [`ACL SETUSER u${i} on >old &* +@all`, 'OK'])));
    for (const server of members) {
      await bench.expect(server, ['ACL USERS', /^(?=.*u0)(?=.*u1)(?=.*u2)/]);
      await bench.shows(server, 'raft', { raft_users_revision: revision + 3 });
    }
    const subscriber = await group.client(third, ['AUTH u0 old', 'OK'], ['SUBSCRIBE c', /1 ]/]);
    await bench.expect(follower, ['ACL SETUSER u0 resetchannels', 'OK']);
    await subscriber.ends();
    const patterns = Array.from({ length: 200 }, (_, i) => `~${String(i).padEnd(1000, 'x')}`);
    await bench.expect(follower, [['ACL', 'SETUSER', 'u1', ...patterns], /^ERR .*192/]);

    bench.begin('a member misses a change of users');
    const revoked = await group.client(third, ['AUTH u2 old', 'OK']);
    const heal = group.isolate(third);
    await bench.expect(leader, ['ACL SETUSER u2 resetpass >new', 'OK']);
    await bench.shows(third, 'raft', { raft_leader_id: 0 });
    await bench.expect(third, ['ACL SETUSER u2 off', /^CLUSTERDOWN/], ['CLUSTER FAILOVER', /^ERR .*in time/]);
    heal();
    await revoked.ends();

    bench.begin('ACL LOAD');
    const { disk } = third.machine;
    const file = disk.createFile('/data/users.acl');
    await bench.restart(third, { aclfile: '/data/users.acl' });
    disk.write(file, Buffer.from('user filed on nopass +get\n'), 0);
    await bench.expect(third, ['ACL LOAD', 'OK']);
    await bench.expect(leader, ['ACL USERS', "[ 'default', 'filed' ]"], ['ACL SETUSER saved on', 'OK']);
    await bench.expect(third, ['ACL SAVE', 'OK']);
    await bench.expect(leader, ['ACL DELUSER saved', 1]);
    await bench.restart(third);
    await bench.expect(third, ['ACL USERS', "[ 'default', 'filed' ]"]);
  },

  async 'the leader removes itself'(group, bench) {
    const { leader, follower, third } = group;
    const [leaderId, followerId, thirdId] = await Promise.all(group.members.map((server) => idOf(bench, server)));
    const consumer = await group.client(leader);
    consumer.send('BLPOP queue 0');
    await bench.shows(leader, 'clients', { blocked_clients: 1 });
    await bench.expect(leader, [`CLUSTER FORGET ${leaderId}`, 'OK']);
    const fromMs = bench.nowMs;
    await bench.expect(follower, ['INCR n', 1]);
    bench.took('the transfer', fromMs, 0, ELECTION_MS);
    await bench.shows(leader, 'health', { not_ready_reasons: /raft-removed/ });
    await consumer.ends();
    await bench.expect(leader, ['CLUSTER FAILOVER', /not a voter/]);
    bench.kill(leader);

    bench.begin('the last voter');
    await elect(bench, follower, third);
    await bench.expect(third, [`CLUSTER FORGET ${thirdId}`, 'OK']);
    bench.kill(third);
    await bench.expect(
      follower,
      [`CLUSTER FORGET ${followerId}`, /the last voter cannot be removed/],
      ['SENTINEL FAILOVER mymaster', /no reachable voter can take over/],
      ['INCR n', 2],
    );
    await bench.restart(follower);
    await bench.expect(follower, ['GET n', 2]);
    follower.life.hadDiskError = true;
    follower.machine.syncFailureChance = 1;
    bench.connect(follower).send('INCR n');
    await bench.shows(follower, 'raft', { raft_disk: 'failed' });
    await bench.pause(ELECTION_MS);
    await bench.expect(follower, ['INCR m', /^MISCONF/]);
    bench.kill(follower);
  },
};

export const MEMBER_DRILLS = {
  'a group is founded with data': {
    servers: () => [MEMBER, MEMBER, MEMBER, { ...MEMBER, 'raft-peers': [0, 1, 3].map(ipOf).join() }],
    script: foundAndReplace,
  },
  'members and users of a group': drillOf({ ...PEER_CASES, ...CASES }),
} satisfies Record<string, Drill>;
