/** What a follower forwards while its leader stays: session state, rights, limits, subscriptions, and the speed. */
import { PORT, type Server } from '../../server.ts';
import type { Bench, Drill } from '../bench.ts';
import { filler } from '../sample.ts';
import { type Command, type Exchange, frames, type Wire } from '../wire.ts';
import { type Cases, drillOf, elect, idOf } from './group.ts';
import { expectReports } from './reports.ts';

const SETS_SECRET = ['EVAL', "return redis.call('SET', 'secret', 1)", '0'];
/** With this election timeout, a member ticks every 25 ms, so work that waits for a tick or a heartbeat shows. */
const SLOW_ELECTION_MS = 1600;
const HEARTBEAT_MS = 100;
const SAMPLES = 7;

/**
 * Checks that commands take no longer than their messages, syncs and thread switches. The median is used, because a
 * thread now and then loses its core.
 */
async function isPrompt(bench: Bench, client: Wire, messages: number, ...commands: Command[]): Promise<void> {
  const { network, pace, servers } = bench.run.plan;
  const times: number[] = [];
  for (let i = 0; i < SAMPLES; i++) {
    await bench.pause(7);
    const fromMs = bench.nowMs;
    await client.expect(...commands.map((command): Exchange => [command, /^(?![A-Z]{3})/]));
    times.push(bench.nowMs - fromMs);
  }
  const median = times.sort((a, b) => a - b)[SAMPLES >> 1];
  const maxMs = 1 + messages * (network.latencyMs + 3 * pace.wakeMs) + 2 * servers[0].traits.syncMs;
  bench.require(median <= maxMs, `${commands} takes ${median} ms instead of at most ${maxMs}`);
}

/** Returns how often a server writes to other members while `action` runs. */
async function countWrites({ run: { network } }: Bench, from: Server, action: Promise<unknown>): Promise<number> {
  let count = 0;
  network.onWrite = ({ machine, local }) => void (count += Number(machine === from.ip && local.port !== PORT));
  await action;
  network.onWrite = null;
  return count;
}

