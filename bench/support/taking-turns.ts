/** Measures servers in rotation, and formats the medians of their results with ratios to Redis 8.8. */
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';

type Row = readonly (string | number)[];

/** Names of figures, each with its number of decimals. */
export type Columns = readonly (readonly [string, number])[];

/** Figures of a server in one round, by name. */
export type Stats = Readonly<Record<string, number>>;

/**
 * Measures each server once per round, starting each round with a different server. Returns the medians of each server.
 */
export async function alternate<S extends { readonly name: string }>(
  all: readonly S[],
  rounds: number,
  once: (server: S) => Promise<Stats>,
): Promise<[string, Stats][]> {
  const found = await runInterleaved(all, rounds, async (server, round) => {
    const stats = await once(server);
    const shown = Object.entries(stats).map(([name, value]) => `${name} ${value.toFixed(2)}`);
    process.stderr.write(`${round + 1}/${rounds} ${server.name}: ${shown.join(', ')}\n`);
    return stats;
  });
  return all.map(({ name }, at) => [name, mediansOf(found[at])]);
}

/** Table rows: each figure with its ratio to Redis 8.8. */
function figureRows(results: readonly [string, Stats][], columns: Columns): Row[] {
  const stock = results[0][1];
  return results.map(([name, stats]) => [
    name,
    ...columns.flatMap(([column, digits]) => [
      stats[column].toFixed(digits),
      stock[column] > 0 ? (stats[column] / stock[column]).toFixed(2) : '–',
    ]),
  ]);
}

function figureHead(columns: Columns): Row {
  return ['server', ...columns.flatMap(([column]) => [column, '× redis'])];
}

/** A section of a report. The first of `results` is Redis 8.8. */
export function figureTable(title: string, columns: Columns, results: readonly [string, Stats][]): string {
  const head = figureHead(columns);
  const rows = figureRows(results, columns);
  const line = (cells: Row) => `| ${cells.join(' | ')} |`;
  return [`## ${title}`, '', line(head), line(head.map(() => '---')), ...rows.map(line), ''].join('\n');
}
