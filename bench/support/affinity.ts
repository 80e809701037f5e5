/** Restricts a server to some of the cores of this machine. */
import { readFileSync } from 'node:fs';
import type { ServerCommand } from '../../test/support/server-command.ts';

/** Expands a CPU list of Linux, such as "0-3,8". */
export function parseCpuList(list: string): number[] {
  return list.split(',').flatMap((range) => {
    const [first, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
}

/** Returns the core counts of a scaling curve: the powers of two below `cores`, and `cores` itself. */
export function coreCounts(cores: number): number[] {
  return [...Array.from({ length: Math.ceil(Math.log2(cores)) }, (_, i) => 2 ** i), cores];
}

/** Returns a command that runs on the first `count` allowed cores. Skein derives its defaults from these cores. */
export function onCores({ kind, program, args }: ServerCommand, count: number): ServerCommand {
  const allowed = /^Cpus_allowed_list:\s*(\S+)/m.exec(readFileSync('/proc/self/status', 'latin1'))![1];
  const cores = parseCpuList(allowed).slice(0, count).join(',');
  return { kind, program: 'taskset', args: ['--cpu-list', cores, program, ...args] };
}
