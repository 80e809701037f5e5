/** Distinguishes real performance differences from measurement noise. */
import type { Trial } from './comparison.ts';
import type { Run } from './load-generator.ts';
import { median } from './rounds.ts';

/** The goals that can be optimized. `sign` is 1 if more is better. */
export const GOALS = {
  throughput: { figure: 'perSecond', sign: 1, name: 'throughput' },
  p99: { figure: 'p99Ms', sign: -1, name: 'p99' },
  cpu: { figure: 'cpuMicros', sign: -1, name: 'CPU per command' },
} as const satisfies Record<string, { figure: keyof Run; sign: number; name: string }>;

export type Goal = (typeof GOALS)[keyof typeof GOALS];

/**
 * Smaller changes count as noise, because two processes with identical settings consistently differ by a few percent.
 */
const MIN_CHANGE = 0.05;
/** At most one in this many rounds may contradict the overall direction of a change. */
const ROUNDS_PER_EXCEPTION = 8;

const statsOf = ({ runs }: Trial, { figure }: Goal) => runs.map((run) => run[figure]);

/** Returns the relative change between the medians: 0.1 is 10 % more than `base`. */
export function changeOf(trial: Trial, base: Trial, goal: Goal): number {
  return median(statsOf(trial, goal)) / median(statsOf(base, goal)) - 1;
}

/** Returns half the range of the runs, as a share of their median. */
export function spreadOf(trial: Trial, goal: Goal): number {
  const stats = statsOf(trial, goal);
  return (Math.max(...stats) - Math.min(...stats)) / 2 / median(stats);
}

/**
 * Compares two trials round by round. It is 'unclear' if the change is below MIN_CHANGE, or too many rounds disagree.
 */
export function verdictOf(trial: Trial, base: Trial, goal: Goal): 'better' | 'worse' | 'unclear' {
  const change = changeOf(trial, base, goal);
  const others = statsOf(base, goal);
  const against = statsOf(trial, goal).filter((figure, round) => (figure - others[round]) * change <= 0).length;
  if (!(Math.abs(change) >= MIN_CHANGE) || against > others.length / ROUNDS_PER_EXCEPTION) return 'unclear';
  return change * goal.sign > 0 ? 'better' : 'worse';
}

/** Returns the first trial, unless another one is clearly better. */
export function winnerOf([base, ...others]: readonly Trial[], goal: Goal): Trial {
  const gain = (trial: Trial) => goal.sign * changeOf(trial, base, goal);
  return (
    others.filter((trial) => verdictOf(trial, base, goal) === 'better').sort((a, b) => gain(b) - gain(a))[0] ?? base
  );
}
