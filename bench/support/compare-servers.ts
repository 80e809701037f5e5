/** The servers of a comparison: Redis, Valkey and Skein with various worker counts, all running at the same time. */
import { readFileSync } from 'node:fs';
import type { ServerCommand } from '../../test/support/server-command.ts';
import { type Options, ServerProcess } from '../../test/support/server-process.ts';
import { peers } from './peers.ts';

export interface Contender {
  readonly name: string;
  readonly process: ServerProcess;
}

type Persistence = 'off' | 'everysec' | 'always';

function persistenceOptions(persistence: Persistence): Options {
  return persistence === 'off'
    ? { save: '', appendonly: 'no' }
    : { save: '', appendonly: 'yes', appendfsync: persistence, 'auto-aof-rewrite-percentage': 0 };
}

/** Starts the peers and one Skein for each number of workers. */
export async function startContenders(
  skein: ServerCommand,
  workers: readonly number[],
  persistence: Persistence,
): Promise<Contender[]> {
  const options = persistenceOptions(persistence);
  const contenders: Contender[] = [];
  for (const [name, command] of peers())
    contenders.push({ name, process: await ServerProcess.start({ command, options }) });
  for (const count of workers) {
    // Fix the worker count, because workers that exit while another server is measured would lose their optimized code.
    const own = { 'min-workers': count, workers: count };
    const process = await ServerProcess.start({ command: skein, options, skeinOptions: own });
    contenders.push({ name: `skein-${count}w`, process });
  }
  return contenders;
}

export async function stopContenders(contenders: readonly Contender[]): Promise<void> {
  for (const { process } of contenders) await process.remove();
}

const TICKS_PER_SECOND = 100; // USER_HZ of Linux, the unit of /proc/<pid>/stat on every architecture Node supports

/** CPU microseconds (user and system, all threads) the process has used so far. */
export function cpuMicros(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(11, 13).reduce((sum, field) => sum + Number(field), 0);
  return (ticks * 1e6) / TICKS_PER_SECOND;
}

/** Returns a numeric INFO field, or null if the server does not report it. */
export async function infoNumber(server: ServerProcess, field: string): Promise<number | null> {
  const client = await server.connect();
  const info = String(await client.must('INFO', 'everything'));
  client.close();
  const found = new RegExp(`^${field}:([0-9.]+)\r?$`, 'm').exec(info);
  return found ? Number(found[1]) : null;
}
