/**
 * Requests that are unanswered when their leader is lost. Each must run exactly once and get its real reply, or fail as
 * docs/guide/raft.md says under "When the outcome is unknown".
 */
import { hash } from 'node:crypto';
import { tagOfSession } from '../../../../../src/features/raft/failover/fatal-requests.ts';
import type { Server } from '../../server.ts';
import type { Drill } from '../bench.ts';
import { filler } from '../sample.ts';
import type { Exchange, Wire } from '../wire.ts';
import { type Cases, drillOf, ELECTION_MS, elect, type Group } from './group.ts';

const INCREMENT = ['EVAL', "return redis.call('INCRBY', KEYS[1], 5)", '1', 'script'];
/** Longer than any delay of a request on its way to the leader's worker. */
const ARRIVAL_MS = 40;
/** A worker counts as stuck after this time at the earliest. */
const STUCK_MS = 5000;

/** Requests of each form, with the replies that they get whatever happens to their leader. Each has its own client. */
const EXACT: readonly (readonly Exchange[])[] = [
  [
    ['SET a 1', 'OK'],
    ['GET a', 1],
    ['INCR a', 2],
    ['INCR a', 3],
    ['LPUSH a x', /^WRONGTYPE/],
    ['STRLEN a', 1],
    ['DECRBY a 5', -2],
  ],
  [
    ['MULTI', 'OK'],
    ['INCR t', 'QUEUED'],
    ['INCR t', 'QUEUED'],
    ['EXEC', '[ 1, 2 ]'],
  ],
  [[INCREMENT, 5]],
  [
    ['RPUSH queue x y', 2],
    ['BLPOP queue 0', "[ 'queue', 'x' ]"],
  ],
];

/** Connects the clients of EXACT. Returns the function that sends their requests and checks the replies. */
async function prepareExact(group: Group, home: Server): Promise<() => Promise<unknown>> {
  const clients = await Promise.all(EXACT.map(() => group.client(home)));
  return () => Promise.all(clients.map((client, i) => client.expect(...EXACT[i])));
}

const EXACT_DATA: readonly Exchange[] = [
  ['MGET a t script', "[ '-2', '2', '5' ]"],
  ['LRANGE queue 0 -1', "[ 'y' ]"],
];

/** Sends a request to the leader, and waits until the followers have stored its log entry. */
async function replicate({ bench, follower, third }: Group, send: () => void): Promise<void> {
  const storedAt = ({ life }: Server): number => life.raft!.regions.all[0].status.stored;
  const before = Math.max(storedAt(follower), storedAt(third));
  send();
  await bench.until('the log entry', () => [follower, third].find((one) => storedAt(one) <= before)?.name ?? null);
}

/** Checks that a connection is closed without a further reply. */
async function isClosed(client: Wire): Promise<void> {
  await client.ends();
  client.hasNoInput();
}

