/**
 * Checks that the linearizability checkers detect real faults. Each planted fault must be found within a bounded number
 * of rounds, and a control run with the same delays but no fault must pass. FAULT_ROUNDS=200 raises the number of
 * rounds for both.
 */

import { afterEach, expect, test } from 'vitest';
import { busy, type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { counterCommand, groupCommand, type Race, race, singleKeyCommand } from '../checkers/concurrent-clients.ts';
import { expectLinearizable } from '../checkers/history.ts';
import type { StringOperation } from '../checkers/string-model.ts';
import { firstViolation } from './first-violation.ts';
import { RELEASES_ONLY_HELD } from './several-plants.ts';

const ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 150);
const CONTROL_ROUNDS = Number(process.env['FAULT_ROUNDS'] ?? 6);
const ROUND_MS = 10_000;
const MAX_STEPS = 3_000_000;

const EXECUTOR = 'src/engine/dispatch/run/executor.ts';
const RUNS = 'src/engine/dispatch/pipeline/pipeline-batch.ts';
const LATCH = 'native-free-shm/sync/latch.ts';
const OWNER = 'src/engine/dispatch/rings/run-server.ts';
const LATCHES = 'src/engine/dispatch/acquire/command-latches.ts';
/** The point just before the handler of a single command runs. */
const BEGIN = 'this.shown.touchCommand(command, args);';
/** Releases the latches but leaves them in the latch set, so that the operation continues. */
const RELEASE = 'for (const latch of this.ctx.latched.latches) if (latch.held()) latch.release();';

/** Adds a delay between each key lookup and the use of its result, to widen the race window. */
const SLOW_LOOKUP: Plant = {
  file: 'src/engine/api/operation-context.ts',
  text: 'const h = ks.find(db, this.hashes[arg], args.buf, args.starts[arg], args.ends[arg]);',
  replacement: `const h = ks.find(db, this.hashes[arg], args.buf, args.starts[arg], args.ends[arg]); ${busy(15)}`,
};
const LATCH_NOT_TAKEN: Plant[] = [
  SLOW_LOOKUP,
  {
    file: LATCHES,
    text: 'attempt.waits ? this.acquireWaiting(wanted, attempt.priority) : this.acquireSpinning(wanted)',
    replacement: 'true',
  },
  { file: LATCHES, text: 'if (this.hasReadEffects)', replacement: 'if (true)' },
  { file: LATCH, text: 'ticketsAhead(): number {', replacement: 'ticketsAhead(): number { if (this) return 0;' },
  { file: LATCH, text: 'usersAhead(): number {', replacement: 'usersAhead(): number { if (this) return 0;' },
];
const RELEASED_TOO_EARLY: Plant[] = [
  SLOW_LOOKUP,
  RELEASES_ONLY_HELD,
  { file: EXECUTOR, text: BEGIN, replacement: `${RELEASE} ${BEGIN}` },
  { file: RUNS, text: 'for (let i = from; ;) {', replacement: `${RELEASE} for (let i = from; ;) {` },
];
/** A pipeline batch releases its latches after the first command, and runs the remaining commands without them. */
const RUN_WITHOUT_LATCH: Plant[] = [
  SLOW_LOOKUP,
  RELEASES_ONLY_HELD,
  { file: RUNS, text: 'if (i === end ||', replacement: `${RELEASE} if (i === end ||` },
  { file: RUNS, text: 'executor.latched.latches[shard].isContended()', replacement: 'false' },
];
/** A writer does not wait for readers that hold the latch in shared mode. */
const SHARERS_IGNORED: Plant[] = [
  SLOW_LOOKUP,
  { file: LATCH, text: 'waitForSharers(): boolean {', replacement: 'waitForSharers(): boolean { return true;' },
];
/** The owner is often so late that the sender takes its run back. */
const SLOW_OWNER: Plant = {
  file: OWNER,
  text: 'if (!this.transport.hasSpace(',
  replacement: `if (Math.random() < 0.5) ${busy(2000)} if (!this.transport.hasSpace(`,
};
const STALE_OFFER_EXECUTED: Plant[] = [
  SLOW_OWNER,
  { file: OWNER, text: '!== offer) return;', replacement: '!== offer) sender = -1;' },
  {
    file: OWNER,
    text: 'this.answer(sender,',
    replacement: 'if (sender < 0) reply.rewind(0); else this.answer(sender,',
  },
];

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function start(plants: readonly Plant[], crossShard: 'auto' | 'ring'): Promise<ServerProcess> {
  return servers.start({ ...planted(plants), skeinOptions: { workers: 2, shards: 2, 'cross-shard': crossShard } });
}

