/** Measures what one operation of a load costs each server, after a warm-up and in alternating rounds. */
import { inTurns, median, mediansOf } from '../../src/tools/tune/rounds.ts';
import { askInfo, withLink } from '../../src/tools/tune/server-questions.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';
import type { RunningServer } from './lineup.ts';
import { writeCalls } from './process-use.ts';

/** One run of a load. An operation is a command, a transaction or a job. */
export type LoadRun = {
  readonly operations: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  /** The CPU time of all threads of the server, per operation. */
  readonly cpuMicros: number;
};

type CountedRun = LoadRun & {
  readonly writesPerOperation: number;
  /** One hold may cover several shards and several commands. NaN for a peer, and for commands that use no data. */
  readonly holdsPerCommand: number;
};

/** The medians of one server. The ratios are to the CPU time of the first server. */
export type Costs = CountedRun & {
  /** The median of the ratios within the rounds. */
  readonly cpuRatio: number;
  /** The ratio in the first run of the warm-up. NaN for a peer, whose first run also warms up the client. */
  readonly coldCpuRatio: number;
  /** False if the CPU time was still falling at the end of the warm-up. */
  readonly isSteady: boolean;
};

/** The warm-up ends when a window of runs needs at least this share of the CPU time of the window before. */
const STEADY_SHARE = 0.97;
const MAX_WINDOWS = 4;

/**
 * Repeats `run`, which returns a CPU time, until the median of the last `window` runs has stopped falling. That takes
 * two to MAX_WINDOWS windows. Returns the first CPU time, too.
 */
export async function warmUp(
  run: () => Promise<number>,
  window: number,
): Promise<{ first: number; isSteady: boolean }> {
  const times: number[] = [];
  const isSteady = (): boolean =>
    times.length >= 2 * window &&
    median(times.slice(-window)) >= STEADY_SHARE * median(times.slice(-2 * window, -window));
  while (!isSteady() && times.length < MAX_WINDOWS * window) times.push(await run());
  return { first: times[0], isSteady: isSteady() };
}

async function readCounts(server: ServerProcess) {
  const info = await withLink(server, (link) => askInfo(link, 'stats'));
  const [holds, commands] = [Number(info.get('latch_holds')), Number(info.get('latch_commands'))];
  return { holds, commands, writes: writeCalls(server.pid) };
}

/** Returns the costs of each server. `run` makes one run of the load. See `warmUp` for `warmWindow`. */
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
      writesPerOperation: (after.writes - before.writes) / result.operations,
      holdsPerCommand: (after.holds - before.holds) / (after.commands - before.commands),
    };
  };
  const warmUps = new Map<RunningServer, { first: number; isSteady: boolean }>();
  for (const server of servers) {
    // The peers compile nothing, so one run is enough.
    if (server.command.kind === 'stock') await counted(server);
    else warmUps.set(server, await warmUp(async () => (await counted(server)).cpuMicros, warmWindow));
  }
  const all = await inTurns(servers, rounds, counted);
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
  'Skein is warmed up until its CPU time stops falling; † marks a warm-up that reached its limit first. A ratio is the median of the ratios within the rounds.',
  'Write calls are system calls to files and sockets, without writes through io_uring. One latch hold may cover several shards and several commands.',
];
