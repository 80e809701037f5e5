/** BullMQ and rate-limiter-flexible. Their Node.js process (script-clients.ts) runs for as long as the comparison, so its code is warm. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import type { ClientAnswer, ClientPlan } from './script-clients.ts';
import type { Stats, Task } from './script-task.ts';

let clients: ChildProcess | null = null;

function runClients(plan: ClientPlan): Promise<readonly Stats[]> {
  const child = (clients ??= fork(join(import.meta.dirname, 'script-clients.ts')));
  return new Promise((resolve, reject) => {
    const onExit = (): void => reject(new Error('the process of the clients has ended'));
    child.once('exit', onExit);
    child.once('message', (answer: ClientAnswer) => {
      child.off('exit', onExit);
      if (typeof answer === 'string') reject(new Error(answer));
      else resolve(answer);
    });
    child.send(plan);
  });
}

export function stopClients(): void {
  clients?.disconnect();
}

export function bullmqTask(jobs: number): Task {
  const names = [`BullMQ: add ${jobs.toLocaleString('en')} jobs`, 'BullMQ: process them'];
  return applicationTask('bullmq', names, jobs);
}

export function limiterTask(calls: number): Task {
  return applicationTask('limiter', ['rate-limiter-flexible: consume'], calls);
}

function applicationTask(application: ClientPlan['application'], names: readonly string[], count: number): Task {
  return {
    part: application,
    names,
    inMs: false,
    run: async ({ process }) => {
      const client = await process.connect();
      await client.must('FLUSHALL');
      client.close();
      return runClients({ application, port: process.port, pid: process.pid, count });
    },
  };
}
