/** The parts that the tables of speed.ts share: the servers, the rounds and the row format. */
import { mediansOf, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { type Options, ServerGroup } from '../../../test/support/server-process.ts';
import type { Contender } from '../../support/compare-servers.ts';
import { defaultStart, type ServerSpec } from '../../support/lineup.ts';
import { ResultPage } from '../../support/result-page.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import type { Stats } from '../../support/taking-turns.ts';

interface ComparisonOptions {
  readonly peers: readonly ServerSpec[];
  readonly skeins: readonly ServerSpec[];
  readonly rounds: number;
  /** Chooses rows by their titles. */
  readonly only: RegExp;
  /** Settings for each Skein. */
  readonly settings: Options;
}

/** A measured metric and its display format. */
interface Figure {
  readonly name: string;
  readonly digits: number;
  /** Selects the better of the peers' values. */
  readonly best: (...values: number[]) => number;
}

export const RATE: Figure = { name: 'thousandsPerSecond', digits: 1, best: Math.max };
export const P99: Figure = { name: 'p99Ms', digits: 2, best: Math.min };
export const CPU: Figure = { name: 'cpuMicros', digits: 2, best: Math.min };

/**
 * The number of warm-up runs, in which V8 optimizes Skein's code. The peers get the same number, because some workloads
 * grow the data set. V8 optimizes by call count, so workloads with short runs or much code override this with a higher
 * number.
 */
const WARM_RUNS = 3;

export class Comparison {
  readonly page = new ResultPage('speed', 'Speed');
  readonly options: ComparisonOptions;
  readonly all: readonly ServerSpec[];

  constructor(options: ComparisonOptions) {
    this.options = options;
    this.all = [...options.peers, ...options.skeins];
  }

  wants(title: string): boolean {
    return this.options.only.test(title);
  }

  addHead(title: string, about: string, goals: string, names = this.all.map(({ name }) => name)): void {
    this.page.add('', `## ${title}`, '', about, '', tableHead(['', ...names, goals]));
  }

  /**
   * Adds a row. The first `opponents` results are the baselines, and the remaining results also show their ratio to the
   * best baseline.
   */
  addRow(
    title: string,
    results: readonly Stats[],
    figures: readonly Figure[],
    goal: string,
    opponents = this.options.peers.length,
  ): void {
    const cell = (stats: Stats, i: number): string => {
      const values = figures.map(({ name, digits }) => stats[name].toFixed(digits)).join(', ');
      const ratios = figures.map(
        ({ name, best }) => stats[name] / best(...results.slice(0, opponents).map((one) => one[name])),
      );
      return i < opponents ? values : `${values} (${ratios.map((ratio) => ratio.toFixed(2)).join(', ')})`;
    };
    this.page.add(tableLine([title, ...results.map(cell), goal]));
  }

  /** Starts one server in `group`. `skeinOptions` are for Skein only. */
  async start(
    group: ServerGroup,
    spec: ServerSpec,
    options: Options = {},
    skeinOptions: Options = {},
  ): Promise<Contender> {
    const own = { ...spec.skeinOptions, ...skeinOptions, ...this.options.settings };
    return { name: spec.name, process: await group.start(defaultStart({ ...spec, skeinOptions: own }, options)) };
  }

  /** Runs `use` with a group for its servers, and removes them afterwards. */
  async withGroup<T>(use: (group: ServerGroup) => Promise<T>): Promise<T> {
    const group = new ServerGroup();
    try {
      return await use(group);
    } finally {
      await group.removeAll();
    }
  }

  async warmUp<C>(contenders: readonly C[], once: (contender: C) => Promise<unknown>, runs = WARM_RUNS): Promise<void> {
    for (const contender of contenders) for (let run = 0; run < runs; run++) await once(contender);
  }

  /** Warms up the contenders, then measures complete runs in rotation. Returns the medians of each contender. */
  async medians<C>(
    contenders: readonly C[],
    once: (contender: C) => Promise<Stats>,
    warmRuns?: number,
  ): Promise<Stats[]> {
    await this.warmUp(contenders, once, warmRuns);
    return (await runInterleaved(contenders, this.options.rounds, once)).map((runs) => mediansOf(runs));
  }
}
