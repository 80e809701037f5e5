/** What a number of seeds have reached. Pairs, commands and lines that no seed reaches are the work list. */
import type { LineCoverage } from './coverage.ts';
import { coveringSeeds } from './rare-states.ts';
import type { Catalog, SeedReport } from './seed-process.ts';

/** Shorter ranges of lines that have not run are not listed. */
const MIN_LISTED_LINES = 3;

/** The entry of `History.states` that counts the requests which the twin has compared. */
export const COMPARED = 'the twin compares a request';

/** Returns the pairs of a feature or topology and an event that no seed had together, although one could. */
function missingPairs(reports: readonly SeedReport[], { features, events }: Catalog): string[] {
  const reached = new Set(
    reports.flatMap((one) =>
      [one.topology, ...one.features].flatMap((a) => Object.keys(one.events).map((b) => `${a} × ${b}`)),
    ),
  );
  const possible = events.flatMap(({ name, topologies }) => [...topologies, ...features].map((a) => `${a} × ${name}`));
  return possible.filter((pair) => !reached.has(pair));
}

export function countFaults(reports: readonly SeedReport[], { events }: Catalog): number {
  const faults = events.filter(({ isFault }) => isFault);
  return reports.reduce((sum, one) => faults.reduce((more, { name }) => more + (one.events[name] ?? 0), sum), 0);
}

/** Describes how many of the requests have reached the oracles. */
export function describeDensity(reports: readonly SeedReport[]): string {
  const sum = (of: (one: SeedReport) => number): number => reports.reduce((all, one) => all + of(one), 0);
  const share = (count: number): number => Math.round((100 * count) / sum((one) => one.requests));
  const [acknowledged, compared] = [sum((one) => one.acknowledged), sum((one) => one.states[COMPARED] ?? 0)];
  const rate = Math.round(acknowledged / sum((one) => one.cpuSeconds));
  return `${share(acknowledged)} % of the requests are acknowledged, ${rate} per CPU second. The twin compares ${share(compared)} %.`;
}

/** Returns the report as Markdown. `coverages` has one entry for each process. */
export function formatReport(
  reports: readonly SeedReport[],
  catalog: Catalog,
  coverages: readonly LineCoverage[],
): string {
  const seedsByCommand = Object.groupBy(
    reports.flatMap((one) => one.commands),
    (name) => name,
  );
  const seedCounts = catalog.commands.map((name) => seedsByCommand[name]?.length ?? 0).sort((a, b) => a - b);
  const sum = (of: (one: SeedReport) => number | undefined): number =>
    reports.reduce((all, one) => all + (of(one) ?? 0), 0);
  const list = (items: readonly string[]): string => items.join(', ') || 'None.';
  const files = mergeCoverage(coverages);
  const directories = Map.groupBy(files, ({ path }) =>
    path
      .split('/')
      .slice(0, path.startsWith('src/features') ? 3 : 2)
      .join('/')
      .replace(/\/[^/]*\.ts$/, ''),
  );
  const row = (name: string, group: readonly FileCoverage[]): string => {
    const all = group.reduce((lines, file) => lines + file.lines, 0);
    return `| ${name} | ${all} | ${Math.round((100 * group.reduce((lines, file) => lines + file.run, 0)) / all)} % |`;
  };
  return [
    '# What the simulation has reached',
    `${reports.length} seeds, ${sum((one) => one.requests)} requests, ${countFaults(reports, catalog)} faults.`,
    describeDensity(reports),
    `The median data command has run in ${seedCounts[seedCounts.length >> 1]} of the seeds.`,
    '## Events',
    list(catalog.events.map(({ name }) => `${name}: ${sum((one) => one.events[name])}`)),
    '## Rare states, and the exemptions that the oracles have used',
    [...new Set(reports.flatMap((one) => Object.keys(one.states)))]
      .sort()
      .map((name) => `- ${name}: ${sum((one) => one.states[name])}`)
      .join('\n'),
    '## Few seeds that reach the same required states',
    coveringSeeds(reports, catalog).join(', '),
    '## Pairs that no seed had',
    list(missingPairs(reports, catalog)),
    '## Data commands whose handler has not run',
    list(catalog.commands.filter((name) => !(name in seedsByCommand))),
    '## Lines that have run, in the files that were loaded',
    [
      '| directory | lines | run |',
      '|---|--:|--:|',
      ...[...directories].map(([name, group]) => row(name, group)),
      row('all', files),
    ].join('\n'),
    '## Lines that have not run',
    files.flatMap(({ path, gaps }) => (gaps.length === 0 ? [] : `- ${path}: ${gaps.join(', ')}`)).join('\n'),
  ].join('\n\n');
}

interface FileCoverage {
  readonly path: string;
  readonly lines: number;
  readonly run: number;
  /** The ranges of lines that have not run. */
  readonly gaps: readonly string[];
}

function mergeCoverage(coverages: readonly LineCoverage[]): FileCoverage[] {
  const paths = [...new Set(coverages.flatMap(Object.keys))].sort();
  return paths.map((path) => {
    const numbers = Object.keys(coverages.find((one) => path in one)![path]).map(Number);
    const ranges: number[][] = [[]];
    for (const line of numbers) {
      if (coverages.some((one) => one[path]?.[line])) ranges.push([]);
      else ranges.at(-1)!.push(line);
    }
    const gaps = ranges
      .filter(({ length }) => length >= MIN_LISTED_LINES)
      .map((range) => `${range[0]}–${range.at(-1)}`);
    return { path, lines: numbers.length, run: ranges.length - 1, gaps };
  });
}
