/**
 * Compares servers by alternating between them in short time slices. The speed of a virtual machine changes within
 * seconds, so complete runs of the same server differ by 10 % or more. Here each server has its own redis-benchmark
 * process, which is paused and resumed with SIGSTOP and SIGCONT, so that all servers experience the same drift. The
 * connections stay open, so the results describe the steady state. This method cannot measure latency.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { benchmarkArguments, type Load } from './compare-measure.ts';
import type { Contender } from './compare-servers.ts';
import { cpuMs } from './process-use.ts';
import type { Stats } from './taking-turns.ts';

const SLICE_MS = 80;
const SLICES_PER_ROUND = 5;
/**
 * The number of initial slices that are discarded. They open the connections, and V8 reoptimizes the command path for
 * about ten slices after this file's INFO calls start to interleave with the workload.
 */
const OPENING_SLICES = 12;
const ENDLESS_REQUESTS = 2 ** 31 - 1;

type Client = Awaited<ReturnType<Contender['process']['connect']>>;

interface Slice {
  readonly requests: number;
  readonly ms: number;
  readonly cpuMs: number;
}

class SlicedLoad {
  private readonly contender: Contender;
  private readonly client: Client;
  private readonly calls: RegExp;
  private readonly generator: ChildProcess;

  constructor(contender: Contender, client: Client, load: Load, connection: readonly string[]) {
    this.contender = contender;
    this.client = client;
    this.calls = new RegExp(`cmdstat_${load.command?.[0] ?? load.operation}(?:\\|\\w+)?:calls=(\\d+)`, 'i');
    const words = benchmarkArguments(contender, { ...load, requests: ENDLESS_REQUESTS }, connection);
    this.generator = spawn('redis-benchmark', words, { stdio: 'ignore' });
    this.generator.kill('SIGSTOP');
  }

  async slice(): Promise<Slice> {
    const { generator, contender } = this;
    const callsBefore = await this.callsSoFar();
    const cpuBefore = cpuMs(contender.process.pid);
    const beganMs = performance.now();
    generator.kill('SIGCONT');
    await sleep(SLICE_MS);
    generator.kill('SIGSTOP');
    const ms = performance.now() - beganMs;
    const requests = (await this.callsSoFar()) - callsBefore;
    if (generator.exitCode !== null) throw new Error(`redis-benchmark exited early while measuring ${contender.name}`);
    return { requests, ms, cpuMs: cpuMs(contender.process.pid) - cpuBefore };
  }

  private async callsSoFar(): Promise<number> {
    return Number(this.calls.exec(String(await this.client.must('INFO', 'commandstats')))?.[1] ?? 0);
  }

  end(): void {
    this.generator.kill('SIGKILL');
    this.client.close();
  }
}

function statsOf(slices: readonly Slice[]): Stats {
  const sum = (name: keyof Slice): number => slices.reduce((total, slice) => total + slice[name], 0);
  return { thousandsPerSecond: sum('requests') / sum('ms'), cpuMicros: (1000 * sum('cpuMs')) / sum('requests') };
}

/**
 * Returns `thousandsPerSecond` and `cpuMicros` per request for each contender, as medians of the rounds. `connectionOf`
 * supplies additional redis-benchmark options. The caller must warm up the servers first.
 */
export async function measureInSlices<C extends Contender>(
  contenders: readonly C[],
  load: Load,
  rounds: number,
  connectionOf: (contender: C) => readonly string[] = () => [],
): Promise<Stats[]> {
  const loads: SlicedLoad[] = [];
  try {
    for (const one of contenders) loads.push(new SlicedLoad(one, await one.process.connect(), load, connectionOf(one)));
    await runInterleaved(loads, OPENING_SLICES, (one) => one.slice());
    const byRound: Stats[][] = [];
    while (byRound.length < rounds)
      byRound.push((await runInterleaved(loads, SLICES_PER_ROUND, (one) => one.slice())).map(statsOf));
    return loads.map((_, i) => mediansOf(byRound.map((round) => round[i])));
  } finally {
    for (const one of loads) one.end();
  }
}
