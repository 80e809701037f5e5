/** Starts servers with `cluster-ports`, and queries their nodes. */
import { once } from 'node:events';
import net from 'node:net';
import { onTestFinished } from 'vitest';
import { freePorts } from '../../support/free-port.ts';
import type { Reply } from '../../support/reply-reader.ts';
import { type Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import type { Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';

export const HOST = '127.0.0.1';
export const KEYS = Array.from({ length: 300 }, (_, i) => `key:${i}`).sort();

export const PORTED: Options = {
  'cluster-ports': 'yes',
  workers: 3,
  shards: 6,
  'connection-routing': 'slot',
  'enable-debug-command': 'yes',
};

export async function startPorted(servers: ServerGroup, options: Options = {}): Promise<ServerProcess> {
  return servers.start({ command: SKEIN, port: await freePorts(7), skeinOptions: { ...PORTED, ...options } });
}

/** Returns how many single-shard commands have arrived at a worker that does not own their shard. */
export async function misrouted(client: RespClient): Promise<number> {
  const stats = String(await client.must('INFO', 'stats'));
  const count = (field: string): number => Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(stats)![1]);
  return count('single_shard_commands') - count('owner_commands');
}

export type SlotEntry = [first: number, last: number, master: [ip: string, port: number, id: string, names: Reply]];

export async function slotMap(client: RespClient): Promise<SlotEntry[]> {
  return (await client.must('CLUSTER', 'SLOTS')) as SlotEntry[];
}

export async function masterPorts(client: RespClient): Promise<number[]> {
  return [...new Set((await slotMap(client)).map(([, , [, port]]) => port))].sort();
}

/** Connects to each master that CLUSTER SLOTS currently lists. */
export async function connectMasters(client: RespClient): Promise<RespClient[]> {
  return Promise.all((await masterPorts(client)).map((port) => RespClient.connect(port)));
}

export function askAll<T extends Reply>(nodes: readonly RespClient[], ...command: Command): Promise<T[]> {
  return Promise.all(nodes.map((node) => node.must(...command) as Promise<T>));
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}

/** Scans the nodes one after another. Returns the sorted keys, including duplicates. */
export async function scanAll(
  nodes: readonly RespClient[],
  options: Command,
  afterCall = async () => {},
): Promise<string[]> {
  const found: string[] = [];
  for (const node of nodes) {
    let cursor = '0';
    do {
      const [next, keys] = (await node.must('SCAN', cursor, ...options)) as [string, string[]];
      found.push(...keys);
      cursor = next;
      await afterCall();
    } while (cursor !== '0');
  }
  return found.sort();
}

/** Occupies a port until the test ends. */
export async function occupy(port: number): Promise<net.Server> {
  const server = net.createServer().listen(port, HOST);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server;
}