const OF_THE_LEADER: Cases = {
  async 'no write has left the leader'(group, bench) {
    const { leader, follower } = group;
    const play = await prepareExact(group, leader);
    const [reader, inline, silent, leaver] = await Promise.all(Array.from({ length: 4 }, () => group.client(leader)));
    const watcher = await group.client(leader, ['WATCH w', 'OK'], ['MULTI', 'OK'], ['SET w 1', 'QUEUED']);
    const selecting = await group.client(leader, ['SET old 1', 'OK']);
    const once = await group.client(leader, ['CLIENT ONCE session 1', 'OK']);
    const subscriber = await group.client(leader, ['SUBSCRIBE news', /1 ]/]);
    const announcer = await group.client(leader, ['MULTI', 'OK'], ['INCR n', 'QUEUED'], ['PUBLISH news 1', 'QUEUED']);
    await bench.expect(leader, ['WAIT 2 0', 2]);
    const heal = group.isolate(leader);
    inline.write('INCR inline\r\n');
    silent.send('CLIENT REPLY SKIP', 'SET gone 1');
    leaver.send('SET gone 2');
    const replies = Promise.all([
      play(),
      inline.gets(1),
      reader.expect(['GET old', 'new']),
      watcher.expect(['EXEC', null]),
      selecting.expect(['SET gone 3', /^TRYAGAIN/], ['SELECT 1', 'OK'], ['SET gone 4', /^TRYAGAIN/]),
      once.expect(['SET gone 5', /^TRYAGAIN/]),
      announcer.expect(['EXEC', /^\[ 1, [01] ]$/]),
      isClosed(silent),
    ]);
    await bench.shows(leader, 'raft', { raft_leader_id: 0, raft_state: 'following' });
    await bench.logs(leader, /lost leadership with uncommitted writes/);
    subscriber.hasNoInput();
    leaver.endpoint.close();
    await bench.eventually(follower, 'SET old new', 'OK');
    heal();
    await replies;
    await bench.expect(leader, ...EXACT_DATA, ['MGET inline n w gone', "[ '1', '1', null, null ]"]);
    await group.counts(leader, EXACT[0].length + 7, 0, 0);
    await bench.shows(leader, 'errorstats', { errorstat_TRYAGAIN: 'count=3' });
  },

  async 'the leader does not learn of a commit'(group, bench) {
    const { leader } = group;
    const first = await group.client(leader);
    const second = await group.client(leader, ['MULTI', 'OK'], ['INCR t', 'QUEUED'], ['INCR u', 'QUEUED']);
    const waiter = await group.client(leader, ['SET s 1', 'OK'], ['WAIT 2 0', 2]);
    const heal = group.isolate(leader, true);
    // A leader has at most two uncommitted log entries, so it keeps all later writes to itself.
    await replicate(group, () => first.send('INCR n'));
    await replicate(group, () => second.send('EXEC'));
    first.send('GET n', 'INCR n');
    waiter.send('WAIT 3 600');
    await bench.shows(leader, 'raft', { raft_state: 'following' });
    heal();
    for (const reply of [1, 1, 2]) await first.gets(reply);
    await second.gets('[ 1, 1 ]');
    await waiter.gets(/^[12]$/);
    await first.expect(['MGET n t u', "[ '2', '1', '1' ]"]);
    await group.counts(leader, 2, 2, 0);
  },

  async 'raft-wait ends first'(group, bench) {
    const { leader } = group;
    const [writer, reader, consumer, tail] = await Promise.all(Array.from({ length: 4 }, () => group.client(leader)));
    await bench.configure(leader, { 'raft-wait': '100' });
    await bench.expect(leader, ['RPUSH queue x', 1], ['WAIT 2 0', 2]);
    const heal = group.isolate(leader);
    const fromMs = bench.nowMs;
    consumer.send('BLPOP queue 0');
    await Promise.all([
      writer.expect(['INCR n', /^UNKNOWN/]),
      reader.expect(['GET n', /^TRYAGAIN/]),
      tail.expect(['XADD s 1 a b', /^UNKNOWN/], ['XREAD BLOCK 0 STREAMS s $', /^UNBLOCKED/]),
      isClosed(consumer),
    ]);
    // The leader steps down after two election timeouts without a response.
    bench.took('the errors', fromMs, 2 * ELECTION_MS + 50, 3 * ELECTION_MS + 100);
    await group.counts(leader, 0, 0, 3);
    await bench.configure(leader, { 'raft-wait': '-1' });
    heal();
  },

  async 'a planned transfer'(group, bench) {
    const { leader, follower, third } = group;
    const consumers = [await group.client(leader), await group.client(third)];
    const play = await prepareExact(group, leader);
    const caller = await group.client(third, [['EVAL', 'return 7', '0'], 7]);
    const fromMs = bench.nowMs;
    for (const consumer of consumers) consumer.send('BLPOP empty 0.8', 'EXISTS empty');
    await bench.pause(300);
    await Promise.all([elect(bench, follower, leader, third), bench.pause(bench.choice.between(0, 20)).then(play)]);
    for (const consumer of consumers) {
      await consumer.gets(null);
      bench.took('a timeout of 800 ms', fromMs, 790, 1050);
      await consumer.gets(0);
    }
    await caller.expect([`EVALSHA ${hash('sha1', 'return 7')} 0`, 7]);
    await bench.expect(third, ...EXACT_DATA);
    bench.require(!bench.hasLogged(leader, /uncommitted writes/), 'the former leader loads its data again');
    await group.counts(leader, 0, /^/, 0);
    await group.counts(third, 2, 0, 0);
  },
};

