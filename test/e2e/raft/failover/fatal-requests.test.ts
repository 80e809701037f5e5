/** A request that stalls or terminates its leader must not do the same to the whole group. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../../support/planted-server.ts';
import type { ServerProcess } from '../../../support/server-process.ts';
import { ClientGroup, errorLike } from '../client-group.ts';
import { ask } from '../raft-group.ts';

const FATAL_REQUESTS: Plant[] = [
  {
    file: 'src/commands/strings/string-edit.ts',
    text: 'return reply.integer(added);',
    replacement: "if (args.text(2) === 'silently') process.kill(process.pid, 'SIGKILL'); throw new Error('planted');",
  },
  { file: 'src/features/raft/node/raft-thread.ts', text: 'MAX_SCRIPT_MS = 60_000', replacement: 'MAX_SCRIPT_MS = 0' },
];
const NEVER_LEADS: Plant = {
  file: 'src/features/raft/node/node-network.ts',
  text: 'return this.thread.isStuck ||',
  replacement: 'return true ||',
};
const NOT_RESENT = errorLike(/^ERR The leader was stuck or failed/);

const group = new ClientGroup();
let leader: ServerProcess;
let follower: ServerProcess;

beforeAll(async () => {
  for (let i = 0; i < 2; i++) await group.add({ workers: 2 }, planted(FATAL_REQUESTS));
  follower = await group.add({}, planted([NEVER_LEADS]));
  await group.untilVoters(3);
});
beforeEach(async () => {
  [leader] = await group.roles();
  await ask(leader, 'FLUSHALL');
  await group.untilApplied();
});
afterEach(() => group.heal());
afterAll(() => group.removeAll());

test('a write that fails in its leader is not resent, unlike the requests of other clients', async () => {
  const [client, other] = [await group.connect(follower), await group.connect(follower)];
  const popped = other.call('BRPOP', 'jobs', 0);
  await group.until('it blocks', async () => String(await ask(leader, 'INFO')).includes('blocked_clients:1'));
  expect(await client.call('APPEND', 'a', 'loudly')).toEqual(NOT_RESENT);
  expect([await client.call('LPUSH', 'jobs', 'x'), await popped]).toEqual([1, ['jobs', 'x']]);
  expect(group.running).toHaveLength(2);
});

test('a write that kills its leader silently is resent once', async () => {
  const reply = (await group.connect(follower)).call('APPEND', 'a', 'silently');
  await group.until('two leaders have died', () => group.running.length === 1);
  for (const node of group.nodes.filter(({ running }) => !running)) await group.restart(node);
  expect(await reply).toEqual(errorLike(/^TRYAGAIN/));
  expect([await ask(follower, 'GET', 'a'), group.running.length]).toEqual([null, 3]);
});

test('a script that writes and then loops is not resent', async () => {
  expect(await ask(follower, 'EVAL', "redis.call('INCR', 'n') while true do end", 0)).toEqual(NOT_RESENT);
  expect(await ask(follower, 'INCR', 'n')).toBe(1);
  await leader.kill();
});

test.each(['SHUTDOWN NOSAVE', 'SIGTERM'])('a busy script is not resent after %s', async (how) => {
  const operator = await group.connect(leader);
  await operator.call('CONFIG', 'SET', 'busy-reply-threshold', 100);
  const reply = ask(follower, 'EVAL', "redis.call('INCR', 'n') while true do end", 0);
  await group.until('the script is busy', () => leader.log().includes('A slow script'));
  if (how === 'SIGTERM') leader.signal(how);
  else operator.send(`${how}\r\n`);
  expect(await reply).toEqual(NOT_RESENT);
  expect(await ask(follower, 'INCR', 'n')).toBe(1);
});

test("a script of the leader's own client is not resent if it ends after the election", async () => {
  const script = "redis.call('INCR', 'n') local began = os.clock() while os.clock() - began < 15 do end";
  expect(await ask(leader, 'EVAL', script, 0)).toEqual(NOT_RESENT);
  expect(await ask(follower, 'INCR', 'n')).toBe(1);
});
