/**
 * Compares Lua scripts with stock redis-server: scripts that call commands, scripts that compute, and applications that run a script for
 * every step. All servers run at the same time and are measured in turns. All figures are medians of the rounds. A full run takes five to
 * ten minutes and writes bench/results/scripts.md; with --quick or --only the results are only printed. --quick sends a tenth of the
 * requests: V8 has not optimized all of Skein's code by then, so its figures are too low.
 *
 *   npx node bench/server/scripts/script-speed.ts [--quick] [--only calls,computations,cjson,bullmq,limiter] [--workers 1,2] [--rounds 5]
 */
import { writeFileSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SKEIN } from '../../../test/support/server-command.ts';
import { type Contender, startContenders, stopContenders } from '../../support/compare-servers.ts';
import { bullmqTask, limiterTask, stopClients } from './script-applications.ts';
import { callTasks } from './script-calls.ts';
import { computationTasks, jsonTasks } from './script-computations.ts';
import { type Row, speed, speedTable } from './script-report.ts';
import type { Task } from './script-task.ts';

const { values } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    only: { type: 'string' },
    workers: { type: 'string', default: '1,2' },
    rounds: { type: 'string' },
  },
});

const QUICK_SHARE = 0.1;

/** `share`: the part of all requests and jobs that they send. */
function chosenTasks(share: number): Task[] {
  const tasks = [
    ...callTasks(600_000 * share),
    ...computationTasks(),
    ...jsonTasks(),
    bullmqTask(10_000 * share),
    limiterTask(50_000 * share),
  ];
  const parts = new Set(tasks.map(({ part }) => part));
  const only = values.only?.split(',') ?? [...parts];
  const unknown = only.find((part) => !parts.has(part));
  if (unknown !== undefined) throw new Error(`unknown part ${unknown}: ${[...parts].join(', ')}`);
  return tasks.filter(({ part }) => only.includes(part));
}

/** Runs all tasks in each round. The servers take turns within a task, and each round starts with another server. */
async function measureAll(contenders: readonly Contender[], tasks: readonly Task[], rounds: number): Promise<Row[]> {
  const rows = tasks.flatMap(({ names, inMs }) =>
    names.flatMap((name) => contenders.map((contender): Row => ({ name, server: contender.name, inMs, samples: [] }))),
  );
  for (let round = 0; round < rounds; round++) {
    for (const task of tasks) {
      for (let turn = 0; turn < contenders.length; turn++) {
        const contender = contenders[(round + turn) % contenders.length];
        const stats = await task.run(contender);
        for (const [i, name] of task.names.entries()) {
          const { perSecond, cpuMicros } = stats[i];
          rows.find((row) => row.name === name && row.server === contender.name)!.samples.push(stats[i]);
          const found = `${speed(perSecond, task.inMs)}, ${cpuMicros.toFixed(1)} µs CPU`;
          console.log(`${round + 1}/${rounds} ${name}, ${contender.name}: ${found}`);
        }
      }
    }
  }
  return rows;
}

const tasks = chosenTasks(values.quick ? QUICK_SHARE : 1);
const loadBefore = loadavg()[0];
const contenders = await startContenders(SKEIN, values.workers.split(',').map(Number), 'off');
try {
  console.log('first a round that does not count: the servers and the clients compile their code');
  await measureAll(contenders, chosenTasks(QUICK_SHARE), 1);
  const rows = await measureAll(contenders, tasks, Number(values.rounds ?? (values.quick ? 3 : 5)));
  const text = [
    `# Scripts, ${new Date().toISOString().slice(0, 10)}`,
    `${cpus().length} CPUs shared by servers and clients; Node ${process.version}; medians. "Speed × redis" above 1 is faster than Redis.`,
    speedTable(rows),
    `Processes that wanted a core, before and after: ${loadBefore.toFixed(1)}, ${loadavg()[0].toFixed(1)}.\n`,
  ].join('\n\n');
  const isWhole = !values.quick && values.only === undefined;
  if (isWhole) writeFileSync(join(import.meta.dirname, '../../results/scripts.md'), text);
  console.log(`\n${text}`);
} finally {
  stopClients();
  await stopContenders(contenders);
}