const OF_A_FOLLOWER: Cases = {
  async 'the replies are lost with the leader'(group, bench) {
    const { leader, follower } = group;
    const long = filler(70_000);
    await bench.expect(leader, [['SET', 'long', long], 'OK'], [['RPUSH', 'list', long], 1]);
    const play = await prepareExact(group, follower);
    const clients = await Promise.all(Array.from({ length: 5 }, () => group.client(follower)));
    const [consumer, reader, popper, publisher, killer] = clients;
    const cache = await group.client(follower, ['HELLO 3', /^Map/], ['CLIENT TRACKING ON', 'OK'], ['GET c', null]);
    const fails = group.lose('replies');
    publisher.send('PUBLISH news 1');
    cache.send('INCR c');
    const replies = Promise.all([
      play(),
      consumer.expect(['EXISTS list later', /^[01]$/], ['BLPOP later 0', "[ 'later', 'x' ]"]),
      reader.expect(['GET long', /^TRYAGAIN/], ['INCR r', 1], ['GET r', 1]),
      popper.expect(['LPOP list', long]),
      killer.expect(['SCRIPT KILL', /^UNKNOWN/]),
      isClosed(publisher),
    ]);
    await bench.shows(leader, 'clients', { blocked_clients: 1 });
    await bench.expect(leader, ['RPUSH later x y', 2]);
    for (const [command, reply] of EXACT_DATA) await bench.eventually(leader, command, reply);
    await bench.eventually(leader, 'EXISTS r c list', 2);
    await bench.pause(ARRIVAL_MS);
    bench.kill(leader);
    fails();
    await replies;
    for (const message of [/'invalidate', null/, 1, /'invalidate', null/]) await cache.gets(message);
    await bench.expect(follower, ...EXACT_DATA, ['LLEN later', 1], ['MGET r c', "[ '1', '1' ]"]);
    await group.counts(follower, 1, EXACT[0].length + 9, 2);
    await bench.shows(follower, 'errorstats', { errorstat_TRYAGAIN: 'count=1', errorstat_UNKNOWN: 'count=2' });
  },

  async 'the requests are lost with the leader'(group, bench) {
    const { leader, follower } = group;
    const play = await prepareExact(group, follower);
    const watch: Exchange[] = [
      ['WATCH w', 'OK'],
      ['MULTI', 'OK'],
      ['SET w 1', 'QUEUED'],
    ];
    const watcher = await group.client(follower, ...watch);
    const once = await group.client(follower, ['CLIENT ONCE session 1', 'OK'], ...watch);
    const viewer = await group.client(follower, ['CLIENT SNAPSHOT ON', 'OK'], ['GET v', null]);
    const caller = await group.client(follower);
    const sha = await caller.call(['SCRIPT', 'LOAD', "return redis.call('INCR', 'called')"]);
    const fails = group.lose('requests');
    const replies = Promise.all([
      play(),
      watcher.expect(['EXEC', null]),
      once.expect(['EXEC', /^TRYAGAIN The watched keys were lost/]),
      viewer.expect(['GET v', /^SNAPSHOT/]),
      caller.expect([`EVALSHA ${sha} 0`, 1]),
    ]);
    await bench.pause(ARRIVAL_MS);
    bench.kill(leader);
    fails();
    await replies;
    await viewer.expect(['GET v', /^SNAPSHOT/], ['CLIENT SNAPSHOT OFF', 'OK'], ['SET v 1', 'OK']);
    await bench.expect(follower, ...EXACT_DATA, ['EXISTS w', 0]);
    await group.counts(follower, 10, 0, 0);
  },

  async 'only the links break'(group, bench) {
    const { leader, follower } = group;
    const [writer, consumer, reader] = await Promise.all(Array.from({ length: 3 }, () => group.client(follower)));
    let fails = group.lose('replies');
    writer.send('INCR n');
    await bench.eventually(leader, 'GET n', 1);
    fails();
    await writer.gets(1);
    await writer.expect(['GET n', 1]);
    for (const client of [consumer, reader]) await client.expect(['GET n', 1]);
    fails = group.lose('requests');
    writer.send('INCR n', 'GET n');
    consumer.send('BLPOP queue 0');
    reader.send('GET twice');
    await bench.pause(ARRIVAL_MS);
    const again = bench.intercept(follower, leader, 'twice');
    const fromMs = bench.nowMs;
    fails();
    (await again).reset();
    await reader.gets(/^TRYAGAIN The leader was lost twice/);
    await writer.gets(/^UNKNOWN/);
    bench.took('the wait for a new leader', fromMs, 500, 500 + ELECTION_MS);
    await writer.gets(1);
    await isClosed(consumer);
    await reader.expect(['GET n', 1]);
    await group.counts(follower, 3, 1, 2);
  },

  async 'the leader is deposed and answers'(group, bench) {
    const { leader, follower, third } = group;
    const play = await prepareExact(group, follower);
    for (const server of [follower, third]) group.stall(server, 'raft', 4 * ELECTION_MS);
    const fromMs = bench.nowMs;
    await play();
    await bench.logs(leader, /lost leadership with uncommitted writes/);
    bench.took('the replies', fromMs, 4 * ELECTION_MS, 16 * ELECTION_MS);
    await bench.expect(follower, ...EXACT_DATA);
    await group.counts(follower, 0, /^/, 0);
  },

  async 'the leader is stuck in a request'(group, bench) {
    const { leader, follower } = group;
    await bench.configure(leader, { 'busy-reply-threshold': '1000' });
    const [culprit, innocent] = [
      await group.client(follower, ['CLIENT SETNAME culprit', 'OK']),
      await group.client(follower),
    ];
    await culprit.expect(['GET n', null]);
    const sessions = leader.life.workers.flatMap(({ clients }) => [...clients.sessions()]);
    const session = sessions.find(({ name }) => name === 'culprit')!;
    // No handler hangs in a simulation, so the worker stops between two tasks while it shows the connection as running.
    session.server.features.raft!.runningTag(session.server.thread)[0] = tagOfSession(session);
    group.stall(leader, 'shard', 10 * STUCK_MS);
    culprit.send('INCR n');
    innocent.send('INCR n');
    await culprit.staysSilent(STUCK_MS - 500);
    await culprit.gets(/^ERR The leader was stuck or failed in a request of this connection/);
    await innocent.gets(1);
    await culprit.expect(['INCR n', 2]);
    await bench.logs(leader, /This node lets other members lead meanwhile/);
    bench.kill(leader);
  },

  async 'the leader is cut off'(group, bench) {
    const { leader, follower } = group;
    const play = await prepareExact(group, follower);
    const leaver = await group.client(follower);
    const heal = group.isolate(leader);
    const fromMs = bench.nowMs;
    leaver.send('SET gone 1');
    await bench.pause(ARRIVAL_MS);
    leaver.endpoint.shutDown();
    await play();
    bench.took('the grace period of the former leader', fromMs, 1000, 1000 + 6 * ELECTION_MS);
    await isClosed(leaver);
    heal();
    await bench.expect(leader, ...EXACT_DATA, ['EXISTS gone', 0]);
  },
};

export const LEADER_CHANGE_DRILLS = {
  'clients of a leader that is deposed': drillOf(OF_THE_LEADER),
  'clients of a follower that loses its leader': drillOf(OF_A_FOLLOWER),
} satisfies Record<string, Drill>;
