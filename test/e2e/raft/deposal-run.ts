/**
 * Test scenario: a leader loses its followers while it withholds every kind of output until the commit. The followers
 * then elect a new leader, which the old leader must follow.
 */
import { expect } from 'vitest';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import type { ServerProcess, StartOptions } from '../../support/server-process.ts';
import { ask, type RaftGroup, raftInfo } from './raft-group.ts';
import { dataOf } from './same-data.ts';

/**
 * Election timeouts for successive attempts. On a slow machine the leader may step down before the commands arrive, and
 * the run is then repeated with the next timeout.
 */
const ELECTION_TIMEOUTS_MS = [1000, 4000, 8000];
const LIBRARY = "#!lua name=lost\nredis.register_function('lost', function() return 1 end)";

type Step = readonly [command: string | Command, outcome: Reply];

/** Maps each connection to what it sends while the followers are running. The last command may block. */
const BEFORE: Record<string, readonly string[]> = {
  served: ['BLPOP queue 0'],
  moved: ['BLMOVE b a LEFT LEFT 0'],
  unserved: ['BLPOP never 0'],
  // The hash tag puts the stream in a shard with uncommitted writes.
  streamReader: ['XREAD BLOCK 0 STREAMS {kept}stream $'],
  logReader: ['CLIENT CONSISTENCY LOG'],
};
const BLOCKED = { served: 'closed', moved: 'closed', unserved: 'CLUSTERDOWN', streamReader: 'UNBLOCKED' };

/** Maps each connection to the pipeline that it sends after the leader has lost its followers. */
const LONELY: Record<string, readonly Step[]> = {
  mixed: [
    ['SET kept lost', 'UNKNOWN'],
    ['PING', 'PONG'],
    ['GET kept', 'TRYAGAIN'],
    ['LLEN kept', 'TRYAGAIN'],
    ['SET kept other NX', 'TRYAGAIN'],
    ['CLIENT REPLY ON', 'OK'],
    [['SET', 'large', 'x'.repeat(100_000)], 'UNKNOWN'],
    ['GET large', 'TRYAGAIN'],
    ['LPOP list', 'UNKNOWN'],
    ['DBSIZE', 'TRYAGAIN'],
    [['FUNCTION', 'LOAD', LIBRARY], 'UNKNOWN'],
  ],
  pusher: [
    ['RPUSH queue x', 'UNKNOWN'],
    ['RPUSH b x', 'UNKNOWN'],
  ],
  transaction: [
    ['MULTI', 'OK'],
    ['MSET c 1 d 1', 'QUEUED'],
    ['PUBLISH news written', 'QUEUED'],
    ['EXEC', 'UNKNOWN'],
  ],
  script: [[['EVAL', "return redis.call('INCR', 'counter')", 0], 'UNKNOWN']],
  reader: [['GET quiet', 'TRYAGAIN']],
  logReader: [['GET quiet', 'TRYAGAIN']],
  idleWriter: [['DEL absent', 'TRYAGAIN']],
};

const wordsOf = (command: string | Command): Command => (typeof command === 'string' ? command.split(' ') : command);
const shortly = (reply: Reply): Reply => (reply instanceof ReplyError ? reply.message.split(' ')[0] : reply);

/** Runs the scenario, and throws if the leader violates a guarantee. `start` contains the leader's start options. */
export async function runDeposal(group: RaftGroup, start: Partial<StartOptions> = {}): Promise<void> {
  for (const timeoutMs of ELECTION_TIMEOUTS_MS) {
    const options = {
      workers: 2,
      'raft-wait': 3000,
      'raft-election-timeout': timeoutMs,
      'notify-keyspace-events': 'KEA',
    };
    const leader = await group.add(options, start);
    await ask(leader, 'MSET', 'kept', 'old', 'quiet', 'old');
    await ask(leader, 'RPUSH', 'list', 'x');
    const committed = await dataOf(leader);
    await Promise.all([1, 2].map(() => group.add({ ...options, workers: 1 })));
    await group.untilVoters(3);
    await group.untilApplied();
    if (await checkHeldOutput(group, leader)) return checkRebuild(group, leader, committed);
    await group.removeAll();
  }
  throw new Error('the leader always stepped down too early');
}

/**
 * Kills the followers and checks the replies that the leader withheld. Returns false if the leader stepped down before
 * all commands had run.
 */
async function checkHeldOutput(group: RaftGroup, leader: ServerProcess): Promise<boolean> {
  const names = [...new Set([...Object.keys(BEFORE), ...Object.keys(LONELY)])];
  const clients = Object.fromEntries(
    await Promise.all(names.map(async (name) => [name, await leader.connect()] as const)),
  );
  const term = (await raftInfo(leader))['raft_term'];
  const subscriber = await leader.connect(3);
  subscriber.send('PSUBSCRIBE *\r\nSUBSCRIBE news\r\n');
  const early = new Map(Object.entries(BEFORE).map(([name, all]) => [name, clients[name].pipeline(all.map(wordsOf))]));
  for (const replies of early.values()) replies.catch(() => {});
  const leads = async (): Promise<boolean> => {
    const info = await raftInfo(leader);
    return info['raft_role'] === 'leader' && info['raft_term'] === term;
  };
  await group.until('blocked clients', async () => {
    const isReady =
      /blocked_clients:4/.test(String(await ask(leader, 'INFO', 'clients'))) && subscriber.pushes.length === 2;
    return isReady || !(await leads());
  });
  await Promise.all(group.others(leader).map((node) => node.kill()));
  if (!(await leads())) return false;
  const lonely = Object.entries(LONELY);
  const replies = await Promise.all(
    lonely.map(([name, steps]) => clients[name].pipeline(steps.map(([sent]) => wordsOf(sent)))),
  );
  if (JSON.stringify(replies).includes('CLUSTERDOWN')) return false;
  for (const [i, [name, steps]] of lonely.entries())
    expect(replies[i].map(shortly), `replies of ${name}`).toEqual(steps.map(([, outcome]) => outcome));
  for (const [name, outcome] of Object.entries(BLOCKED))
    expect((await early.get(name)!.catch(() => ['closed'])).map(shortly), `replies of ${name}`).toEqual([outcome]);
  await subscriber.call('PING').catch(() => {});
  expect(subscriber.pushes.slice(2), 'pushes').toEqual([]);
  return true;
}

async function checkRebuild(group: RaftGroup, old: ServerProcess, committed: string | null): Promise<void> {
  old.signal('SIGSTOP');
  const others = await Promise.all(group.nodes.filter((node) => node !== old).map((node) => group.restart(node)));
  await group.until('a read of the next leader', async () => (await ask(others[0], 'GET', 'kept')) === 'old');
  old.signal('SIGCONT');
  await group.untilApplied();
  expect(await dataOf(old), 'data of the deposed leader').toBe(committed);
  await group.until('the old leader leads again', async () => {
    await ask(old, 'CLUSTER', 'FAILOVER');
    return (await raftInfo(old))['raft_role'] === 'leader';
  });
  await group.until('a write', async () => (await ask(old, 'SET', 'kept', 'old')) === 'OK');
  await group.untilApplied();
  expect(await Promise.all(others.map(dataOf)), 'data after its next term').toEqual([committed, committed]);
}
