/** The tables and the conclusions of `skein tune`, as text. */
import { percent } from '../../diagnosis/evidence-text.ts';
import { SATURATED } from '../../diagnosis/limit.ts';
import type { Trial } from './comparison.ts';
import { SETTLING_MS } from './load-generator.ts';
import { median, mediansOf } from './rounds.ts';
import type { Findings } from './settings-search.ts';
import { DURABILITIES, durabilityLines, TUNED } from './trial-settings.ts';
import { changeOf, type Goal, spreadOf, verdictOf } from './verdict.ts';

const NOISY = 0.1;

const signed = (change: number) => `${change < 0 ? '-' : '+'}${percent(change)}`;
const isSaturated = ({ runs }: Trial) => mediansOf(runs).generatorBusy > SATURATED;

/** Returns the cells of the result table, with the header row first. Each trial is compared with the first trial. */
export function trialCells(trials: readonly Trial[], goal: Goal): string[][] {
  const [base] = trials;
  const head = [
    'workers',
    'shards',
    'routing',
    'cross',
    'fsync',
    'commands/s',
    'p50 ms',
    'p99 ms',
    'CPU us',
    'noise',
    goal.name,
  ];
  const rows = trials.map((trial) => {
    const { perSecond, p50Ms, p99Ms, cpuMicros } = mediansOf(trial.runs);
    const change = signed(changeOf(trial, base, goal));
    const isClear = verdictOf(trial, base, goal) !== 'unclear';
    return [
      ...TUNED.map((name) => String(trial.settings[name])),
      trial.settings.fsync,
      `${Number(perSecond.toPrecision(3)).toLocaleString('en')}${isSaturated(trial) ? '*' : ' '}`,
      ...[p50Ms, p99Ms, cpuMicros].map((figure) => figure.toFixed(2)),
      percent(spreadOf(trial, goal)),
      trial === base ? '' : isClear ? change : `(${change})`,
    ];
  });
  return [head, ...rows];
}

/**
 * Formats a table as one line per row, with right-aligned cells. There must be at least one row, and all rows must have
 * the same length.
 */
export function aligned(cells: readonly string[][]): string[] {
  const widths = cells[0].map((_, column) => Math.max(...cells.map((row) => row[column].length)));
  return cells.map((row) =>
    row
      .map((cell, column) => cell.padStart(widths[column]))
      .join('  ')
      .trimEnd(),
  );
}

/** Returns the conclusion: the settings in which the winner differs and what it gains, or that the baseline wins. */
export function winnerText({ baseline, winner, change }: Findings, goal: Goal): string {
  if (change === null) return `The baseline wins: no other settings had clearly better ${goal.name}.`;
  const changed = TUNED.filter((name) => winner[name] !== baseline[name]);
  const settings = changed.map((name) => `${name} ${winner[name]} instead of ${baseline[name]}`);
  return `Winner: ${settings.join(', ')}. In the final check: ${goal.name} ${signed(change)}.`;
}

/** Returns notes on what other fsync policies would gain, each with what it risks. */
export function durabilityNotes({ policies: [own, ...others] }: Findings, goal: Goal): string[] {
  const order = Object.keys(DURABILITIES);
  return others.map((trial) => {
    const { fsync } = trial.settings;
    const side = order.indexOf(fsync) < order.indexOf(own.settings.fsync) ? 'safer' : 'LESS SAFE';
    const effect =
      verdictOf(trial, own, goal) === 'unclear'
        ? 'no clear difference'
        : `${goal.name} ${signed(changeOf(trial, own, goal))}`;
    return `${durabilityLines(fsync).at(-1)} is ${side} (${DURABILITIES[fsync]}): ${effect}.`;
  });
}

/** Returns the reasons to doubt the result. */
export function doubtsOf({ trials, skipped, winner, baseline }: Findings, goal: Goal): string[] {
  const noise = median(trials.map((trial) => spreadOf(trial, goal)));
  const runMs = median(trials.flatMap(({ runs }) => runs.map((run) => (1000 * run.commands) / run.perSecond)));
  const doubts: [applies: boolean, text: string][] = [
    [
      noise > NOISY,
      `Runs of the same server varied by ${percent(noise)}, which hides smaller gains. Stop other programs, or raise --seconds.`,
    ],
    [
      trials.some(isSaturated),
      'In rows with * the load generator was saturated: the server may be faster than they show. Raise --load-threads if cores are idle, or compare with --goal cpu.',
    ],
    [
      winner.workers < baseline.workers,
      'The load generator shared the cores with the server, which favours fewer workers. If your clients run on other machines, more workers may be faster.',
    ],
    [
      runMs < SETTLING_MS / 2,
      'The runs were too short for the server to warm up and spread its connections. Raise --seconds.',
    ],
    [skipped.length > 0, `Skipped for lack of time: ${skipped.join(', ')}. Raise --seconds.`],
  ];
  return doubts.filter(([applies]) => applies).map(([, text]) => text);
}

/**
 * Returns lines that are safe to paste into any configuration file: none changes durability, or makes the server refuse
 * its data set.
 */
export function configLines({ winner }: Findings): string[] {
  return [
    `# skein tune, measured with ${durabilityLines(winner.fsync).join(', ')}`,
    ...TUNED.filter((name) => name !== 'shards').map((name) => `${name} ${winner[name]}`),
    '# For a new data set only. An existing one must keep its number of shards.',
    `# shards ${winner.shards}`,
  ];
}