/** A concurrent workload, and the checker for the history that its clients observe. */
interface Hunt {
  readonly crossShard: 'auto' | 'ring';
  readonly plan: (round: number) => Omit<Race, 'seed'>;
  readonly check: (operations: readonly StringOperation[]) => void;
}

const perKey = (operations: readonly StringOperation[]) => expectLinearizable(operations, undefined, MAX_STEPS);
const perGroup = (operations: readonly StringOperation[]) => expectLinearizable(operations, () => 'group', MAX_STEPS);
const names = (what: string, round: number, count: number) =>
  Array.from({ length: count }, (_, n) => `${what}:${round}:${n}`);

const COUNTERS: Hunt = {
  crossShard: 'auto',
  plan: (round) => ({ clients: 4, pipelines: 6, depth: 100, command: counterCommand(names('counter', round, 1)) }),
  check: perKey,
};
const SINGLE_KEYS: Hunt = {
  crossShard: 'auto',
  plan: (round) => ({ clients: 5, pipelines: 40, depth: 6, command: singleKeyCommand(names('single', round, 2)) }),
  check: perKey,
};
const GROUPS: Hunt = {
  crossShard: 'auto',
  plan: (round) => ({ clients: 5, pipelines: 40, depth: 3, command: groupCommand(names('group', round, 4)) }),
  check: perGroup,
};
const THROUGH_RINGS: Hunt = { ...COUNTERS, crossShard: 'ring' };

function search(
  { crossShard, plan, check }: Hunt,
  plants: readonly Plant[],
  expected: boolean,
): Promise<string | null> {
  const hunt = async (server: ServerProcess, round: number): Promise<null> => {
    check((await race(server, { ...plan(round), seed: Date.now() % 1_000_000 })).operations);
    return null;
  };
  const rounds = expected ? ROUNDS : CONTROL_ROUNDS;
  return firstViolation({ start: () => start(plants, crossShard), hunt, rounds, roundMs: ROUND_MS, expected });
}

const FAULTS: [string, string, Plant[], Hunt][] = [
  ['a latch that is not taken', 'counters', LATCH_NOT_TAKEN, COUNTERS],
  ['a latch that is not taken', 'single keys', LATCH_NOT_TAKEN, SINGLE_KEYS],
  ['a latch that is not taken', 'groups of keys', LATCH_NOT_TAKEN, GROUPS],
  ['a run of commands that loses its latch', 'counters', RUN_WITHOUT_LATCH, COUNTERS],
  ['a latch that is released before the change ends', 'counters', RELEASED_TOO_EARLY, COUNTERS],
  ['a latch that is released before the change ends', 'groups of keys', RELEASED_TOO_EARLY, GROUPS],
  ['a write beside a read', 'groups of keys', SHARERS_IGNORED, GROUPS],
  ['an owner that executes a run that was taken back', 'counters', STALE_OFFER_EXECUTED, THROUGH_RINGS],
];

test.each(FAULTS)('%s is detected: %s', async (_, __, plants, hunt) => {
  expect(await search(hunt, plants, true)).toMatch(/not linearizable/);
});

const CONTROLS: [string, Plant, Hunt][] = [
  ['counters', SLOW_LOOKUP, COUNTERS],
  ['single keys', SLOW_LOOKUP, SINGLE_KEYS],
  ['groups of keys', SLOW_LOOKUP, GROUPS],
  ['counters through rings', SLOW_OWNER, THROUGH_RINGS],
];

test.each(CONTROLS)('no violation is reported for the same delays without the fault: %s', async (_, plant, hunt) => {
  expect(await search(hunt, [plant], false)).toBe(null);
});

test('planting a fault throws if its source text is missing', () => {
  const nowhere: Plant = { file: EXECUTOR, text: 'no such text', replacement: '' };
  expect(() => planted([nowhere])).toThrow(`plant: ${EXECUTOR} has 0 times`);
});
