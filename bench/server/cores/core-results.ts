/** The measurements of cores.ts, and the tables that show them. Each cell has one number with its unit. */
import type { Run } from '../../../src/tools/tune/load-generator.ts';
import { median, mediansOf } from '../../../src/tools/tune/rounds.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import type { Rival } from './core-loads.ts';

/** The purpose of a server in the comparison. `other` is a further Skein server that is shown beside the default. */
export type Role = Rival | 'default' | '16 shards' | 'other' | 'ring' | 'one worker, 16 shards' | 'cluster-ports';

export type Round = Pick<Run, 'perSecond' | 'p99Ms' | 'cpuMicros' | 'generatorBusy'>;

/** One server under one load. */
export interface Measured {
  readonly title: string;
  readonly role: Role;
  readonly rounds: readonly Round[];
  /** The utilization of the busiest latch per busy worker, over all rounds. NaN if the server does not report it. */
  readonly latchShare: number;
}

/** Maps the title of each load to the servers that were measured with it, in alternating rounds. */
export type Results = ReadonlyMap<string, readonly Measured[]>;

/** A lower latch share is treated as 0, because the load then writes next to nothing. */
const MIN_LATCH_SHARE = 0.001;

export const rateOf = ({ rounds }: Measured): number => mediansOf(rounds).perSecond;

/** Returns the median of the per-round throughput ratios to the fastest server with a role, or NaN if there is none. */
export function ratioTo(role: Role, own: Measured, all: readonly Measured[]): number {
  const [best] = all.filter((one) => one.role === role).sort((a, b) => rateOf(b) - rateOf(a));
  if (best === undefined) return Number.NaN;
  return median(own.rounds.map((round, i) => round.perSecond / best.rounds[i].perSecond));
}

const withUnit = (value: number, digits: number, unit: string): string =>
  Number.isNaN(value) ? '–' : value.toFixed(digits) + unit;

export const ratioText = (ratio: number): string => withUnit(ratio, 2, '×');
export const shareText = (share: number): string => withUnit(100 * share, 1, ' %');

/** Formats one figure of a server. `all` are the servers of the same load. */
export type Figure = (own: Measured, all: readonly Measured[]) => string;

export const THROUGHPUT: Figure = (own) => withUnit(rateOf(own) / 1000, rateOf(own) < 10_000 ? 1 : 0, 'k/s');
export const P99: Figure = ({ rounds }) => withUnit(mediansOf(rounds).p99Ms, 1, ' ms');
export const CORES_USED: Figure = ({ rounds }) =>
  withUnit(median(rounds.map(({ perSecond, cpuMicros }) => (perSecond * cpuMicros) / 1e6)), 1, ' cores');
export const LATCH_SHARE: Figure = ({ latchShare }) => shareText(latchShare);
export const ALLOWED_WORKERS: Figure = ({ latchShare }) =>
  latchShare < MIN_LATCH_SHARE ? 'no limit' : withUnit(1 / latchShare, latchShare > 0.1 ? 1 : 0, ' workers');

export function ratioFigure(role: Role): Figure {
  return (own, all) => ratioText(ratioTo(role, own, all));
}

/**
 * Returns a table of one figure, with a row for each load and a column for each of the servers with these titles.
 * Omits rows and columns without a number, and returns no line if none is left.
 */
export function figureTable(results: Results, titles: readonly string[], figure: Figure): string[] {
  const cellOf = (all: readonly Measured[], title: string): string => {
    const own = all.find((one) => one.title === title);
    return own === undefined ? '–' : figure(own, all);
  };
  const columns = titles.filter((title) => [...results.values()].some((all) => cellOf(all, title) !== '–'));
  const rows = [...results]
    .filter(([, all]) => columns.some((title) => cellOf(all, title) !== '–'))
    .map(([load, all]) => tableLine([load, ...columns.map((title) => cellOf(all, title))]));
  return rows.length === 0 ? [] : [tableHead(['load', ...columns]), ...rows];
}

/** Returns a table with a row for each load and each of its servers that has one of the `roles`. */
export function serverTable(results: Results, roles: readonly Role[], figures: Record<string, Figure>): string[] {
  const rows = [...results].flatMap(([load, all]) =>
    all
      .filter(({ role }) => roles.includes(role))
      .map((own) => tableLine([load, own.title, ...Object.values(figures).map((figure) => figure(own, all))])),
  );
  return rows.length === 0 ? [] : [tableHead(['load', 'server', ...Object.keys(figures)]), ...rows];
}
