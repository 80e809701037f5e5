/**
 * Replicas have the data of their master after random commands: Skein and Redis in both roles, and in a chain. The data
 * is compared after every round of about a hundred commands, because later writes and flushes would hide a difference.
 *
 *   npm run test:long -- replication-random        a million commands for each chain
 */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { infoNumber } from '../../../bench/support/compare-servers.ts';
import { describeWith } from '../../support/describe-with.ts';
import { PROPERTY_SEED as SEED } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import type { Words } from '../differential/arbitrary-parts.ts';
import { TIMEOUT_MS, untilShown } from './info-waits.ts';
import { DATABASES, pipelines } from './replicated-arbitraries.ts';

const COMMANDS = Number(process.env['REPLICATED_COMMANDS'] ?? 4000);
const REPLAY = `PROPERTY_SEED=${SEED} REPLICATED_COMMANDS=${COMMANDS} npx vitest run test/e2e/replication/random-commands`;
const CLIENTS = 4;
const PIPELINE = pipelines(20);
/**
 * Filters out two commands when Redis is the master. With STOREDIST, distances that a replica recomputes may differ in
 * their last digit (docs/guide/replication.md). With BITFIELD, Redis 7.0 does not replicate the key that is created
 * before OVERFLOW FAIL rejects the write.
 */
const STOCK_PIPELINE = PIPELINE.map((commands) =>
  commands.filter((words) => !words.includes('STOREDIST') && !words.includes('FAIL')),
);

/** Each server replicates the one before it. */
const CHAINS: [string, readonly ServerCommand[]][] = [
  ['Redis follows Skein', [SKEIN, STOCK]],
  ['Skein follows Redis', [STOCK, SKEIN]],
  ['Skein follows Skein', [SKEIN, SKEIN]],
  ['Redis follows Skein, which follows Redis', [STOCK, SKEIN, STOCK]],
];

/**
 * A script that lists all expiry times, because the digest covers only whether a key has one. Times are capped at 2^53
 * ms, as Skein caps them (docs/guide/differences.md).
 */
const EXPIRIES = `local found = {}
for _, db in ipairs(ARGV) do
  redis.call('SELECT', db)
  for _, key in ipairs(redis.call('KEYS', '*')) do
    found[#found + 1] = db .. ' ' .. key .. ' ' .. math.min(redis.call('PEXPIRETIME', key), 2^53)
  end
end
return found`;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function startChain(commands: readonly ServerCommand[]): Promise<ServerProcess[]> {
  const chain: ServerProcess[] = [];
  for (const command of commands) {
    // A high hz removes expired keys quickly, so a comparison does not wait long for that.
    const options = { 'enable-debug-command': 'yes', hz: 100 };
    const server = await servers.start({ command, options, skeinOptions: { workers: 2, shards: 4 } });
    if (chain.length > 0) {
      const admin = await server.connect();
      await admin.must('REPLICAOF', '127.0.0.1', chain[chain.length - 1].port);
      await untilShown(admin, /master_link_status:up/);
    }
    chain.push(server);
  }
  return chain;
}

async function stateOf(client: RespClient) {
  const [digest, ...lists] = await client.pipeline([
    ['DEBUG', 'DIGEST'],
    ['EVAL_RO', EXPIRIES, 0, ...DATABASES],
    ['FUNCTION', 'LIST', 'WITHCODE'],
  ]);
  expect(digest).toMatch(/^[0-9a-f]{40}$/);
  const [deadlines, libraries] = lists.map((list) => (list as unknown[]).map(String).sort());
  return { digest, deadlines, libraries };
}

/** Lists the keys whose values differ, each with the commands of the round that mention it. */
async function differences(master: RespClient, replica: RespClient, sent: Words[][]): Promise<string> {
  const ask = (...command: Words) => Promise.all([master.must(...command), replica.must(...command)]);
  const lines: string[] = [];
  for (const database of DATABASES) {
    await ask('SELECT', database);
    for (const key of new Set((await ask('KEYS', '*')).flat() as string[])) {
      if (isDeepStrictEqual(...(await ask('DEBUG', 'DIGEST-VALUE', key)))) continue;
      lines.push(`${key} in database ${database}:`, ...(await ask('DUMP', key)).map((dump) => JSON.stringify(dump)));
      for (const [client, commands] of sent.entries())
        for (const words of commands) if (words.includes(key)) lines.push(`client ${client}: ${JSON.stringify(words)}`);
    }
  }
  return lines.map((line) => line.slice(0, 600)).join('\n');
}

/**
 * Redis 7.0 lets a group's count of entries read overflow, sends XGROUP SETID with the negative number, and rejects
 * that as a replica. Skein passes its master's records on unchanged, so this one error is expected of Redis in a chain
 * that starts with Redis.
 */
const OVERFLOWED_COUNT = /== CRITICAL == .* to its master: 'value for ENTRIESREAD must be positive or -1'/g;

/**
 * Waits until the replica's state equals the master's. Each attempt also rereads the master, whose keys keep expiring.
 */
async function expectSameState(master: RespClient, replica: RespClient, sent: Words[][]): Promise<void> {
  const states = () => Promise.all([stateOf(master), stateOf(replica)]);
  try {
    await waitUntil('equal data', async () => isDeepStrictEqual(...(await states())), TIMEOUT_MS / 2, 1);
  } catch (error) {
    const [expected, found] = await states();
    expect(found, `${REPLAY}\n${await differences(master, replica, sent)}\n`).toEqual(expected);
    throw error;
  }
}

describeWith(['redis-server'], `replicas have the data of their master after ${COMMANDS} random commands`, () => {
  test.each(CHAINS)('%s', async (_, commands) => {
    const chain = await startChain(commands);
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => chain[0].connect()));
    const [master, ...replicas] = await Promise.all(chain.map((server) => server.connect()));
    for (let count = 0; count < COMMANDS;) {
      const sent = await fc.sample(fc.noBias(commands[0] === STOCK ? STOCK_PIPELINE : PIPELINE), {
        seed: SEED + count,
        numRuns: CLIENTS,
      });
      await Promise.all(clients.map((client, at) => client.pipelineRaw(sent[at])));
      count += sent.flat().length;
      await master.must('SET', 'commands', count);
      for (const replica of replicas) {
        const hasAll = async () => (await replica.call('GET', 'commands')) === String(count);
        await waitUntil(`the replica has all commands; ${REPLAY}`, hasAll, TIMEOUT_MS, 1);
        await expectSameState(master, replica, sent);
      }
      for (let at = 1; at < chain.length; at++) {
        const log = chain[at].log();
        const isStockBehindStock = commands[0] === STOCK && commands[at] === STOCK;
        expect(isStockBehindStock ? log.replace(OVERFLOWED_COUNT, '') : log, REPLAY).not.toContain('CRITICAL');
      }
    }
    // A second full sync would have hidden a difference.
    for (const server of chain.slice(0, -1)) expect(await infoNumber(server, 'sync_full'), REPLAY).toBe(1);
  });
});
