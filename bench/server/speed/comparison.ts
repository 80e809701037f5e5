/** What the tables of speed.ts share: the servers, the rounds, and the form of a row. */
import { inTurns, mediansOf } from '../../../src/tools/tune/rounds.ts';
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

/** A figure of the measurements, as a row shows it. */
interface Figure {
  readonly name: string;
  readonly digits: number;
  /** Says which of the peers is the better one. */
  readonly best: (...values: number[]) => number;
}

export const RATE: Figure = { name: 'thousandsPerSecond', digits: 1, best: Math.max };
export const P99: Figure = { name: 'p99Ms', digits: 2, best: Math.min };
export const CPU: Figure = { name: 'cpuMicros', digits: 2, best: Math.min };

/**
 * V8 compiles Skein's code during the first runs of a load. The peers get as many, because some loads make the data
 * grow. V8 counts calls, so loads with short runs, or with much code, ask for more.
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

  /** Adds a row. The first `opponents` of `results` are compared with the others. */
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

  /** Warms the contenders up, and measures whole runs in turns. Returns the medians of each. */
  async medians<C>(
    contenders: readonly C[],
    once: (contender: C) => Promise<Stats>,
    warmRuns?: number,
  ): Promise<Stats[]> {
    await this.warmUp(contenders, once, warmRuns);
    return (await inTurns(contenders, this.options.rounds, once)).map((runs) => mediansOf(runs));
  }
}
