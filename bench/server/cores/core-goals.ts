/** The goals of cores.ts, which were set for two cores, and the tables that compare the results with them. */
import { tableHead, tableLine } from '../../support/run-options.ts';
import { type CoreLoad, GUIDE_TITLE, MEMTIER_TITLE, type Rival, titleOf } from './core-loads.ts';
import { type Measured, type Results, type Role, ratioText, ratioTo, shareText } from './core-results.ts';

/** A server, and the bound for its figure. Without a bound, the figure is only shown. */
type Target = readonly [role: Role, bound?: number];

export interface Goal {
  readonly load: string;
  /** The baseline of a throughput ratio, whose bounds are minimums. Null for the latch share, which has a maximum. */
  readonly baseline: Role | null;
  /** Describes the figure, if it is not just the ratio to the baseline. */
  readonly figure?: string;
  /** The targets with the default number of shards, and with 16. */
  readonly usual?: Target;
  readonly sixteen?: Target;
}

const BASELINES: Partial<Record<Role, string>> = {
  'one worker': '× one worker',
  processes: '× one process per core',
  peer: '× the better peer',
};

function forBoth(load: string, baseline: Rival, usual?: number, sixteen?: number): Goal {
  return { load, baseline, usual: ['default', usual], sixteen: ['16 shards', sixteen] };
}

function latchGoal(load: string, maxShare: number): Goal {
  const figure = 'share of the time that one busy worker holds the busiest latch';
  return { load, baseline: null, figure, sixteen: ['one worker, 16 shards', maxShare] };
}

export const RING_GOALS: readonly Goal[] = ['GET -P 128', 'SET -P 128'].map((load) => ({
  load,
  baseline: 'default',
  figure: '`cross-shard ring` × the default',
  usual: ['ring', 0.6],
}));

/** The goals for the scaling of writes. `--only goals` measures just what they need. */
export const WRITE_GOALS: readonly Goal[] = [
  forBoth('SET -P 128', 'processes', 0.85, 0.75),
  forBoth('SET -P 128', 'one worker'),
  latchGoal('SET -P 128', 0.05),
  forBoth('SET with a replica that only receives -P 128', 'one worker'),
  forBoth('SET with keyspace events -P 128', 'one worker', 1.25, 1.25),
  forBoth('SET beside a tracking client -P 128', 'one worker', 1.25, 1.25),
  ...['SET with a replica that only receives -P 128', 'MSET of 5 -P 16'].map((load) => latchGoal(load, 0.08)),
  forBoth('SET and GET 1:10, Zipf keys -P 128', 'processes', 0.85, 0.75),
  ...RING_GOALS,
  { load: MEMTIER_TITLE, baseline: 'peer', usual: ['default', 1] },
  { load: GUIDE_TITLE, baseline: 'peer', usual: ['default'] },
];

/** Returns the goals that are part of the definition of a load. */
export function goalsOfLoad(load: CoreLoad): Goal[] {
  return Object.entries(load.goal ?? {}).map(([rival, min]) => ({
    load: titleOf(load),
    baseline: rival as Rival,
    usual: ['default', min],
  }));
}

/** Returns the roles of the servers that must be measured with a load to evaluate the goals. */
export function rolesFor(goals: readonly Goal[], title: string): Role[] {
  return goals
    .filter(({ load }) => load === title)
    .flatMap(({ baseline, usual, sixteen }) => [baseline, usual?.[0], sixteen?.[0]].flatMap((role) => role ?? []));
}

/** Returns the figure and its goal. The comparison uses the rounded figure, so that the two cells never disagree. */
function targetCells({ baseline }: Goal, target: Target | undefined, all: readonly Measured[], absent: string) {
  if (target === undefined) return ['', ''];
  const [role, bound] = target;
  const own = all.find((one) => one.role === role);
  const format = baseline === null ? shareText : ratioText;
  const text = own === undefined ? absent : format(baseline === null ? own.latchShare : ratioTo(baseline, own, all));
  if (bound === undefined) return [text, ''];
  const excess = Number.parseFloat(text) - Number.parseFloat(format(bound));
  const isMissed = baseline === null ? excess > 0 : excess < 0;
  return [text, `${baseline === null ? '≤' : '≥'} ${format(bound)}${isMissed ? ': **missed**' : ''}`];
}

/**
 * Returns a table with a row for each goal. `shards` is the default number of shards. `skipped` maps a load that could
 * not be measured to the reason.
 */
export function goalTable(
  goals: readonly Goal[],
  results: Results,
  shards: number,
  skipped: ReadonlyMap<string, string> = new Map(),
): string[] {
  const hasSixteen = goals.some(({ sixteen }) => sixteen !== undefined);
  const rows = goals.map((goal) => {
    const { load, baseline, figure, usual, sixteen } = goal;
    const cells = (hasSixteen ? [usual, sixteen] : [usual]).flatMap((target) =>
      targetCells(goal, target, results.get(load) ?? [], skipped.get(load) ?? '–'),
    );
    return tableLine([load, figure ?? BASELINES[baseline!]!, ...cells]);
  });
  const head = ['load', 'figure', `default (${shards} shards)`, 'goal', ...(hasSixteen ? ['16 shards', 'goal'] : [])];
  return rows.length === 0 ? [] : [tableHead(head), ...rows];
}
