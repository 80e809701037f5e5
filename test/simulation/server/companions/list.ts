/**
 * A *companion* is a part of the product that some seeds run beside the ordinary load, with its own actions and its own
 * oracle. Its draws are independent of the rest of the plan.
 */
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Plan, Round, Step } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { AclChanges } from './acl.ts';
import { Archive } from './archive.ts';
import { FeedConsumer } from './feed.ts';
import { JoinedProcess } from './joined-process.ts';
import { Observer } from './observer.ts';
import { SingleBackups } from './single-backups.ts';

export interface Companion {
  /** Is told of each process that has begun to serve. */
  onReady?(life: Life): void;
  /** Is told of each process that has ended. */
  onEnd?(life: Life): void;
  beginRound?(): void;
  /** Starts one action during the load. */
  act(choice: SeededChoice): void;
  /** Called when the faults are over and the servers work. Must end all actions, and close all connections. */
  endRound(): Promise<void>;
  /** Runs the oracle, when all requests of the round have their outcomes. */
  check?(): void;
}

interface CompanionKind {
  new (run: Run): Companion;
  readonly actionsPerRound: number;
  /** Returns true if the product supports the companion on the plan's servers. */
  fits(plan: Plan): boolean;
  /** Returns the plan with the settings and the clients that the companion needs. */
  prepare(plan: Plan, choice: SeededChoice): Plan;
}

export const COMPANIONS = {
  ACL: AclChanges,
  'change feed': FeedConsumer,
  archive: Archive,
  'single backups': SingleBackups,
  'joined process': JoinedProcess,
  observer: Observer,
} satisfies Record<string, CompanionKind>;

export type CompanionName = keyof typeof COMPANIONS;
export const COMPANION_NAMES = Object.keys(COMPANIONS) as CompanionName[];

/** A block has each topology and health once. Of this many blocks, the first ones have one companion each. */
const [BLOCK_SEEDS, CYCLE_BLOCKS] = [8, 10];
/** The chance of each companion in any other seed, so that they also meet each other. */
const EXTRA_CHANCE = 0.04;
/** An action follows a step of the load by at most this long. */
const ACTION_DELAY_MS = 5;

export function withCompanions(plain: Plan): Plan {
  const choice = new SeededChoice(plain.seed + 119);
  const due = COMPANION_NAMES[Math.floor(plain.seed / BLOCK_SEEDS) % CYCLE_BLOCKS];
  const names = COMPANION_NAMES.filter(
    (name) => (choice.chance(EXTRA_CHANCE) || name === due) && COMPANIONS[name].fits(plain),
  );
  const withActions = (round: Round): Round => {
    const actions = names.flatMap((name) =>
      Array.from({ length: COMPANIONS[name].actionsPerRound }, (): Step => {
        const atMs = choice.one(round.steps).atMs + ACTION_DELAY_MS * choice.fraction() ** 2;
        return { atMs, kind: 'companion', name, seed: choice.between(0, 2 ** 30) };
      }),
    );
    return { ...round, steps: [...round.steps, ...actions].sort((a, b) => a.atMs - b.atMs) };
  };
  const plan = names.reduce((one, name) => COMPANIONS[name].prepare(one, choice), plain);
  return { ...plan, features: [...plan.features, ...names], rounds: plan.rounds.map(withActions) };
}

export function startCompanions(run: Run): Map<CompanionName, Companion> {
  const names = COMPANION_NAMES.filter((name) => run.plan.features.includes(name));
  return new Map(names.map((name) => [name, new COMPANIONS[name](run)]));
}
