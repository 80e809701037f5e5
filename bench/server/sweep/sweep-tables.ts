/** Formats the results of the sweep. The first server is the peer to which the ratios refer. */
import type { ServerSpec } from '../../support/lineup.ts';
import { type Costs, ratioCell } from '../../support/operation-costs.ts';
import { fixed, geometricMean, tableHead, tableLine } from '../../support/run-options.ts';
import { CAUSES } from './sweep-loads.ts';

export interface SweepRow {
  readonly template: string;
  /** The costs by server. They are undefined for a peer that lacks a command of the load. */
  readonly costs: readonly (Costs | undefined)[];
}

const CLIFF_RATIO = 2;
/** A workload above this CPU ratio needs an entry in CAUSES. */
export const EXPLAINED_RATIO = 4;

/** Returns the table line of one load. */
export function loadLine(specs: readonly ServerSpec[], { template, costs }: SweepRow): string {
  const ratios = costs.slice(1).map((own) => (own === undefined ? '–' : ratioCell(own)));
  const skeins = costs.filter((_, i) => specs[i].command.kind === 'skein');
  const writes = skeins.map((own) => fixed(own?.writesPerOperation)).join(', ');
  const holds = skeins.map((own) => fixed(own?.holdsPerCommand)).join(', ');
  return tableLine([...ratios, fixed(costs[0]?.cpuMicros, 1), writes, holds, `\`${template}\``]);
}

/** Returns the worst CPU ratio of the working tree's build, which is the first Skein in `specs`. */
function worstRatio(specs: readonly ServerSpec[], { costs }: SweepRow): number {
  const tree = specs.find(({ command }) => command.kind === 'skein')?.command;
  return Math.max(...costs.map((own, i) => (specs[i].command === tree ? (own?.cpuRatio ?? 0) : 0)));
}

function worstFirst(specs: readonly ServerSpec[], rows: readonly SweepRow[]): SweepRow[] {
  return rows.toSorted((a, b) => worstRatio(specs, b) - worstRatio(specs, a));
}

/** Returns a list item for each workload above EXPLAINED_RATIO, with its entry in CAUSES or a note that it has none. */
export function causeList(specs: readonly ServerSpec[], rows: readonly SweepRow[]): string[] {
  return worstFirst(specs, rows)
    .filter((row) => worstRatio(specs, row) > EXPLAINED_RATIO)
    .map(({ template }) => `- \`${template}\`: ${CAUSES.get(template) ?? '**No cause is known.**'}`);
}

/** Returns the table of all workloads, worst first. */
export function loadTable(specs: readonly ServerSpec[], rows: readonly SweepRow[]): string[] {
  const [base, ...others] = specs.map(({ name }) => name);
  return [
    tableHead([...others, `${base}, µs`, 'write calls per operation', 'latch acquisitions per command', 'operation']),
    ...worstFirst(specs, rows).map((row) => loadLine(specs, row)),
  ];
}

/**
 * Returns a table of each server's geometric means. Each Skein is also compared with the same build at the lowest shard
 * count.
 */
export function meanTable(specs: readonly ServerSpec[], rows: readonly SweepRow[]): string[] {
  const ratiosOf = (spec: ServerSpec) => rows.flatMap(({ costs }) => costs[specs.indexOf(spec)]?.cpuRatio ?? []);
  const shardsOf = (spec: ServerSpec): number => Number(spec.skeinOptions?.['shards'] ?? Number.POSITIVE_INFINITY);
  const fewest = Math.min(...specs.map(shardsOf));
  const lines = specs.slice(1).map((spec) => {
    const ratios = ratiosOf(spec);
    const mean = geometricMean(ratios);
    const base = specs.find((other) => other.command === spec.command && shardsOf(other) === fewest);
    return tableLine([
      spec.name,
      ratios.length,
      fixed(mean),
      fixed(base && mean / geometricMean(ratiosOf(base))),
      ratios.filter((ratio) => ratio > CLIFF_RATIO).length,
      fixed(ratios.toSorted((a, b) => b - a)[0]),
    ]);
  });
  const means = [`geometric mean, CPU × ${specs[0].name}`, `× \`shards ${fewest}\``];
  return [tableHead(['', 'loads', ...means, `loads above ${CLIFF_RATIO}`, 'worst']), ...lines];
}
