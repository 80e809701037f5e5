/** The parameters of an operator run, which are derived from its seed before the run starts. */
import type { ServerCommand } from '../../../support/server-command.ts';
import { type RunResult, runInNamespace } from '../fault-runs/run-in-namespace.ts';
import { diceFor, type Pace, pick, type RunPlan } from '../fault-runs/run-plan.ts';
import { OPERATOR_FAULTS, UPGRADE } from './operator-faults.ts';

export interface OperatorPlan extends RunPlan {
  /** The faults to inject, in order. */
  readonly kinds: readonly string[];
  /** True if `raft-peers` lists host names, and false if it lists IP addresses. */
  readonly listsNames: boolean;
  /** The version that the group starts with. Required if the plan includes an upgrade. */
  readonly previous?: ServerCommand;
}

/**
 * Node.js options that disable V8's optimizing compilers and parallel garbage collection. The processes run for only
 * seconds, so these would cost more CPU time than they save.
 */
const SHORT_LIVED = ['--no-turbofan', '--no-maglev', '--single-threaded-gc'];

/**
 * Infrequent large bursts share log entries, which keeps a run cheap. The low `crowd` limit throttles the clients on an
 * overloaded machine.
 */
const PACE: Pace = { burst: 16, burstMs: 200, crowd: 8, progress: 80 };

/**
 * Derives a plan with `count` distinct faults from `among`. An upgrade is always first, so that the other faults affect
 * the current version.
 */
export function operatorPlanOf(seed: number, count = 2, among = Object.keys(OPERATOR_FAULTS)): OperatorPlan {
  const roll = diceFor(seed, 'operator plan');
  const regions = pick(roll, [1, 1, 1, 2]);
  const settings = {
    shards: 2,
    workers: 1,
    'raft-regions': regions,
    'raft-redirect': pick(roll, regions === 1 ? ['proxy'] : ['proxy', 'moved']),
    'raft-snapshot-after': pick(roll, ['96kb', '96kb', '4mb']),
    'raft-log-keep': pick(roll, [0, 0, '1mb']),
  };
  const listsNames = roll(3) > 0;
  const deck = [...among];
  const kinds = Array.from({ length: Math.min(count, deck.length) }, () => deck.splice(roll(deck.length), 1)[0]);
  kinds.sort((a, b) => Number(b === UPGRADE) - Number(a === UPGRADE));
  const sizes = { seconds: 0, faults: kinds.length, machines: 3, members: 3, regions };
  return { seed, ...sizes, electionMs: 800, pace: PACE, nodeOptions: SHORT_LIVED, settings, kinds, listsNames };
}

export function runOperatorPlan(plan: OperatorPlan): Promise<RunResult> {
  return runInNamespace(plan, new URL('one-operator-run.ts', import.meta.url), '--mount');
}
