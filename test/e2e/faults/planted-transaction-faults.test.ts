/**
 * Checks that the transaction checkers detect real faults. Each planted fault must be found within a bounded number of
 * rounds, and the same delays without the fault must pass. FAULT_ROUNDS=200 allows more rounds.
 */
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { checkListAppend } from '../checkers/list-append.ts';
import { bankRace, listRace } from '../checkers/list-append-clients.ts';
import { firstViolation, type Hunt, startPlanted } from './first-violation.ts';
import { LAST_LATCH_NOT_TAKEN } from './several-plants.ts';

const ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 150);
const CONTROL_ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 4);
const ROUND_MS = 20_000;

const TRANSACTIONS = 'src/engine/dispatch/atomic/transactions.ts';
const INTERESTS = 'src/storage/shard/interest-table.ts';

/** Adds a delay between the commands of a transaction. */
const SLOW: Plant = {
  file: TRANSACTIONS,
  text: 'session.parked = false;\n      const start = reply.pos;',
  replacement: `session.parked = false; const start = reply.pos; ${busy(60)}`,
};
const RELEASED_BETWEEN_COMMANDS: Plant[] = [
  {
    ...SLOW,
    replacement: `session.parked = false; const start = reply.pos;
      const mine = Array.from(executor.latched.shards);
      for (const shard of mine) executor.latched.latches[shard].release();
      ${busy(60)}
      for (const shard of mine) while (!executor.latched.latches[shard].acquireSpin());`,
  },
];
const WATCHES_NOT_MARKED: Plant[] = [
  SLOW,
  {
    file: INTERESTS,
    text: 'Atomics.compareExchange(this.watchWords.i32, this.arena.word(watch, WATCH_INDEX), ticket, (ticket + 1) | 0);',
    replacement: '',
  },
];
/**
 * EXEC checks its watches before it acquires the latches. The delay must be long enough for a machine whose threads
 * share one core: there, 60 rounds with a delay of 60 µs did not find the fault.
 */
const WATCHES_READ_TOO_EARLY: Plant[] = [
  {
    file: TRANSACTIONS,
    text: 'this.collect(session, transaction);\n',
    replacement: `const early = watches.broken(session, 0); ${busy(1000)} this.collect(session, transaction);\n`,
  },
  {
    file: TRANSACTIONS,
    text: 'const broken = watches.broken(session, executor.ctx.nowMs);',
    replacement: 'const broken = early;',
  },
];

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const lists: Hunt = async (server, round) => {
  const keys = Array.from({ length: 5 }, (_, n) => `list:${round}:${n}`);
  const history = await listRace(server, { clients: 6, transactions: 50, keys, seed: Date.now() % 1_000_000 });
  return checkListAppend(history)[0]?.kind ?? null;
};

const bank: Hunt = async (server, round) => {
  const keys = Array.from({ length: 5 }, (_, n) => `account:${round}:${n}`);
  const connection = await server.connect();
  await connection.must('MSET', ...keys.flatMap((key) => [key, 1000]));
  const sums = await bankRace(server, { clients: 6, transactions: 50, keys, seed: Date.now() % 1_000_000 });
  connection.close();
  return sums.every((sum) => sum === 5000) ? null : 'money';
};

/**
 * Searches for a violation on a server with `plants`. `expected` is false for a control run, which plants only delays.
 */
const search = (hunt: Hunt, plants: readonly Plant[], rounds: number, expected: boolean) =>
  firstViolation({ start: () => startPlanted(servers, plants), hunt, rounds, roundMs: ROUND_MS, expected });

const FAULTS: [string, string, readonly Plant[], Hunt][] = [
  ['one latch of EXEC is not taken', 'appends', [SLOW, ...LAST_LATCH_NOT_TAKEN], lists],
  ['one latch of EXEC is not taken', 'the bank', [SLOW, ...LAST_LATCH_NOT_TAKEN], bank],
  ['the latches are released between commands', 'appends', RELEASED_BETWEEN_COMMANDS, lists],
  ['the latches are released between commands', 'the bank', RELEASED_BETWEEN_COMMANDS, bank],
  ['watches are not marked', 'appends', WATCHES_NOT_MARKED, lists],
  ['watches are not marked', 'the bank', WATCHES_NOT_MARKED, bank],
  ['watches are read before the latches are taken', 'appends', WATCHES_READ_TOO_EARLY, lists],
];

test.each(FAULTS)('the planted fault "%s" is detected by %s', async (_, __, plants, hunt) => {
  expect(await search(hunt, plants, ROUNDS, true)).not.toBe(null);
});

test.each([
  ['appends', lists],
  ['the bank', bank],
] as [string, Hunt][])('no violation is reported for the same delay without a fault: %s', async (_, hunt) => {
  expect(await search(hunt, [SLOW], CONTROL_ROUNDS, false)).toBe(null);
});