const CASES: Cases = {
  async 'the state of a session'(group, bench) {
    const { leader, follower } = group;
    const client = await group.client(follower);
    await client.expect(
      ['CLIENT SETNAME guest', 'OK'],
      ['MULTI', 'OK'],
      ['SELECT 2', 'QUEUED'],
      ['SET k two', 'QUEUED'],
      ['EXEC', "[ 'OK', 'OK' ]"],
      ['CLIENT INFO', / db=2 /],
      ['GET k', 'two'],
    );
    await bench.expect(leader, ['CLIENT LIST', /name=guest .* db=2 .*lib-name=skein-relay lib-ver=192\.0\.2\.100:/]);
    await client.expect(['WATCH k', 'OK'], ['UNWATCH', 'OK'], ['SET k 3', 'OK']);
    await client.expect(['MULTI', 'OK'], ['INCR k', 'QUEUED'], ['EXEC', '[ 4 ]']);
    await client.expect(['WATCH k', 'OK'], ['INCR k', 5], ['MULTI', 'OK'], ['INCR k', 'QUEUED'], ['EXEC', null]);
    await client.expect(['XADD s 1 a b', '1-0'], ['XADD t 2 a b', '2-0'], ['XREAD BLOCK 20 STREAMS s t $ $', null]);
    await client.expect(['READONLY', 'OK'], ['RESET', 'RESET'], ['CLIENT CONSISTENCY', /'index'/], ['GET k', null]);
    await client.expect(['SET k 1', 'OK'], ['CLIENT SNAPSHOT ON', 'OK'], ['GET k', 1]);
    await bench.expect(leader, ['INCR k', 2]);
    await client.expect(['GET k', 1], ['MULTI', 'OK'], ['INCR k', 'QUEUED'], ['EXEC', null], ['GET k', 2]);
    for (let i = 0; i < 2; i++) await client.expect(['CLIENT ONCE session 1', 'OK'], ['INCR k', 3]);
    await client.expect(
      ['SELECT 2', 'OK'],
      ['MULTI', 'OK'],
      ['SELECT 0', 'QUEUED'],
      ['EXEC', "[ 'OK' ]"],
      ['GET k', 3],
    );
    for (const [command, reply] of [
      ['SCRIPT LOAD return', /^\[ '[0-9a-f]{40}' ]$/],
      ['PUBLISH c m', '[ 0 ]'],
      ['DBSIZE', /^\[ [1-9] ]$/],
    ] as const)
      await client.expect(['MULTI', 'OK'], [command, 'QUEUED'], ['EXEC', reply]);
    await client.expect(['HELLO 3', /^Map/], ['CLIENT TRACKING ON OPTIN', 'OK'], ['GET a', null]);
    await client.expect(['CLIENT CACHING yes', 'OK'], ['GET b', null], ['GET c', null]);
    await bench.expect(leader, ['MSET a 1 c 1', 'OK'], ['SET b 1', 'OK']);
    await client.gets(/'invalidate', \[ 'b' ] ]/);
    await client.expect(['CLIENT TRACKING OFF', 'OK'], ['CLIENT TRACKING ON BCAST PREFIX p', 'OK'], ['GET p', null]);
    await bench.expect(leader, ['SET p 1', 'OK']);
    await client.gets(/'invalidate', \[ 'p' ] ]/);
  },

  async 'what members report'(group, bench) {
    const { leader, follower, third } = group;
    await expectReports(group, [leader]);
    const [own, leaderId] = [await idOf(bench, follower), await idOf(bench, leader)];
    const applied = await group.number(leader, 'last_index');
    await bench.shows(follower, 'raft', { raft_applied_index: applied });
    const reader = await group.client(follower);
    // The group has no region 1, so a follower may lack all of its writes.
    for (const [token, node] of [
      [`0:${applied}`, own],
      [`0:${applied + 1},0:0`, leaderId],
      ['1:0', own],
      ['0:0,1:1', leaderId],
      [`${'0:0000000000000,'.repeat(511)}0:00000000000000`, own],
    ])
      await reader.expect(
        [`CLIENT CONSISTENCY AFTER ${token}`, 'OK'],
        ['CLIENT CONSISTENCY', RegExp(`'node', ${node},`)],
      );
    await reader.expect(
      ['CLIENT CONSISTENCY STALE 0', 'OK'],
      ['CLUSTER FAILOVER FORCE', /^ERR CLUSTER FAILOVER has no options/],
      ['CLUSTER FORGET 1', 'ERR Unknown node 1'],
      ['CLUSTER RAFT-JOIN x', 'ERR syntax error'],
      ['CLUSTER RAFT-JOIN PEER x', 'ERR syntax error'],
      ['CLUSTER RAFT-JOIN PEER', /"kind":"member"/],
    );
    await bench.expect(follower, ['FEED READ $', /^FEEDOFF the change feed is off at the leader/]);
    bench.kill(third);
    await expectReports(group, [leader], third);
  },

  async 'rights and wrong commands'(group, bench) {
    const { leader, follower } = group;
    await bench.expect(leader, ['ACL SETUSER ann on >pw ~open* +@all', 'OK']);
    const ann = await group.client(follower, ['AUTH ann pw', 'OK'], [SETS_SECRET, /ACL failure/]);
    await ann.expect(['MULTI', 'OK'], ['INCR open', 'QUEUED'], ['DECR open', 'QUEUED']);
    await bench.expect(leader, ['ACL SETUSER ann -decr', 'OK']);
    await ann.expect(['EXEC', /^\[ 1, .*NOPERM/s]);
    await bench.expect(leader, ['ACL SETUSER ann ~* +@all &*', 'OK']);
    await ann.expect([SETS_SECRET, 'OK']);
    await bench.configure(leader, { 'protected-mode': 'yes' });
    await bench.connect(follower).expect(['GET a', /^DENIED/], ['PING', 'PONG']);
    await bench.configure(leader, { 'protected-mode': 'no' });
    await bench.expect(
      follower,
      ['SKEIN-RELAY multi', /^NOTMEMBER/],
      ['SKEIN-RELAY adopt proof state', /^NOTMEMBER/],
      ['CLIENT CONSISTENCY STALE -1', /^ERR/],
      ['CLIENT CONSISTENCY STALE x', /^ERR value is not an integer/],
      ['CLIENT CONSISTENCY STANDARD', 'ERR syntax error'],
      ['CLIENT CONSISTENCY LEASE 1', 'ERR syntax error'],
      ['CLIENT CONSISTENCY AFTER x', 'ERR invalid token'],
      ['XREAD BLOCK 0 STREAMS secret $', /^WRONGTYPE/],
      ['XREAD STREAMS s $', null],
      ['XREAD BLOCK 1 STREAMS s 0', null],
      ['SENTINEL MYID', /^[0-9a-f]{40}$/],
      ['SENTINEL MASTER other', 'ERR No such master with that name'],
      ['MULTI', 'OK'],
      [`CLUSTER FORGET ${await idOf(bench, leader)}`, 'QUEUED'],
      ['EXEC', /cannot be changed from a script or a transaction/],
    );
    const [broken, leaver] = [await group.client(follower), await group.client(follower)];
    broken.write(`${frames('INCR n')}*1\r\n$x\r\n`);
    for (const reply of [1, /^ERR Protocol error/]) await broken.gets(reply);
    await broken.ends();
    leaver.send('INCR n', 'BLPOP queue 0', 'INCR n');
    await leaver.gets(2);
    await bench.shows(leader, 'clients', { blocked_clients: 1 });
    leaver.endpoint.shutDown();
    await leaver.ends();
    await bench.expect(leader, ['RPUSH queue x', 1], ['LLEN queue', 1], ['GET n', 2]);
  },

  async 'pauses and limits'(group, bench) {
    const { leader, follower } = group;
    const client = await group.client(follower);
    await bench.expect(follower, ['CLIENT PAUSE 99999 WRITE', 'OK'], ['GET n', null]);
    client.send('INCR n');
    await client.staysSilent(60);
    await bench.expect(follower, ['CLIENT UNPAUSE', 'OK']);
    await client.gets(1);
    const value = filler(400_000);
    await bench.expect(leader, [['SET', 'long', value], 'OK']);
    client.send(...Array(8).fill('GET long'));
    await bench.pause(150);
    const unsent = Number(/omem=([1-9]\d*)/.exec(String(await bench.at(follower).call('CLIENT LIST')))?.[1]);
    bench.require(unsent < 2 ** 21, `the follower keeps ${unsent} bytes for a client that does not read`);
    for (let i = 0; i < 8; i++) await client.gets(value);
    for (const server of [leader, follower]) {
      await bench.configure(server, { 'client-output-buffer-limit': 'normal 100kb 0 0' });
      const greedy = await group.client(follower);
      greedy.send('GET long');
      await greedy.ends();
      await bench.configure(server, { 'client-output-buffer-limit': 'normal 0 0 0' });
    }
    await bench.shows(follower, 'raft', { raft_resent_requests: 0, raft_unknown_outcomes: 0 });
  },

  async subscriptions(group, bench) {
    const { leader, follower, third } = group;
    const client = await group.client(follower, ['PSUBSCRIBE n*', /1 ]/], ['SSUBSCRIBE s', /1 ]/]);
    await bench.expect(third, ['PUBLISH news 1', 1], ['SPUBLISH s 2', 1], ['PUBSUB NUMPAT', 1]);
    await client.gets("[ 'pmessage', 'n*', 'news', '1' ]");
    await client.gets("[ 'smessage', 's', '2' ]");
    await client.expect(['PUNSUBSCRIBE', /'punsubscribe'/], ['SUNSUBSCRIBE', /'sunsubscribe'/], ['GET a', null]);
    for (const server of [leader, third]) await bench.shows(server, 'clients', { pubsub_clients: 0 });
    await client.expect(['SUBSCRIBE c', /1 ]/]);
    await bench.restart(third);
    await bench.shows(third, 'clients', { pubsub_clients: 1 });
    await elect(bench, third, leader, follower);
    await bench.expect(leader, ['PUBLISH c 3', 1]);
    await client.gets("[ 'message', 'c', '3' ]");
    // A subscriber that may have missed messages of the leader is closed.
    for (const link of bench.run.network.endpointsOf(follower.ip))
      if (link.remote.ip === third.ip && link.remote.port === PORT) link.fail('ECONNRESET');
    await client.ends();
  },

  async 'the speed of an idle group'(group, bench) {
    const { leader, follower, members } = group;
    await group.configure({ 'raft-election-timeout': String(SLOW_ELECTION_MS) });
    for (const server of members) await bench.shows(server, 'raft', { raft_election_timeout_ms: SLOW_ELECTION_MS });
    const [own, forwarded] = [await group.client(leader), await group.client(follower)];
    for (const [client, messages] of [
      [own, 4],
      [forwarded, 6],
    ] as const) {
      await isPrompt(bench, client, messages, 'INCR n');
      await isPrompt(bench, client, messages, 'GET n');
      await isPrompt(bench, client, 2 * messages, 'INCR n', 'WAIT 2 0');
    }
    const logged = await group.number(leader, 'last_index');
    await own.expect(['GET n', 4 * SAMPLES], ['CLIENT CONSISTENCY LOG', 'OK']);
    await isPrompt(bench, own, 4, 'GET n');
    const lastIndex = logged + SAMPLES;
    const fields = { raft_last_index: lastIndex, raft_commit_index: lastIndex, raft_applied_index: lastIndex };
    for (const server of members) await bench.shows(server, 'raft', { ...fields, raft_stored_index: lastIndex });
    for (const server of [leader, follower]) {
      const writes = await countWrites(bench, server, bench.pause(5 * HEARTBEAT_MS));
      const perPeer = server === leader ? writes / 2 : writes;
      bench.require(perPeer >= 3 && perPeer <= 20, `${server.name} writes ${writes} times in five heartbeats`);
    }
    const ageMs = await group.number(follower, 'data_age_ms');
    bench.require(ageMs >= 0 && ageMs < 5 * HEARTBEAT_MS, `raft_data_age_ms is ${ageMs}`);
    // The lease is the election timeout less the drift of the clocks, and begins with each heartbeat.
    const [leaseMs, maxMs] = [await group.number(leader, 'lease_ms'), (SLOW_ELECTION_MS * 0.9) / 1.1];
    bench.require(leaseMs <= maxMs && leaseMs > maxMs - 2 * HEARTBEAT_MS, `raft_lease_ms is ${leaseMs}`);
    const heal = group.isolate(leader);
    await own.expect(['CLIENT CONSISTENCY LEASE', 'OK'], ['GET n', 4 * SAMPLES], ['CLIENT CONSISTENCY INDEX', 'OK']);
    own.send('GET n');
    await own.staysSilent(50);
    heal();
    await own.gets(4 * SAMPLES);
    await bench.shows(leader, 'raft', { ...fields, raft_role: 'leader' });
  },
};

export const FORWARDING_DRILLS = { 'what a follower forwards': drillOf(CASES) } satisfies Record<string, Drill>;
