/** The workloads of applications.ts: typical application traffic, sent through ioredis and BullMQ. */
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import type { Command } from '../../../test/support/resp-client.ts';

/** The clients of one server. */
export interface Application {
  /** Runs the workload for about `ms`. Returns the latency of each operation in ms. Rejects if an operation fails. */
  run(ms: number): Promise<number[]>;
  close(): Promise<unknown>;
}

export interface ApplicationLoad {
  readonly title: string;
  readonly appendfsync: 'everysec' | 'always';
  /** The target: the maximum ratio of Skein's CPU time to Redis's. */
  readonly goal: number;
  /** The number of consecutive steady runs that end the warm-up (see `warmUp` in operation-costs.ts). */
  readonly warmWindow: number;
  /** Returns the commands that create the data of one id, so that no data set grows during the measurement. */
  data(id: number): Command[];
  /** Connects the clients. They use the ids below `ids`. */
  open(port: number, ids: number): Application;
}

type Clients = Pick<ApplicationLoad, 'warmWindow' | 'open'>;

const VALUE = 'v'.repeat(100);
const CONNECTIONS = 4;
const CALLERS = 64;
const PRODUCERS = 100;
const WORKER_OPTIONS = { concurrency: 50, removeOnComplete: { count: 1000 } };
/** Processing a job takes about twice as long as adding the job. */
const ADDING_SHARE = 1 / 3;

export const CLIENTS_NOTES = [
  `The ioredis workloads use ${CALLERS} concurrent callers on ${CONNECTIONS} connections, and values of ${VALUE.length} bytes.`,
  `A BullMQ run adds jobs from ${PRODUCERS} callers, and then processes them with a concurrency of ${WORKER_OPTIONS.concurrency}. Its p99 is the latency of \`add\`.`,
];

/** Runs `call` in `callers` concurrent loops for `ms`. Returns the latencies in ms. */
async function repeat(callers: number, ms: number, call: (caller: number) => Promise<unknown>): Promise<number[]> {
  const latencies: number[] = [];
  const endMs = performance.now() + ms;
  const loop = async (caller: number): Promise<void> => {
    do {
      const startMs = performance.now();
      await call(caller);
      latencies.push(performance.now() - startMs);
    } while (performance.now() < endMs);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => loop(caller)));
  return latencies;
}

/** Disables reconnection, so that the benchmark fails if a server crashes. */
function connectionTo(port: number) {
  return { host: '127.0.0.1', port, retryStrategy: () => null };
}

function ioredis(operation: (client: Redis, randomId: () => number) => Promise<unknown>): Clients {
  return {
    warmWindow: 3,
    open(port, ids) {
      const clients = Array.from({ length: CONNECTIONS }, () => new Redis(connectionTo(port)));
      const randomId = (): number => Math.floor(Math.random() * ids);
      return {
        run: (ms) => repeat(CALLERS, ms, (caller) => operation(clients[caller % CONNECTIONS], randomId)),
        close: () => Promise.all(clients.map((client) => client.quit())),
      };
    },
  };
}

async function processJobs(port: number, names: readonly string[], jobs: number): Promise<void> {
  const done = Promise.withResolvers<void>();
  const options = { ...WORKER_OPTIONS, connection: connectionTo(port) };
  const workers = names.map((name) => new Worker(name, async () => 'sent', options));
  let left = jobs;
  for (const worker of workers) {
    worker.on('completed', () => {
      if (--left === 0) done.resolve();
    });
    worker.on('failed', (_, error) => done.reject(error)).on('error', done.reject);
  }
  await done.promise;
  await Promise.all(workers.map((worker) => worker.close()));
}

function bullmq(...names: string[]): Clients {
  return {
    // Use a longer warm-up: BullMQ's Lua scripts are large, and V8 optimizes them gradually.
    warmWindow: 6,
    open(port) {
      const queues = names.map((name) => new Queue(name, { connection: connectionTo(port) }));
      const add = (user: number) => queues[user % queues.length].add('welcome', { user });
      return {
        async run(ms) {
          const latencies = await repeat(PRODUCERS, ms * ADDING_SHARE, add);
          await processJobs(port, names, latencies.length);
          return latencies;
        },
        close: () => Promise.all(queues.map((queue) => queue.close())),
      };
    },
  };
}

const SET: ApplicationLoad = {
  title: 'ioredis: SET with EX',
  appendfsync: 'everysec',
  goal: 1.1,
  data: (id) => [['SET', `k:${id}`, VALUE, 'EX', 600]],
  ...ioredis((client, randomId) => client.set(`k:${randomId()}`, VALUE, 'EX', 600)),
};

const MSET: ApplicationLoad = {
  title: 'ioredis: MSET of 5',
  appendfsync: 'everysec',
  goal: 1.25,
  data: (id) => [['SET', `k:${id}`, VALUE]],
  ...ioredis((client, randomId) => client.mset(Array.from({ length: 5 }, () => [`k:${randomId()}`, VALUE]).flat())),
};

const MULTI: ApplicationLoad = {
  title: 'ioredis: MULTI of 3 keys',
  appendfsync: 'everysec',
  goal: 1.25,
  data: (id) => [
    ['HSET', `u:${id}`, 'a', VALUE],
    ['ZADD', 'recent', Date.now(), id],
  ],
  ...ioredis(async (client, randomId) => {
    const id = randomId();
    const counter = `c:${id % 1024}`;
    const replies = await client
      .multi()
      .hset(`u:${id}`, 'a', VALUE)
      .zadd('recent', Date.now(), id)
      .incr(counter)
      .exec();
    for (const [error] of replies!) if (error !== null) throw error;
  }),
};

const JOB: ApplicationLoad = {
  title: 'a BullMQ job',
  appendfsync: 'everysec',
  goal: 1.25,
  data: () => [],
  ...bullmq('mails'),
};

export const APPLICATION_LOADS: readonly ApplicationLoad[] = [
  SET,
  MSET,
  MULTI,
  JOB,
  {
    ...JOB,
    title: 'a BullMQ job, four queues with hash tags',
    ...bullmq('{mails}', '{letters}', '{cards}', '{parcels}'),
  },
  ...[SET, MULTI, JOB].map(
    (load): ApplicationLoad => ({
      ...load,
      title: `${load.title}, appendfsync always`,
      appendfsync: 'always',
      goal: 1.5,
    }),
  ),
];
