/** The rows of the matrix: the clients, their versions, and the commands that run in programs/. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { referenceProgram } from '../../../support/server-command.ts';

export interface Client {
  /** The name is also the key of the client's counter. */
  readonly name: string;
  /** Increments the counter or, if there is a worker, adds jobs. */
  readonly producer: readonly string[];
  readonly worker?: readonly string[];
}

const INSTALL = `apt-get install python3-redis ruby-sidekiq nftables iproute2
bash test/compat/install-references.sh celery`;
const NODE = process.execPath;
const PYTHON = '/usr/bin/python3';

function outputOf(program: string, ...args: string[]): string {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} failed. Install the programs with:\n${INSTALL}`);
  return stdout.trim();
}

function pythonVersion(python: string, module: string): string {
  return outputOf(python, '-c', `import ${module}; print(${module}.__version__)`);
}

function npmVersion(name: string): string {
  return JSON.parse(readFileSync(findPackageJSON(name, import.meta.url)!, 'utf8')).version;
}

/** Returns Celery and Sidekiq. Debian's Celery 5.2 is not used, because it can stop consuming after any reconnect. */
export function jobWorkers(): Client[] {
  const python = referenceProgram('celery-5.6', 'python') ?? 'celery-5.6';
  return [
    {
      name: `Celery ${pythonVersion(python, 'celery')}`,
      producer: [python, 'celery_jobs.py', 'producer'],
      worker: [python, 'celery_jobs.py', 'worker'],
    },
    {
      name: outputOf('sidekiq', '--version'),
      producer: ['ruby', 'sidekiq_jobs.rb'],
      worker: ['sidekiq', '-r', './sidekiq_jobs.rb'],
    },
  ];
}

/** Returns all clients. Throws an error with installation instructions if a program is missing. */
export function installedClients(): Client[] {
  outputOf('nft', '--version');
  const pythons = [PYTHON, referenceProgram('redis-py-7', 'python') ?? 'redis-py-7'];
  return [
    ...jobWorkers(),
    {
      name: `BullMQ ${npmVersion('bullmq')}`,
      producer: [NODE, 'bullmq-producer.ts'],
      worker: [NODE, 'bullmq-worker.ts'],
    },
    { name: `ioredis ${npmVersion('ioredis')}`, producer: [NODE, 'ioredis.ts'] },
    { name: `node-redis ${npmVersion('redis-6')}`, producer: [NODE, 'node-redis.ts'] },
    ...pythons.map((python) => ({
      name: `redis-py ${pythonVersion(python, 'redis')}`,
      producer: [python, 'redis_py.py'],
    })),
    { name: `GLIDE ${npmVersion('@valkey/valkey-glide')}`, producer: [NODE, 'glide.ts'] },
  ];
}
