/** Runs seeds in child processes, which load the server with its planted faults, if any. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { type Plant, planted } from '../../support/planted-server.ts';
import type { LineCoverage } from './coverage.ts';
import type { Catalog, ProcessOptions, SeedOrder, SeedReport } from './seed-process.ts';

/** A seed that takes this long never ends, although its tasks do (see watchdog.ts), even on an overloaded machine. */
const HANG_MS = 600_000;
/** The address space of ended servers is freed only by garbage collections, so processes are replaced regularly. */
const SEEDS_PER_PROCESS = 500;
/** By default, the servers' buffers cause a major garbage collection in each seed, a sixth of its CPU time. */
const HEAP_OPTIONS = [
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=700',
  '--min-semi-space-size=32',
  '--single-threaded-gc',
];
/** Optimized code is discarded when the objects of a seed are freed, so by default V8 compiles all the time. */
const COMPILER_OPTIONS = [
  '--retain-maps-for-n-gc=1000',
  '--no-flush-bytecode',
  '--invocation-count-for-turbofan=30000',
];

/** Runs one seed at a time. */
export class SeedRunner {
  /** What the child processes can draw. It is null until the first has started. */
  catalog: Catalog | null = null;
  /** One entry for each process that has ended in order, if lines are measured. */
  readonly coverages: LineCoverage[] = [];
  private readonly plants: readonly Plant[];
  private readonly options: ProcessOptions;
  private child: ChildProcess | null = null;
  private seeds = 0;

  constructor(plants: readonly Plant[] = [], measuresLines = false) {
    this.plants = plants;
    this.options = { measuresLines };
  }

  async run(order: SeedOrder): Promise<SeedReport> {
    const signal = AbortSignal.timeout(HANG_MS + 1000 * order.shrinkSeconds);
    const beganMs = performance.now();
    const report = await this.request(order, signal).catch((error: Error) => {
      // A planted fault may keep the server's modules from loading. Without one, no seed can run.
      if (this.child === null && this.plants.length === 0) throw error;
      const failure = signal.aborted
        ? { oracle: 'hang', text: 'the run does not end' }
        : { oracle: 'crash', text: error.message };
      const nothing = {
        hash: '',
        events: {},
        states: {},
        requests: 0,
        acknowledged: 0,
        tasks: 0,
        virtualMs: 0,
        topology: '',
        features: [],
        commands: [],
        history: '',
      };
      // The elapsed time stands in for the CPU time, which the process cannot report.
      const cpuSeconds = (performance.now() - beganMs) / 1000;
      return { ...nothing, seed: order.seed, failure: { ...failure, keys: [] }, cpuSeconds };
    });
    // A failure may have interrupted a server at any point, and so have left the state of its modules inconsistent.
    if (['hang', 'crash', 'exit'].includes(report.failure?.oracle ?? '')) this.kill();
    else if (++this.seeds % SEEDS_PER_PROCESS === 0) await this.stop();
    return report;
  }

  async stop(): Promise<void> {
    const { child } = this;
    if (child !== null && this.options.measuresLines) {
      child.send('coverage');
      this.coverages.push(await nextMessage(child, AbortSignal.timeout(HANG_MS)));
    }
    // The process then exits by itself, and stops its Redis.
    if (child?.connected) child.disconnect();
    this.child = null;
  }

  private async request(order: SeedOrder, signal: AbortSignal): Promise<SeedReport> {
    this.child ??= await this.start();
    this.child.send(order);
    return nextMessage(this.child, signal);
  }

  private kill(): void {
    this.child?.kill('SIGKILL');
    this.child = null;
  }

  private async start(): Promise<ChildProcess> {
    const { nodeOptions, env } = planted(this.plants, { SKEIN_ASSERT_LATCHES: 'yes' });
    const child = fork(new URL('./seed-process.ts', import.meta.url), [JSON.stringify(this.options)], {
      execArgv: ['--disable-warning=ExperimentalWarning', ...HEAP_OPTIONS, ...COMPILER_OPTIONS, ...nodeOptions],
      env: {
        ...process.env,
        ...env,
        GLIBC_TUNABLES: 'glibc.malloc.mmap_threshold=1048576',
      },
    });
    this.catalog = await nextMessage<Catalog>(child, AbortSignal.timeout(HANG_MS));
    return child;
  }
}

async function nextMessage<Message>(child: ChildProcess, signal: AbortSignal): Promise<Message> {
  const done = new AbortController();
  const options = { signal: AbortSignal.any([signal, done.signal]) };
  const exit = once(child, 'exit', options).then(([code, name]) =>
    Promise.reject(new Error(`the simulator has ended with ${name ?? code}`)),
  );
  return (await Promise.race([once(child, 'message', options), exit]).finally(() => done.abort()))[0];
}
