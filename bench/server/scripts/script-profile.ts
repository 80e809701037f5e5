/**
 * Where the server's CPU time goes in the tasks of script-speed.ts. Samples all threads with Linux's perf, the kernel included. A function
 * that V8 has inlined counts for its caller.
 *
 *   npx node bench/server/scripts/script-profile.ts <regular expression for names of tasks> [--workers 1] [--warm 2] [--symbols 0]
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SKEIN_FROM_SOURCE } from '../../../test/support/server-command.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { bullmqTask, limiterTask, stopClients } from './script-applications.ts';
import { callTasks } from './script-calls.ts';
import { computationTasks, jsonTasks } from './script-computations.ts';
import type { Task } from './script-task.ts';

/** The first pattern that matches `thread library symbol` names the part. */
const PARTS: readonly [string, RegExp][] = [
  ['V8 compiling and collecting', /V8Worker|compiler::|maglev::|Scaveng|Heap::|Sweep|Marking/],
  ['kernel', /\[k\]/],
  ['latches', /latch|doorbell|Atomics/i],
  ['Lua code and libraries', /src\/lua|user_script/],
  [
    'Lua values to and from bytes',
    /src\/engine\/scripting\/(redis-library|command-values|byte-texts|script-results)|Buffer::|node:buffer|StringBytes|FromCharCode/,
  ],
  [
    'start and end of scripts, checks, routing',
    /\/scripting\/|src\/engine\/(dispatch|acl|stats)|undo-log|siphash|slot\.ts/,
  ],
  ['commands and data', /src\/(commands|storage|engine\/api)|native-free-shm/],
  ['connections and RESP', /src\/|node:|uv_/],
  ['V8 built-ins, libc', /./],
];

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    workers: { type: 'string', default: '1' },
    warm: { type: 'string', default: '2' },
    symbols: { type: 'string', default: '0' },
  },
});

/** Runs a task under perf. Returns lines of `samples thread library symbol`, the largest first. */
async function sample(server: ServerProcess, task: Task): Promise<string[]> {
  const file = join(server.directory, 'perf.data');
  // perf starts the command when it records, and ends with it
  const command = ['sh', '-c', 'echo; read line'];
  const perf = spawn('perf', ['record', '-qNB', '-F', '4999', '-o', file, '-p', String(server.pid), '--', ...command]);
  await once(perf.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  await task.run({ name: 'skein', process: server });
  perf.stdin.end();
  await once(perf, 'exit');
  const args = ['report', '-q', '-i', file, '--stdio', '-t', ' ', '-F', 'sample,comm,dso,sym'];
  const text = execFileSync('perf', args, { encoding: 'utf8', maxBuffer: 2 ** 28 });
  return text.split('\n').filter((line) => Number.parseInt(line, 10) > 0);
}

function print(name: string, lines: readonly string[]): void {
  const sum = (some: readonly string[]): number => some.reduce((n, line) => n + Number.parseInt(line, 10), 0);
  const all = sum(lines);
  const byPart = Map.groupBy(lines, (line) => PARTS.find(([, pattern]) => pattern.test(line)));
  const shares = PARTS.map((part) => Math.round((100 * sum(byPart.get(part) ?? [])) / all));
  console.log(`| ${name} | ${all} | ${shares.join(' | ')} |`);
  for (const line of lines.slice(0, Number(values.symbols))) console.log(line.replace(/\s+/g, ' '));
}

const wanted = new RegExp(positionals[0] ?? '');
const tasks = [...callTasks(600_000), ...computationTasks(), ...jsonTasks(), bullmqTask(10_000), limiterTask(50_000)];
const server = await ServerProcess.start({
  command: SKEIN_FROM_SOURCE,
  skeinOptions: { workers: values.workers },
  nodeOptions: ['--perf-basic-prof', '--logfile=/dev/null', '--no-logfile-per-isolate'],
  readyWithinMs: 60_000,
});
try {
  console.log(`| % of CPU time | samples | ${PARTS.map(([name]) => name).join(' | ')} |`);
  console.log(`|${' --- |'.repeat(PARTS.length + 2)}`);
  for (const task of tasks.filter(({ names }) => wanted.test(names[0]))) {
    for (let i = 0; i < Number(values.warm); i++) await task.run({ name: 'skein', process: server });
    print(task.names.join(', '), await sample(server, task));
  }
} finally {
  stopClients();
  await server.remove();
  rmSync(`/tmp/perf-${server.pid}.map`, { force: true });
}
