/** Runs GET and SET workloads with memtier_benchmark. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Workload } from '../../src/tools/tune/workload.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';

export const MEMTIER = 'memtier_benchmark';

/** Parses the "Totals" line of a memtier_benchmark report. */
export function totalsOf(report: string): { perSecond: number; p50Ms: number; p99Ms: number } {
  const [head, totals] = [/^Type .*/m, /^Totals .*/m].map(
    (line) => line.exec(report)?.[0].replaceAll(' Latency', '').split(/ +/) ?? [],
  );
  const figure = (column: string) => {
    const value = Number(totals[head.indexOf(column)]);
    if (Number.isNaN(value)) throw new Error(`${MEMTIER} reported no ${column}:\n${report}`);
    return value;
  };
  return { perSecond: figure('Ops/sec'), p50Ms: figure('p50'), p99Ms: figure('p99') };
}

/** Runs memtier_benchmark against a server, and returns its totals. */
export async function runMemtier({ port }: ServerProcess, args: readonly string[]) {
  const common = ['--server=127.0.0.1', `--port=${port}`, '--hide-histogram', '--distinct-client-seed'];
  return totalsOf((await promisify(execFile)(MEMTIER, [...common, ...args])).stdout);
}

function memtier(server: ServerProcess, { keys, valueBytes }: Workload, options: object) {
  const all = { 'data-size': valueBytes, 'key-minimum': 1, 'key-maximum': keys, ...options };
  return runMemtier(
    server,
    Object.entries(all).map(([name, value]) => `--${name}=${value}`),
  );
}

/** Sets each key once, so that every GET finds a value. */
export async function fillByMemtier(server: ServerProcess, workload: Workload): Promise<void> {
  await memtier(server, workload, {
    threads: 1,
    clients: 1,
    pipeline: 64,
    ratio: '1:0',
    'key-pattern': 'S:S',
    requests: workload.keys,
  });
}

/** Runs the workload's mix of GET and SET. `seconds` must be an integer, and `threads` must divide the clients. */
export function measureByMemtier(server: ServerProcess, workload: Workload, seconds: number, threads = 1) {
  const { mix, pipeline } = workload;
  const clients = workload.clients / threads;
  const ratio = `${mix['set']}:${mix['get']}`;
  return memtier(server, workload, { threads, clients, pipeline, ratio, 'test-time': seconds });
}
