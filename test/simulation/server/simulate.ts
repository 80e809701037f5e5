/** `npm run simulate`: runs the whole server with seeded faults. See README.md in this directory. */
import { randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { Plant } from '../../support/planted-server.ts';
import { referenceServer } from '../../support/server-command.ts';
import type { LineCoverage } from './coverage.ts';
import { drawMutants, type Mutant } from './mutants.ts';
import { PAST_DEFECTS } from './past-defects.ts';
import { countFaults, describeDensity, formatReport } from './report.ts';
import type { Catalog, SeedReport } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

const USAGE = `npm run simulate -- [options]
  --seed N        runs one seed. A failure is shrunk, and its history is printed
  --trace         prints the whole history with the servers' logs, even if the seed passes
  --shrink S      shrinks each failure for up to S seconds (60 with --seed, otherwise 0)
  --seeds COUNT   runs this many consecutive seeds (100), from a random one or --from N
  --step 4        runs only every fourth seed, which all have one topology
  --drills        omits the load, and runs only the drills
  --seconds S     starts no seed after this time
  --jobs J        the number of processes (1)
  --twice         runs each seed twice, and compares all replies and files
  --report FILE   writes which pairs of feature and event, which commands and which lines were reached
  --defect NAME   puts a defect of past-defects.ts back, or each in turn with "all", and stops at its first failure
  --mutants SEED  lists random faults of the server, so that you can choose the harmless ones before any result is known
  --harmless 3,7  with --mutants: omits these, or "none", and measures how many of the next ones the seeds find`;

/** A measurement has this many mutants, and gives the seeds this much CPU time for each. */
const MUTANTS = 40;
const MUTANT_CPU_SECONDS = 100;
/** More seeds than fit into that time. */
const SEEDS_PER_MUTANT = 1000;
/** The list has spare mutants, which replace the harmless ones. */
const LISTED_MUTANTS = 2 * MUTANTS;

/**
 * A drill varies far less than the load, so its repetitions find little. Of each period of seeds, only the first ones
 * perform their drills, and these include every drill (`drillsOf`).
 */
const DRILLS = { periodSeeds: 128, firstSeeds: 16 };

const text = { type: 'string' } as const;
const flag = { type: 'boolean', default: false } as const;
const { values: options } = parseArgs({
  options: {
    seed: text,
    from: text,
    seeds: text,
    step: text,
    seconds: text,
    jobs: text,
    shrink: text,
    report: text,
    defect: text,
    mutants: text,
    harmless: text,
    drills: flag,
    twice: flag,
    trace: flag,
    help: flag,
  },
});
const firstSeed = Number(options.seed ?? options.from ?? randomInt(2 ** 30));
const endsByTime = options.seconds !== undefined || options.mutants !== undefined;
const count = options.seed === undefined ? Number(options.seeds ?? (endsByTime ? Infinity : 100)) : 1;
const shrinkSeconds = Number(options.shrink ?? (options.seed === undefined ? 0 : 60));

interface Outcome {
  readonly reports: SeedReport[];
  readonly coverages: LineCoverage[];
  readonly seconds: number;
  readonly catalog: Catalog;
}

const cpuSecondsOf = (reports: readonly SeedReport[]): number => reports.reduce((sum, one) => sum + one.cpuSeconds, 0);

/** Returns true if a seed passes with the unchanged server. */
async function passes(seed: number): Promise<boolean> {
  const runner = new SeedRunner();
  const { failure } = await runner.run({ seed, twice: false, traces: false, shrinkSeconds: 0 });
  await runner.stop();
  return failure === null;
}

/** With `plants`, the run ends with the first seed that fails only with them. */
async function runSeeds(plants: readonly Plant[], maxCpuSeconds = Infinity, first = firstSeed): Promise<Outcome> {
  const beganMs = performance.now();
  const seconds = (): number => (performance.now() - beganMs) / 1000;
  const reports: SeedReport[] = [];
  const runners = Array.from(
    { length: Number(options.jobs ?? 1) },
    () => new SeedRunner(plants, options.report !== undefined),
  );
  let started = 0;
  const isDone = (): boolean =>
    started === count ||
    seconds() > Number(options.seconds ?? Infinity) ||
    cpuSecondsOf(reports) >= maxCpuSeconds ||
    (plants.length > 0 && reports.some(({ failure }) => failure));
  const work = async (runner: SeedRunner): Promise<void> => {
    while (!isDone()) {
      const omitsDrills = started % DRILLS.periodSeeds >= DRILLS.firstSeeds;
      const seed = first + Number(options.step ?? 1) * started++;
      const report = await runner.run({
        seed,
        twice: options.twice,
        traces: options.trace,
        shrinkSeconds,
        onlyDrill: options.drills,
        omitsDrills,
      });
      const { history, failure, topology } = report;
      if (plants.length > 0 && failure !== null && !(await passes(seed))) {
        console.log(`Seed ${seed} (${topology}) fails without the defect too.`);
        continue;
      }
      reports.push(report);
      if (history !== '') console.log(history);
      if (failure !== null) console.log(`Seed ${seed} (${topology}) fails. ${failure.oracle}: ${failure.text}`);
    }
    await runner.stop();
  };
  await Promise.all(runners.map(work));
  return {
    reports,
    coverages: runners.flatMap(({ coverages }) => coverages),
    seconds: seconds(),
    catalog: runners[0].catalog!,
  };
}

/** Returns true if all seeds pass. */
async function simulate(): Promise<boolean> {
  if (count > 1) console.log(`The seeds begin at ${firstSeed}. Repeat one with: npm run simulate -- --seed N`);
  const { reports, coverages, seconds, catalog } = await runSeeds([]);
  const failed = reports.filter(({ failure }) => failure !== null).length;
  if (options.report !== undefined) writeFileSync(options.report, `${formatReport(reports, catalog, coverages)}\n`);
  const rate = Math.round((3600 * reports.length) / seconds);
  console.log(`${countFaults(reports, catalog)} faults in ${Math.round(seconds)} s, ${rate} seeds per hour`);
  if (!options.drills) console.log(describeDensity(reports));
  console.log(`${reports.length - failed} passed, ${failed} failed`);
  return failed === 0;
}

/** Returns true if each defect makes a seed fail. */
async function hunt(names: readonly string[]): Promise<boolean> {
  let found = 0;
  for (const name of names) {
    const { reports, seconds } = await runSeeds(PAST_DEFECTS[name].plants);
    const isFound = reports.some(({ failure }) => failure !== null);
    found += Number(isFound);
    console.log(`${name}: ${isFound ? 'found' : 'MISSED'} after ${reports.length} seeds and ${Math.round(seconds)} s`);
  }
  console.log(`${found} of ${names.length} defects were found`);
  return found === names.length;
}

/** Lists the mutants of a seed, or measures how many of them are found once the harmless ones are named. */
async function measureMutants(seed: number, harmless: string | undefined): Promise<void> {
  const listed = drawMutants(seed).take(LISTED_MUTANTS).toArray();
  const line = (one: Mutant): string => `${listed.indexOf(one) + 1}. ${one.area}, ${one.kind}: ${one.description}`;
  if (harmless === undefined) return console.log(listed.map(line).join('\n'));
  const omitted = harmless === 'none' ? [] : harmless.split(',').map(Number);
  if (!omitted.every((number) => number - 1 in listed))
    throw new Error('--harmless needs numbers of the list, or none');
  const mutants = listed.filter((_, i) => !omitted.includes(i + 1)).slice(0, MUTANTS);
  console.log(`The seeds begin at ${firstSeed}.`);
  let found = 0;
  for (const [i, mutant] of mutants.entries()) {
    // Each mutant has its own seeds, so that the rate does not depend on the luck of one range.
    const { reports } = await runSeeds([mutant.plant], MUTANT_CPU_SECONDS, firstSeed + i * SEEDS_PER_MUTANT);
    const isFound = reports.some(({ failure }) => failure !== null);
    found += Number(isFound);
    console.log(`${isFound ? 'found' : 'MISSED'} after ${Math.round(cpuSecondsOf(reports))} s of CPU: ${line(mutant)}`);
  }
  console.log(`${found} of ${mutants.length} mutants were found`);
}

if (referenceServer('redis-8.8') === null)
  console.log('No seed is replayed on Redis 8.8, which is not installed. Run test/compat/install-references.sh.');
if (options.help) console.log(USAGE);
else if (options.mutants !== undefined) await measureMutants(Number(options.mutants), options.harmless);
else if (options.defect === undefined) process.exitCode = Number(!(await simulate()));
else
  process.exitCode = Number(
    !(await hunt(options.defect === 'all' ? Object.keys(PAST_DEFECTS) : options.defect.split(','))),
  );
