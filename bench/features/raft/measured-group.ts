/**
 * The interface through which the workloads use a three-member Skein or etcd group, and the function that measures a
 * workload.
 */
import { cpuMicros } from '../../support/compare-servers.ts';
import { percentile } from '../../support/reply-times.ts';
import type { Stats } from '../../support/taking-turns.ts';

export const MEMBERS = 3;
export const VALUE = 'sixteen-byte-val';

export type ReadMode = 'log' | 'index' | 'lease' | 'stale' | 'after';

/**
 * One client connection. A call rejects if the server reports an error, and a read also rejects if the value is not
 * VALUE.
 */
export interface StoreClient {
  write(key: string): Promise<unknown>;
  read(key: string): Promise<unknown>;
  close(): void;
}

export interface MeasuredGroup {
  readonly name: string;
  readonly modes: readonly ReadMode[];
  readonly pids: readonly number[];
  start(): Promise<unknown>;
  /** Waits for a leader, and returns its index. */
  leader(): Promise<number>;
  connect(member: number, mode: ReadMode): Promise<StoreClient>;
  kill(member: number): Promise<unknown>;
  /** Restarts a killed member, and resolves when it has rejoined the group. */
  restart(member: number): Promise<unknown>;
  remove(): Promise<unknown>;
}

/**
 * Runs each client's operation in a loop for `seconds`. Returns `rate` in operations per second, `servers` (the CPU
 * time of all members) in µs per operation, and the latencies `p50` and `p99` in ms.
 */
export async function measure(
  { pids }: MeasuredGroup,
  clients: readonly (() => Promise<unknown>)[],
  seconds: number,
): Promise<Stats> {
  const serverCpu = () => pids.reduce((sum, pid) => sum + cpuMicros(pid), 0);
  const before = { servers: serverCpu(), ms: performance.now() };
  const times: number[] = [];
  await Promise.all(
    clients.map(async (operation) => {
      for (let ms = performance.now(); ms < before.ms + seconds * 1000; ms = performance.now()) {
        await operation();
        times.push(performance.now() - ms);
      }
    }),
  );
  return {
    rate: (times.length * 1000) / (performance.now() - before.ms),
    servers: (serverCpu() - before.servers) / times.length,
    p50: percentile(times, 0.5),
    p99: percentile(times, 0.99),
  };
}
