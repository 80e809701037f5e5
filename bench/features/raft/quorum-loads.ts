/** Single-key read and write workloads, identical for Skein and etcd. */
import { tableHead, tableLine } from '../../support/run-options.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';
import { MEMBERS, type MeasuredGroup, measure, type ReadMode } from './measured-group.ts';

const KEYS = Array.from({ length: 10_000 }, (_, i) => `key:${i}`);

export interface RunPlan {
  readonly rounds: number;
  readonly seconds: number;
}

interface QuorumLoad {
  readonly name: string;
  /** The fraction of operations that are reads. */
  readonly reads: number;
  readonly clients?: number;
  readonly mode?: ReadMode;
  readonly atFollower?: boolean;
}

export const LOADS: readonly QuorumLoad[] = [
  { name: 'writes', reads: 0 },
  { name: 'writes, 100 clients', reads: 0, clients: 100 },
  { name: 'writes, 1 client', reads: 0, clients: 1 },
  { name: 'writes through a follower', reads: 0, atFollower: true },
  { name: 'reads, LOG', reads: 1, mode: 'log' },
  { name: 'reads, INDEX', reads: 1 },
  { name: 'reads, LEASE', reads: 1, mode: 'lease' },
  { name: 'reads at a follower, STALE', reads: 1, mode: 'stale', atFollower: true },
  { name: 'reads at a follower that has the token, AFTER', reads: 1, mode: 'after', atFollower: true },
  { name: 'reads, LOG, 1 client', reads: 1, clients: 1, mode: 'log' },
  { name: 'reads, INDEX, 1 client', reads: 1, clients: 1 },
  { name: 'reads, LEASE, 1 client', reads: 1, clients: 1, mode: 'lease' },
  { name: '80 % reads, LOG', reads: 0.8, mode: 'log' },
  { name: '80 % reads, INDEX', reads: 0.8 },
  { name: '80 % reads, LEASE', reads: 0.8, mode: 'lease' },
];

async function connectAll(group: MeasuredGroup, { clients = 50, mode = 'index', atFollower }: Partial<QuorumLoad>) {
  const member = ((await group.leader()) + (atFollower ? 1 : 0)) % MEMBERS;
  return Promise.all(Array.from({ length: clients }, () => group.connect(member, mode)));
}

export async function writeAllKeys(group: MeasuredGroup): Promise<void> {
  const keys = KEYS.values();
  const writers = (await connectAll(group, {})).map(async (client) => {
    for (const key of keys) await client.write(key);
    client.close();
  });
  await Promise.all(writers);
}

async function runLoad(group: MeasuredGroup, load: QuorumLoad, seconds: number): Promise<Stats> {
  const clients = await connectAll(group, load);
  const operations = clients.map((client) => () => {
    const key = KEYS[Math.floor(Math.random() * KEYS.length)];
    return Math.random() < load.reads ? client.read(key) : client.write(key);
  });
  await measure(group, operations, seconds / 10);
  const stats = await measure(group, operations, seconds);
  for (const client of clients) client.close();
  return stats;
}

/**
 * Warms up the JIT compiler. Code that runs once per Raft round needs many rounds before V8 optimizes it, and a single
 * client produces the most rounds.
 */
export async function warmUp(group: MeasuredGroup, seconds: number): Promise<void> {
  for (const clients of [1, 50]) await runLoad(group, { name: 'warm-up', reads: 0.3, clients }, 2 * seconds);
}

/** Measures the loads, and returns the lines of their table. Skein is the first of `groups`. */
export async function loadTable(groups: MeasuredGroup[], loads: QuorumLoad[], plan: RunPlan): Promise<string[]> {
  const lines = [tableHead(['workload', 'ops per second', 'p50 ms', 'p99 ms', 'server CPU µs', '× etcd'])];
  for (const load of loads) {
    const able = groups.filter(({ modes }) => modes.includes(load.mode ?? 'index'));
    for (const group of able) await runLoad(group, load, plan.seconds / 2);
    const [skein, etcd] = await alternate(able, plan.rounds, (group) => runLoad(group, load, plan.seconds));
    const { rate, p50, p99, servers } = skein[1];
    const ratio = etcd === undefined ? '–' : (rate / etcd[1]['rate']).toFixed(2);
    lines.push(tableLine([load.name, rate.toFixed(0), p50.toFixed(2), p99.toFixed(2), servers.toFixed(0), ratio]));
  }
  return lines;
}
