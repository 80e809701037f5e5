/**
 * Checks that the script checkers detect real faults. Each planted fault must be found within a bounded number of
 * rounds, and the same delays without the fault must pass. FAULT_ROUNDS=200 allows more rounds.
 */
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { checkListAppend } from '../checkers/list-append.ts';
import { scriptBank, scriptRace } from '../checkers/script-race.ts';
import { firstViolation, type Hunt, startPlanted } from './first-violation.ts';
import { BUSY_LATCH_NOT_TAKEN, LAST_LATCH_NOT_TAKEN } from './several-plants.ts';

const ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 150);
const CONTROL_ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 4);
const ROUND_MS = 20_000;

const SCRIPTS = 'src/engine/dispatch/atomic/scripts.ts';
const TAKE_BACK = 'this.logs[shard].undo();\n      ctx.spaces[shard].undo();';
const BEFORE_A_CALL =
  'const command = (known as Command | null | undefined) ?? this.executor.commands.lookup(args);\n    const refusal = this.refuse(command, args) ?? this.refuseByPlacement(command!, args);';

/** Adds a delay between the commands of a script. */
const SLOW: Plant = { file: SCRIPTS, text: BEFORE_A_CALL, replacement: `${busy(60)} ${BEFORE_A_CALL}` };
const RELEASED_BETWEEN_CALLS: Plant[] = [
  {
    ...SLOW,
    replacement: `const mine = Array.from(this.compound.latched.shards).sort((a, b) => a - b);
      for (const shard of mine) this.executor.latched.latches[shard].release();
      ${busy(60)}
      for (const shard of mine) while (!this.executor.latched.latches[shard].acquireSpin());
      ${BEFORE_A_CALL}`,
  },
];
const ONE_SHARD_NOT_UNDONE: Plant[] = [
  SLOW,
  {
    file: 'src/engine/dispatch/run/compound-operation.ts',
    text: TAKE_BACK,
    replacement: `if (i === 0) { this.logs[shard].keep(); ctx.spaces[shard].keep(); continue; } ${TAKE_BACK}`,
  },
];
const ONE_BLOCK_NOT_UNDONE: Plant[] = [
  SLOW,
  {
    file: 'native-free-shm/snapshots/undo-log.ts',
    text: 'if ((states[entry] & OLD) !== 0) this.restore(entry);',
    replacement: `{
      const spared = states.findIndex((state) => (state & OLD) !== 0);
      if ((states[entry] & OLD) !== 0 && entry !== spared) this.restore(entry);
    }`,
  },
];

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const lists: Hunt = async (server, round) => {
  const seed = Date.now() % 1_000_000;
  const plan = { clients: 6, transactions: 300, lists: 5, prefix: `list:${round}`, seed };
  return checkListAppend(await scriptRace(server, plan))[0]?.kind ?? null;
};

const bank: Hunt = async (server, round) => {
  const accounts = Array.from({ length: 5 }, (_, n) => `account:${round}:${n}`);
  const connection = await server.connect();
  await connection.must('MSET', ...accounts.flatMap((account) => [account, 1000]));
  connection.close();
  const plan = { clients: 6, transactions: 300, accounts, seed: Date.now() % 1_000_000 };
  const statements = await scriptBank(server, plan);
  return statements.every(({ sum, min }) => sum === 5000 && min >= 0) ? null : 'money';
};

/**
 * Searches for a violation on a server with `plants`. `expected` is false for a control run, which plants only delays.
 */
const search = (hunt: Hunt, plants: readonly Plant[], rounds: number, expected: boolean) =>
  firstViolation({ start: () => startPlanted(servers, plants), hunt, rounds, roundMs: ROUND_MS, expected });

const FAULTS: [string, string, readonly Plant[], Hunt][] = [
  ['one latch of the declared keys is not taken', 'appends', [SLOW, ...LAST_LATCH_NOT_TAKEN], lists],
  ['one latch of the declared keys is not taken', 'the bank', [SLOW, ...LAST_LATCH_NOT_TAKEN], bank],
  ['the busy latch of an undeclared key is not taken', 'appends', [SLOW, ...BUSY_LATCH_NOT_TAKEN], lists],
  ['the busy latch of an undeclared key is not taken', 'the bank', [SLOW, ...BUSY_LATCH_NOT_TAKEN], bank],
  ['the latches are released between calls', 'appends', RELEASED_BETWEEN_CALLS, lists],
  ['the latches are released between calls', 'the bank', RELEASED_BETWEEN_CALLS, bank],
  ['the undo leaves out one shard', 'appends', ONE_SHARD_NOT_UNDONE, lists],
  ['the undo leaves out one shard', 'the bank', ONE_SHARD_NOT_UNDONE, bank],
  ['the undo leaves out one block', 'the bank', ONE_BLOCK_NOT_UNDONE, bank],
];

test.each(FAULTS)('the planted fault "%s" is detected by %s', async (_, __, plants, hunt) => {
  expect(await search(hunt, plants, ROUNDS, true)).not.toBe(null);
});

test.each([
  ['appends', lists],
  ['the bank', bank],
] as [string, Hunt][])('no violation is reported for the same delays without a fault: %s', async (_, hunt) => {
  expect(await search(hunt, [SLOW], CONTROL_ROUNDS, false)).toBe(null);
});
