/**
 * Checks that the races of blocked clients detect real faults. Each planted fault must be found within a bounded number
 * of rounds, and the same delay without the fault must pass. FAULT_ROUNDS=200 allows more rounds.
 */
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, within } from '../../support/wait-until.ts';
import { blockingRace, stealingRace } from '../checkers/blocking-race.ts';

const ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 150);
const ROUND_MS = 10_000;

const LISTENERS = 'src/engine/dispatch/modification-notifier.ts';
const RECORDS = 'src/engine/stats/client-records.ts';
const CLAIM = 'return Atomics.compareExchange(this.i32, index, ticket, ticket | 1) === ticket;';
const SERVE = 'this.readyKeys.serve();';

const SLOW_SERVING: Plant[] = [{ file: LISTENERS, text: SERVE, replacement: `${busy(100)} ${SERVE}` }];
const CLAIM_NOT_EXCHANGED: Plant[] = [
  {
    file: RECORDS,
    text: CLAIM,
    replacement: `if (Atomics.load(this.i32, index) !== ticket) return false;
      ${busy(1000)} Atomics.store(this.i32, index, ticket | 1); return true;`,
  },
];
const SERVED_AFTER_RELEASE: Plant[] = [
  {
    file: LISTENERS,
    text: SERVE,
    replacement: `const { latches } = this.readyKeys.executor.latching;
      const mine = Array.from(this.readyKeys.latched.shards);
      for (const shard of mine) latches[shard].release();
      ${busy(100)}
      for (const shard of mine) while (!latches[shard].acquireSpin());
      ${SERVE}`,
  },
];

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function start(plants: readonly Plant[]): Promise<ServerProcess> {
  return servers.start({ ...planted(plants), skeinOptions: { workers: 2, shards: 4 } });
}

type Hunt = (server: ServerProcess, round: number) => Promise<boolean>;

const elements: Hunt = async (server, round) => {
  const race = { keys: 4, producers: 6, consumers: 4, elements: 50, prefix: `list:${round}` };
  const { lost, doubled } = await blockingRace(server, race);
  return lost.length + doubled.length > 0;
};

const thieves: Hunt = async (server, round) => (await stealingRace(server, `list:${round}`, 20)) > 0;

/** Returns whether a violation was found within the rounds. A crashed server or a hung client counts as one. */
async function isSeen(hunt: Hunt, plants: readonly Plant[], rounds: number, roundMs: number): Promise<boolean> {
  const server = await start(plants);
  for (let round = 0; round < rounds; round++) {
    try {
      if (await within('one round', hunt(server, round), roundMs)) return true;
    } catch (error) {
      if (/one round|waited|ECONN|connection closed/.test(String(error)) || !server.running) return true;
      throw error;
    }
  }
  return false;
}

test.each([
  ['a claim is not a compare-exchange', CLAIM_NOT_EXCHANGED, elements],
  ['waiters are served after the latch was released', SERVED_AFTER_RELEASE, thieves],
] as [string, Plant[], Hunt][])('the checker detects a planted fault: %s', async (_, plants, hunt) => {
  expect(await isSeen(hunt, plants, ROUNDS, ROUND_MS)).toBe(true);
});

test.each([
  ['elements', elements],
  ['thieves', thieves],
] as [string, Hunt][])('the checker reports nothing for the same delay without a fault: %s', async (_, hunt) => {
  expect(await isSeen(hunt, SLOW_SERVING, 2, TIMEOUT_MS)).toBe(false);
});
