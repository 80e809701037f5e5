/** What the loads need of a group of three, and how a load is measured. */
import { cpuMicros } from '../../support/compare-servers.ts';
import { percentile } from '../../support/reply-times.ts';
import type { Stats } from '../../support/taking-turns.ts';

export const MEMBERS = 3;
export const VALUE = 'sixteen-byte-val';

export type ReadMode = 'log' | 'index' | 'lease' | 'stale' | 'after';

/** One connection. A call rejects at an error, and a read also at another value than VALUE. */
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
  /** Returns when the member is back in the group. */
  restart(member: number): Promise<unknown>;
  remove(): Promise<unknown>;
}

/** Each client repeats its operation for `seconds`. CPU is in µs per operation. */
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
