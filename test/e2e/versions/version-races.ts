/**
 * Concurrent workloads for snapshots, versions and retried requests. Each returns the violation that it observed, or
 * null.
 */

import type { Reply } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';

const ACCOUNTS = 6;
const BALANCE = 1000;

/** Sends semicolon-separated commands in one pipeline. Returns the last reply. */
export async function line(client: RespClient, text: string): Promise<Reply> {
  return (await client.pipeline(text.split('; ').map((command) => command.split(' ')))).at(-1)!;
}

/** Runs `work` on `count` connections, spread over the servers. */
export function withClients<T>(
  servers: readonly ServerProcess[],
  count: number,
  work: (client: RespClient, n: number) => Promise<T>,
): Promise<T[]> {
  return Promise.all(
    Array.from({ length: count }, async (_, n) => {
      const client = await servers[n % servers.length].connect();
      return work(client, n).finally(() => client.close());
    }),
  );
}

/**
 * Runs bank transfers that read all accounts one by one and then set two of them. The total stays constant only if
 * snapshots are consistent and write conflicts are detected.
 */
export async function snapshotBank(
  servers: readonly ServerProcess[],
  name: string,
  transfers: number,
): Promise<string | null> {
  const accounts = Array.from({ length: ACCOUNTS }, (_, n) => `${name}:${n}`);
  await withClients(servers, 1, (client) => client.must('MSET', ...accounts.flatMap((account) => [account, BALANCE])));
  const violations = await withClients(servers, 6, async (client, n) => {
    const roll = dice(n * 7919);
    for (let done = 0; done < transfers;) {
      await client.must('CLIENT', 'SNAPSHOT', 'ON');
      const balances: number[] = [];
      for (const account of accounts) balances.push(Number(await client.must('GET', account)));
      if (balances.reduce((a, b) => a + b) !== ACCOUNTS * BALANCE) return `balances ${balances}`;
      const from = roll(ACCOUNTS);
      const to = (from + 1 + roll(ACCOUNTS - 1)) % ACCOUNTS;
      const amount = 1 + roll(99);
      const writes = `SET ${accounts[from]} ${balances[from] - amount}; SET ${accounts[to]} ${balances[to] + amount}`;
      const reply = await line(client, `MULTI; ${writes}; EXEC`);
      if (Array.isArray(reply)) done++;
      else if (reply !== null) return `EXEC replied ${JSON.stringify(reply)}`;
    }
    return null;
  });
  return violations.find((one) => one !== null) ?? null;
}

const SET_IF_VERSION = `if redis.call('OBJECT', 'VERSION', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1`;

/** Clients increment a counter with compare-and-set on versions. */
export async function versionCounter(
  servers: readonly ServerProcess[],
  key: string,
  steps: number,
): Promise<string | null> {
  await withClients(servers, 4, async (client) => {
    for (let done = 0; done < steps;) {
      const [version, value] = await client.pipeline([
        ['OBJECT', 'VERSION', key],
        ['GET', key],
      ]);
      done += Number(await client.must('EVAL', SET_IF_VERSION, 1, key, String(version), Number(value) + 1));
    }
  });
  const [total] = await withClients(servers, 1, (client) => client.must('GET', key));
  return Number(total) === 4 * steps ? null : `counted to ${total}`;
}

/**
 * Sends request `number` of a CLIENT ONCE session, which increments the session's counter as a command, a script or a
 * transaction. With exactly-once execution, the reply equals `number`.
 */
export async function countOnce(client: RespClient, session: string, number: number): Promise<Reply> {
  const key = `count:${session}`;
  const requests: Command[][] = [
    [['INCR', key]],
    [['EVAL', "return redis.call('INCR', ARGV[1])", 0, key]],
    [['MULTI'], ['INCR', key], ['INCR', `${key}:other`], ['EXEC']],
  ];
  const reply = (await client.pipeline([['CLIENT', 'ONCE', session, number], ...requests[number % 3]])).at(-1)!;
  return Array.isArray(reply) ? reply[0] : reply;
}

/** Two connections send each request at the same time. */
export async function doubledRequests(
  servers: readonly ServerProcess[],
  session: string,
  requests: number,
): Promise<string | null> {
  const clients = [await servers[0].connect(), await servers.at(-1)!.connect()];
  for (let number = 1; number <= requests; number++) {
    const replies = await Promise.all(clients.map((client) => countOnce(client, session, number)));
    if (replies.some((reply) => reply !== number)) return `request ${number} got ${JSON.stringify(replies)}`;
  }
  return null;
}
