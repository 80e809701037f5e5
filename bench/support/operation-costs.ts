/** Measures what one operation of a load costs each server, after a warm-up and in alternating rounds. */
import { median, mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { askInfo, withLink } from '../../src/tools/tune/server-questions.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';
import type { RunningServer } from './lineup.ts';
import { compilerCpuMs, writeCalls } from './process-use.ts';

/** One run of a load. An operation is a command, a transaction or a job. */
export type LoadRun = {
  readonly operations: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  /** The CPU time of all threads of the server, per operation. */
  readonly cpuMicros: number;
};

type CountedRun = LoadRun & {
  /** The fraction of `cpuMicros` that V8's background threads used. */
  readonly compilerShare: number;
  readonly writesPerOperation: number;
  /**
   * Latch acquisitions per command. One acquisition may cover several shards and several commands. NaN for Redis and
   * Valkey, and for commands that access no data.
   */
  readonly holdsPerCommand: number;
};

/** The medians of one server. The ratios are relative to the CPU time of the first server. */
export type Costs = CountedRun & {
  /** The median of the per-round CPU time ratios. */
  readonly cpuRatio: number;
  /** The ratio in the first run of the warm-up. NaN for a peer, whose first run also warms up the client. */
  readonly coldCpuRatio: number;
  /** False if V8 was still compiling at the end of the warm-up. */
  readonly isSteady: boolean;
};

/** A run is steady if V8's background threads use at most this fraction of its CPU time. */
const STEADY_COMPILER_SHARE = 0.05;
const MAX_WINDOWS = 10;

/**
 * Repeats `run` until `window` consecutive runs are steady, or for at most MAX_WINDOWS windows. Also returns the CPU
 * time of the first run. The total CPU time cannot indicate when the server is warm, because on a virtual machine its
 * noise between runs exceeds the improvement.
 */
export async function warmUp(
  run: () => Promise<Pick<CountedRun, 'cpuMicros' | 'compilerShare'>>,
  window: number,
): Promise<{ first: number; isSteady: boolean }> {
  let first: number | undefined;
  let steadyRuns = 0;
  for (let runs = 0; steadyRuns < window && runs < MAX_WINDOWS * window; runs++) {
    const { cpuMicros, compilerShare } = await run();
    first ??= cpuMicros;
    steadyRuns = compilerShare <= STEADY_COMPILER_SHARE ? steadyRuns + 1 : 0;
  }
  return { first: first!, isSteady: steadyRuns === window };
}

async function readCounts(server: ServerProcess) {
  const info = await withLink(server, (link) => askInfo(link, 'stats'));
  const [holds, commands] = [Number(info.get('latch_holds')), Number(info.get('latch_commands'))];
  return { holds, commands, writes: writeCalls(server.pid), compilerMs: compilerCpuMs(server.pid) };
}

/** Returns the costs of each server. `run` performs one run of the workload. See `warmUp` for `warmWindow`. */
export async function measureCosts(
  servers: readonly RunningServer[],
  { rounds, warmWindow }: { readonly rounds: number; readonly warmWindow: number },
  run: (server: ServerProcess) => Promise<LoadRun>,
): Promise<Costs[]> {
  const counted = async ({ process: server }: RunningServer): Promise<CountedRun> => {
    const before = await readCounts(server);
    const result = await run(server);
    const after = await readCounts(server);
    return {
      ...result,
      compilerShare: (1000 * (after.compilerMs - before.compilerMs)) / (result.cpuMicros * result.operations),
      writesPerOperation: (after.writes - before.writes) / result.operations,
      holdsPerCommand: (after.holds - before.holds) / (after.commands - before.commands),
    };
  };
  const warmUps = new Map<RunningServer, { first: number; isSteady: boolean }>();
  for (const server of servers) {
    // Redis and Valkey have no JIT compiler, so one warm-up run is enough.
    if (server.command.kind === 'stock') await counted(server);
    else warmUps.set(server, await warmUp(() => counted(server), warmWindow));
  }
  const all = await runInterleaved(servers, rounds, counted);
  return all.map((runs, i) => ({
    ...mediansOf(runs),
    cpuRatio: median(runs.map(({ cpuMicros }, round) => cpuMicros / all[0][round].cpuMicros)),
    coldCpuRatio: (warmUps.get(servers[i])?.first ?? Number.NaN) / mediansOf(all[0]).cpuMicros,
    isSteady: warmUps.get(servers[i])?.isSteady ?? true,
  }));
}

/** Formats the CPU ratio for a table. COSTS_NOTES explains the mark. */
export function ratioCell({ cpuRatio, isSteady }: Costs): string {
  return `${cpuRatio.toFixed(2)}${isSteady ? '' : ' †'}`;
}

/** Describes the method on a result page. */
export const COSTS_NOTES = [
  'Skein is warmed up until the V8 compiler threads use at most 5 % of its CPU time. † marks a warm-up that reached its time limit first. Each ratio is the median of the per-round ratios.',
  'Write calls are system calls to files and sockets, excluding writes through io_uring. One latch acquisition may cover several shards and several commands.',
];
