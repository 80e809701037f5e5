/**
 * Measures the AOF size after many cross-shard transactions, and the restart time after the server is killed.
 *
 *   npm run bench -- restart [--transactions 1000000] [--rounds 3]
 *     [--shards 1,2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { sumOf } from '../../src/tools/tune/workload.ts';
import type { Command } from '../../test/support/resp-client.ts';
import { cpuMicros } from '../support/compare-servers.ts';
import {
  chooseServers,
  LINEUP_OPTIONS,
  type RunningServer,
  SETTINGS_NOTE,
  SHARD_COUNTS,
  withServers,
} from '../support/lineup.ts';
import { ResultPage } from '../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../support/run-options.ts';
import { sendAll } from '../support/server-data.ts';

const CONNECTIONS = 4;
const TRANSACTIONS_PER_WRITE = 16;
const USERS = 100_000;
const COUNTERS = Array.from({ length: 1024 }, (_, i) => `c:${i}`);
const VALUE = 'v'.repeat(100);

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    transactions: { type: 'string', default: '1000000' },
    rounds: { type: 'string', default: '3' },
  },
});
const transactions = positiveNumber('transactions', values.transactions);
const rounds = positiveNumber('rounds', values.rounds);

function transaction(n: number): Command[] {
  const [user, counter] = [n % USERS, COUNTERS[n % COUNTERS.length]];
  return [['MULTI'], ['HSET', `u:${user}`, 'a', VALUE], ['ZADD', 'recent', n, user], ['INCR', counter], ['EXEC']];
}

function* commandsOf(connection: number): Iterable<Command> {
  for (let n = connection; n < transactions; n += CONNECTIONS) yield* transaction(n);
  // Wait for the AOF, because with `everysec` Redis and Valkey can acknowledge a command before they have written it.
  yield ['WAITAOF', 1, 0, 0];
}

/** Sends the transactions and kills the server. Returns the bytes of all files in its directory. */
async function writeJournal({ process: server }: RunningServer): Promise<number> {
  const pipeline = TRANSACTIONS_PER_WRITE * transaction(0).length;
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, i) => sendAll(server, commandsOf(i), pipeline)));
  await server.kill();
  const files = readdirSync(server.directory, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  return sumOf(files.map(({ parentPath, name }) => statSync(join(parentPath, name)).size));
}

/** Starts the server again, and kills it. Throws if a transaction is missing. */
async function restart({ name, process: killed }: RunningServer): Promise<{ seconds: number; cpuSeconds: number }> {
  const server = await killed.restart();
  try {
    const cpuSeconds = cpuMicros(server.pid) / 1e6;
    const client = await server.connect();
    const found = sumOf(((await client.must('MGET', ...COUNTERS)) as (string | null)[]).map(Number));
    if (found !== transactions) throw new Error(`${name} has ${found} of ${transactions} transactions`);
    return { seconds: server.readyMs / 1000, cpuSeconds };
  } finally {
    await server.kill();
  }
}

const specs = await chooseServers(values, [1, ...SHARD_COUNTS]);
const page = new ResultPage('restart', 'AOF size and restart time');
const ratio = `× ${specs[0].name}`;
page.add(
  '',
  SETTINGS_NOTE,
  `${CONNECTIONS} connections send ${transactions.toLocaleString('en')} transactions, ${TRANSACTIONS_PER_WRITE} at a time. Each contains an HSET of ${VALUE.length} bytes, a ZADD and an INCR, on three keys.`,
  `Then the server is killed. The restart time includes process startup, and the files are read from the page cache. Medians of ${rounds} restarts.`,
  '',
  tableHead(['', 'bytes per transaction', ratio, 'restart, s', ratio, 'restart CPU, s', ratio]),
);
await withServers(specs, {}, async (servers) => {
  const bytes = await runInterleaved(servers, 1, writeJournal);
  const restarts = (await runInterleaved(servers, rounds, restart)).map((runs) => mediansOf(runs));
  const rows = restarts.map(({ seconds, cpuSeconds }, i) => [bytes[i][0] / transactions, seconds, cpuSeconds]);
  for (const [i, row] of rows.entries())
    page.add(tableLine([specs[i].name, ...row.flatMap((value, at) => [fixed(value), fixed(value / rows[0][at])])]));
});
page.save();
