/** A child process of simulate.ts, which runs the seeds that it is sent. */
import { enableCompileCache, flushCompileCache } from 'node:module';
import { Worker } from 'node:worker_threads';
import { startCoverage } from './coverage.ts';
import type { Failure } from './history.ts';
import type { Plan } from './plan.ts';
import { shrink } from './shrink.ts';
import type { Result } from './simulator.ts';
import { findSeed } from './traits.ts';
import { PROGRESS } from './world/scheduler.ts';

export interface ProcessOptions {
  readonly measuresLines: boolean;
}

/** What seeds can draw. It is the first message of the process. */
export interface Catalog {
  readonly features: readonly string[];
  readonly events: readonly { name: string; isFault: boolean; topologies: readonly string[] }[];
  /** The operations of calm seeds. `success` is an entry of `History.states`, as each of `logStates` is. */
  readonly operations: readonly { success: string; topologies: readonly string[] }[];
  readonly logStates: readonly string[];
  readonly drillStates: readonly string[];
  readonly commands: readonly string[];
}

export interface SeedOrder {
  readonly seed: number;
  /** Skips the seeds that lack one of these traits (traits.ts). The report names the seed that has run. */
  readonly needs?: readonly string[];
  /** Runs the seed again, and fails if any byte differs. */
  readonly twice: boolean;
  /** The time for shrinking a failure. With 0, no history is returned. */
  readonly shrinkSeconds: number;
  /** Returns the whole history, with the servers' logs, even if the seed passes. */
  readonly traces: boolean;
  /** Omits the seed's load, and runs only its drill. */
  readonly onlyDrill?: boolean;
  /** Runs only the seed's load, which does not depend on its drills. */
  readonly omitsDrills?: boolean;
}

export interface SeedReport extends Omit<Result, 'trace'> {
  readonly seed: number;
  readonly topology: string;
  readonly features: readonly string[];
  readonly history: string;
  readonly cpuSeconds: number;
}

const MAX_SHOWN_LINES = 200;
/** The lines that every run has. */
const ROUTINE =
  /CONFIG SET maxmemory 0|DEBUG CHECK|on its own$|^# (WARNING: The cluster bus|Received SIGTERM|User requested|Skein is now ready)/;

const options = JSON.parse(process.argv[2]) as ProcessOptions;
const takeCoverage = options.measuresLines ? await startCoverage() : null;
// The cache saves most of the start. It would make the coverage imprecise.
if (!options.measuresLines) enableCompileCache();
const { CATALOG, planOf, simulate, simulateDrill, simulateLoad } = await import('./simulator.ts');
const { drillPlanOf } = await import('./drills/list.ts');
// The process is ended with SIGKILL, so it would never write the cache by itself.
flushCompileCache();

new Worker(new URL('./watchdog.ts', import.meta.url), { workerData: PROGRESS });

async function runSeed(order: SeedOrder): Promise<SeedReport> {
  const { twice, shrinkSeconds, traces, onlyDrill, omitsDrills } = order;
  const seed = findSeed(order.seed, order.needs ?? [], planOf);
  const usage = process.cpuUsage();
  let plan = (onlyDrill ? drillPlanOf : planOf)(seed);
  const simulatePlan = omitsDrills ? simulateLoad : simulate;
  const run = (): Promise<Result> => (onlyDrill ? simulateDrill(seed) : simulatePlan(plan));
  let result = await run();
  let { failure } = result;
  const { hash, events } = result;
  if (twice && failure === null && (await run()).hash !== hash)
    failure = { oracle: 'determinism', text: 'a second run has given other bytes', keys: [] };
  if (result.failure !== null && shrinkSeconds > 0 && !onlyDrill) {
    const { oracle } = result.failure;
    const endMs = performance.now() + 1000 * shrinkSeconds;
    const stillFails = async (one: Plan): Promise<boolean> => (await simulatePlan(one)).failure?.oracle === oracle;
    plan = await shrink(plan, stillFails, () => performance.now() > endMs);
    result = await simulatePlan(plan);
    failure = result.failure ?? failure;
  }
  const history = traces || (failure !== null && shrinkSeconds > 0) ? describe(plan, result, failure, traces) : '';
  const { trace: _, ...numbers } = result;
  const { topology, features } = plan;
  const { user, system } = process.cpuUsage(usage);
  return { ...numbers, hash, events, failure, seed, topology, features, history, cpuSeconds: (user + system) / 1e6 };
}

/** Lists the settings and the trace. Without `isComplete`, it leaves out what rarely explains a failure. */
function describe(plan: Plan, { trace }: Result, failure: Failure | null, isComplete: boolean): string {
  const settings = plan.servers.map(({ settings }, i) => {
    const differing = Object.entries(settings).filter(
      ([name, value]) => i === 0 || plan.servers[0].settings[name] !== value,
    );
    return `server ${i + 1}: ${differing.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(', ')}`;
  });
  const checks = new Set<string>();
  const lines = trace.flatMap(({ atMs, who, text: lazy, kind }) => {
    const text = typeof lazy === 'string' ? lazy : lazy();
    const request = /#\d+/.exec(text)?.[0] ?? '';
    if (who === 'checker' && text.startsWith('sends') && !failure?.text.includes(`${request} `)) checks.add(request);
    const isNoise = (kind === 'log' && !text.startsWith('#')) || checks.has(request) || ROUTINE.test(text);
    return isNoise && !isComplete ? [] : `${atMs.toFixed(1).padStart(9)} ms  ${who.padEnd(9)} ${text}`;
  });
  const tiny = Object.entries(plan.thresholds).map(([name, value]) => `${name} ${value}`);
  const thresholds = tiny.length > 0 ? [`thresholds: ${tiny.join(', ')}`] : [];
  const isCut = !isComplete && lines.length > MAX_SHOWN_LINES;
  return [...settings, ...thresholds, ...(isCut ? ['…', ...lines.slice(-MAX_SHOWN_LINES)] : lines)].join('\n');
}

process.on('message', async (order: SeedOrder | 'coverage') =>
  process.send!(await (order === 'coverage' ? takeCoverage!() : runSeed(order))),
);
process.on('disconnect', () => process.exit(0));
process.send!(CATALOG);
