/**
 * A master and a replica under kills and network faults (fault-run.ts).
 *
 *   npm run test:long -- replication-faults     100 runs, which include every fault between two Skeins. Each must heal within 10 s
 *   FAULT_RUNS=100 npx vitest run test/e2e/replication/fault-runs -t 'killed, load'       some of them
 */
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { PROPERTY_SEED as SEED } from '../../support/property-seed.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { type Fault, type Outcome, runFault } from './fault-run.ts';
import { HoldingRelay } from './holding-relay.ts';
import { KILL_FAULTS } from './kill-faults.ts';
import { LINK_FAULTS } from './link-faults.ts';
import { canMakeNamespaces, NamespaceLink } from './namespace-link.ts';
import { type Link, ServerPair } from './server-pair.ts';

/** 0 selects the short run. It shares the machine with other tests, so it does not check the recovery time. */
const RUNS = Number(process.env['FAULT_RUNS'] ?? 0);
const HEAL_MS = RUNS === 0 ? Number.POSITIVE_INFINITY : 10_000;
const REPLAY = `PROPERTY_SEED=${SEED} FAULT_RUNS=${RUNS} npx vitest run test/e2e/replication/fault-runs`;

/** For each kind of pair: its share of a long run, and its faults in the short run. */
const SKEINS = {
  share: 0.7,
  short: [
    'the master is killed and restarted, waiting, diskless',
    'the master is killed and replaced, transfer, disk',
    'the replica is killed, load, diskless',
    'cut until both time out, online',
    'nothing reaches the replica until the replica is promoted, online',
    'slow for a moment, diskless transfer',
  ],
};
const MIXED = {
  share: 0.3,
  short: [
    'the replica is killed, handshake, disk',
    'the master is killed and replaced, online, diskless',
    'nothing reaches the master for a moment, online',
  ],
};

const choice = new SeededChoice(SEED);
const outcomes: Outcome[] = [];

/** Draws `count` faults. No fault repeats until all have been drawn. */
function draw<T>(faults: readonly T[], count: number): T[] {
  const left: T[] = [];
  return Array.from({ length: count }, () => {
    if (left.length === 0) left.push(...faults);
    return left.splice(choice.between(0, left.length - 1), 1)[0];
  });
}

/** Defines a test for each fault. The tests reuse the same two servers until one fails. */
function testFaults<L extends Link>(open: () => Promise<L>, second: ServerCommand, faults: readonly Fault<L>[]): void {
  const servers = new ServerGroup();
  let pair: ServerPair<L> | null = null;
  const close = async (): Promise<void> => {
    await servers.removeAll();
    pair?.link.close();
    pair = null;
  };
  afterEach(({ task }) => (task.result?.state === 'fail' ? close() : undefined));
  afterAll(close);
  for (const fault of faults) {
    test(fault.name, async () => {
      if (pair === null) {
        pair = new ServerPair(servers, await open(), [{ command: SKEIN }, { command: second }]);
        await pair.start();
      }
      const outcome = await runFault(pair, fault);
      outcomes.push(outcome);
      expect(outcome.healMs, pair.describe()).toBeLessThan(HEAL_MS);
    });
  }
}

function testPairs<L extends Link>(open: () => Promise<L>, faults: readonly Fault<L>[]): void {
  const choose = ({ share, short }: typeof SKEINS) =>
    RUNS === 0 ? faults.filter(({ name }) => short.includes(name)) : draw(faults, Math.ceil((RUNS / 2) * share));
  describe('two Skeins', () => testFaults(open, SKEIN, choose(SKEINS)));
  // Each promotion swaps their roles.
  describeWith(['redis-server'], 'Skein and Redis', () => testFaults(open, STOCK, choose(MIXED)));
}

describe('replication recovers from kills', () => testPairs(HoldingRelay.open, KILL_FAULTS));
describe.skipIf(!canMakeNamespaces())('replication recovers from link faults (needs root, ip and nft)', () =>
  testPairs(NamespaceLink.open, LINK_FAULTS),
);

afterAll(() => {
  const sum = (figure: keyof Outcome) => outcomes.reduce((total, outcome) => total + outcome[figure], 0);
  const longest = Math.round(Math.max(...outcomes.map(({ healMs }) => healMs)));
  process.stdout.write(
    `${outcomes.length} fault runs, ${sum('answered')} writes, ${sum('lost')} without acknowledgement lost in promotions; ` +
      `equal digests after at most ${longest} ms. Again: ${REPLAY}\n`,
  );
});
