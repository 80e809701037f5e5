/**
 * Measures the tail latency of a constant load while one server goes through rewrites, mass expiry, a full cache and
 * other events. Unlike the other benchmarks, it keeps automatic snapshots and rewrites on, and has no warm-up.
 *
 *   npm run bench -- latency [--only <events>] [--servers <servers>] [--rounds 5] [--seconds 15] [--keys 5000000]
 *     [--rate 20000] [--shards 2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 *
 * `--only` and `--servers` are regular expressions that match titles. The first two events always run. Each round
 * takes about five minutes for each server.
 */
import { parseArgs } from 'node:util';
import { median, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { phaseChart } from '../../support/charts.ts';
import { chooseServers, LINEUP_OPTIONS } from '../../support/lineup.ts';
import { conditions, ResultPage } from '../../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';
import { type EventResult, runEvents } from './event-runs.ts';
import { CONNECTIONS, VALUE_BYTES } from './open-loop.ts';
import { EVENTS, eventNotes, FIRST_SECONDS, STEADY } from './server-events.ts';

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    only: { type: 'string', default: '' },
    servers: { type: 'string', default: '' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '15' },
    keys: { type: 'string', default: '5000000' },
    rate: { type: 'string', default: '20000' },
  },
});
const rounds = positiveNumber('rounds', values.rounds);
const seconds = Math.ceil(positiveNumber('seconds', values.seconds));
const keys = positiveNumber('keys', values.keys);
const perSecond = positiveNumber('rate', values.rate);
const events = EVENTS.filter((one) => [FIRST_SECONDS, STEADY].includes(one) || one.title.match(values.only));
const specs = (await chooseServers(values)).filter(({ name }) => name.match(values.servers));
const names = specs.map(({ name }) => name);
/** Indexed by server, round and event. */
const results = await runInterleaved(specs, rounds, (spec) => runEvents(spec, { keys, perSecond, seconds, events }));
const page = new ResultPage('latency', 'Latency during background work');

/** Computes a figure from the result of an event, and the result of the steady load in the same round. */
type Figure = (result: EventResult, steady: EventResult) => number;

const P999: Figure = ({ p999Ms }) => p999Ms;
const worst = (figures: readonly number[]): number => Math.max(...figures);

/** Returns a figure of an event for each server, combined over the rounds. */
function figuresOf(event: number, figure: Figure, combine = median): number[] {
  return results.map((all) => combine(all.map((round) => figure(round[event], round[events.indexOf(STEADY)]))));
}

/** Returns an event's goal in ms, and whether a Skein server misses it. A ratio refers to the better peer's median. */
function goalCell(event: number, figures: readonly number[]): string {
  const { goal } = events[event];
  if (goal === undefined) return '';
  const peerMs = Math.min(...figuresOf(event, P999).filter((_, i) => specs[i].command.kind === 'stock'));
  const maxMs = 'ms' in goal ? goal.ms : goal.ratio * peerMs;
  if (!Number.isFinite(maxMs)) return '–';
  const isMissed = figures.some((ms, i) => names[i].startsWith('Skein') && ms > maxMs);
  return `≤ ${fixed(maxMs, 1)}${'ratio' in goal ? ` (${goal.ratio} × peer)` : ''}${isMissed ? ': **missed**' : ''}`;
}

function addTable(heading: string, figure: Figure, digits: number, combine = median): void {
  const hasGoals = figure === P999;
  const rows = events.map(({ title }, event) => {
    const figures = figuresOf(event, figure, combine);
    const cells = figures.map((one) => fixed(one, digits));
    return tableLine([title, ...cells, ...(hasGoals ? [goalCell(event, figures)] : [])]);
  });
  page.add('', `## ${heading}`, '', tableHead(['event', ...names, ...(hasGoals ? ['goal'] : [])]), ...rows);
}

function addChart(): void {
  const bySecond = events.flatMap((_, event) =>
    Array.from({ length: seconds }, (_, second) => figuresOf(event, ({ p999BySecond }) => p999BySecond[second])),
  );
  const lines = new Map(names.map((name, server) => [name, bySecond.map((figures) => figures[server])]));
  const caption = `p99.9 of each second in ms, for the first ${seconds} s of each event`;
  const titles = events.map(({ title }) => title);
  page.addChart('latency.svg', caption, phaseChart(caption, titles, lines, conditions()));
}

page.add(
  '',
  `All servers use their default settings and \`appendonly yes\`, and have ${keys.toLocaleString('en')} keys with incompressible values of ${VALUE_BYTES} bytes.`,
  `${CONNECTIONS} connections send ${perSecond.toLocaleString('en')} commands per second, half GET and half SET, without waiting for replies. A latency counts from the time at which the command was due, so it includes up to a millisecond until the load generator's next timer.`,
  `The load lasts until the event is over, and at least ${seconds} s. The p99.9 is that of the worst ${seconds} s. The figures are medians of ${rounds} rounds, unless a heading says otherwise.`,
  'The load pauses between the events. A snapshot that `save` would start during the next event is taken in that pause.',
  ...eventNotes(keys),
);
addChart();
addTable('p99.9 in ms', P999, 1);
addTable('p99.9 in ms, in the worst round', P999, 1, worst);
addTable('Duration of the event in seconds', ({ eventSeconds }) => eventSeconds, 1);
addTable(
  'CPU seconds beyond the steady load, with child processes',
  ({ cpuSeconds, loadSeconds }, steady) => cpuSeconds - (steady.cpuSeconds * loadSeconds) / steady.loadSeconds,
  1,
);
addTable('Peak memory in MB, with child processes', ({ peakMb }) => peakMb, 0);
addTable('Deoptimizations in all threads', ({ deoptimizations }) => deoptimizations, 0);
page.save();
