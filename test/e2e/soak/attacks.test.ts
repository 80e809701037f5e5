/**
 * Runs all attacks at once against a server with a small heap. It must stay up, keep its keys and serve a well-behaved
 * client. Each attack runs once, or again and again for the given time:
 *
 *   ATTACK_SECONDS=600 npx vitest run test/e2e/soak/attacks --testTimeout=1200000
 */
import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor } from '../../support/wait-until.ts';
import { ATTACKS, type Attack, type Target } from './attacks.ts';

const SECONDS = Number(process.env['ATTACK_SECONDS'] ?? 0);
const PASSWORD = 'secret';
/** The keys fill half of maxmemory. */
const KEYS = 5_000;
const VALUE = 'v'.repeat(10_000);
const OUTPUT_LIMITS = 'normal 16mb 0 0 pubsub 16mb 0 0';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function login(server: ServerProcess, resp: 2 | 3 = 2): Promise<RespClient> {
  const client = await server.connect();
  await client.must('HELLO', resp, 'AUTH', 'default', PASSWORD);
  return client;
}

async function startTarget(): Promise<{ server: ServerProcess; target: Target }> {
  const httpPort = await freePort();
  const server = await servers.start({
    command: SKEIN,
    nodeOptions: ['--max-old-space-size=256'],
    options: {
      appendonly: 'yes',
      maxmemory: '100mb',
      'maxmemory-policy': 'allkeys-lru',
      requirepass: PASSWORD,
      'client-output-buffer-limit': OUTPUT_LIMITS.split(' '),
      'notify-keyspace-events': 'KEA',
      // On a loaded machine any script can be slow. The high threshold makes other clients wait for it instead of
      // getting BUSY.
      'busy-reply-threshold': 600_000,
    },
    skeinOptions: { 'http-port': httpPort },
  });
  const target = { port: server.port, httpPort, password: PASSWORD, userWithoutRights: 'nobody', largeKey: 'large' };
  const client = await login(server);
  await client.must('ACL', 'SETUSER', target.userWithoutRights, 'on', `>${PASSWORD}`);
  await client.must('SET', target.largeKey, Buffer.alloc(1 << 20));
  await client.pipeline(Array.from({ length: KEYS }, (_, index) => ['SET', `key:${index}`, VALUE]));
  return { server, target };
}

/** Runs the attack at least once, and repeats it for ATTACK_SECONDS. Returns the number of runs. */
async function repeat(attack: Attack, target: Target, server: ServerProcess): Promise<number> {
  const end = performance.now() + SECONDS * 1000;
  let rounds = 0;
  do {
    await attack(target, rounds++);
    await pauseFor(100);
  } while (server.running && performance.now() < end);
  return rounds;
}

/** Reads and writes until `isOver`, and checks each reply. */
async function behaveWell(client: RespClient, isOver: () => boolean): Promise<{ turns: number; slowestMs: number }> {
  let turns = 0;
  let slowestMs = 0;
  while (!isOver()) {
    const start = performance.now();
    const [value, count] = await client.pipeline([
      ['GET', `key:${turns % KEYS}`],
      ['INCR', 'turns'],
    ]);
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - start));
    expect([String(value) === VALUE, count]).toEqual([true, ++turns]);
    await pauseFor(5);
  }
  return { turns, slowestMs };
}

test('no attack crashes the process, evicts a key or harms another client', async () => {
  const { server, target } = await startTarget();
  const client = await login(server);
  const subscriber = await login(server, 3);
  await subscriber.must('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'quiet:');
  const subscribed = subscriber.pipeline([['PING']]);
  subscriber.send('SUBSCRIBE news\r\n');
  await subscribed;

  let over = false;
  const attacks = Promise.all(
    Object.entries(ATTACKS).map(async ([name, attack]) => [name, await repeat(attack, target, server)]),
  ).finally(() => {
    over = true;
  });
  const [rounds, answers] = await Promise.all([attacks, behaveWell(client, () => over)]).catch((error) => {
    throw new Error(`${error}\n${server.log().slice(-4000)}`, { cause: error });
  });

  expect(String(await client.must('INFO', 'stats'))).toContain('evicted_keys:0\r\n');
  const keys = Array.from({ length: KEYS }, (_, index) => `key:${index}`);
  expect(await client.must('EXISTS', target.largeKey, ...keys)).toBe(KEYS + 1);
  expect(await client.must('PUBLISH', 'news', 'hello')).toBe(1);
  expect(subscriber.isLost).toBe(false);
  if (SECONDS > 0) console.log({ ...answers, rounds: Object.fromEntries(rounds) });
});
