/** Ordinary ioredis clients of one member, which know the only correct reply to each of their commands. */
import assert from 'node:assert/strict';
import { Redis } from 'ioredis';

const TRANSFER = "return { redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1]) }";
const PIPELINED_ROUNDS = 4;
const LAST_JOB = 'last';

/** Runs counters, transfers and a job queue, each on its own connection, until `stop`. */
export class CheckedClients {
  /** The first error or wrong reply. */
  failure: Error | null = null;
  /** The completed rounds of each workload. */
  readonly rounds = [0, 0, 0, 0];
  /** The longest round since the caller has reset this field. */
  longestMs = 0;
  private readonly prefix: string;
  private readonly connections: Redis[];
  private readonly running: Promise<unknown>;
  private isStopping = false;

  /** All keys begin with `prefix`. In a group with regions, it must be a hash tag. */
  constructor(port: number, prefix: string) {
    this.prefix = prefix;
    // Reconnecting is disabled, so that a closed connection is a failure too.
    this.connections = Array.from({ length: 5 }, () =>
      new Redis({ port, host: '127.0.0.1', keyPrefix: prefix, retryStrategy: () => null }).on('error', this.fail),
    );
    const [counter, transactions, scripts, producer, consumer] = this.connections;
    const sha = scripts.script('LOAD', TRANSFER) as Promise<string>;
    this.running = Promise.all([
      this.repeat(0, (round) => count(counter, round)),
      this.repeat(1, async (round) => {
        const replies = await transactions.multi().decrby('a', 3).incrby('b', 3).exec();
        assert.deepEqual(replies?.flat(), [null, -3 * round, null, 3 * round]);
      }),
      this.repeat(2, async (round) =>
        assert.deepEqual(await scripts.evalsha(await sha, 2, 'c', 'd', 7), [-7 * round, 7 * round]),
      ),
      this.repeat(3, (round) => producer.lpush('jobs', round)).then(() => producer.lpush('jobs', LAST_JOB)),
      this.consume(consumer),
    ]).catch(this.fail);
  }

  /** Finishes the running rounds, and checks the final values. Throws the first failure. */
  async stop(): Promise<void> {
    this.isStopping = true;
    await this.running;
    if (this.failure !== null) throw this.failure;
    const [counts, transactions, scripts] = this.rounds;
    const sums = [PIPELINED_ROUNDS * counts, -3 * transactions, 3 * transactions, -7 * scripts, 7 * scripts];
    assert.deepEqual((await this.connections[0].mget('n', 'a', 'b', 'c', 'd')).map(Number), sums);
    assert.equal(await this.connections[0].llen('jobs'), 0);
    this.close();
  }

  close(): void {
    for (const connection of this.connections) connection.disconnect();
  }

  private readonly fail = (cause: Error): void => {
    this.failure ??= new Error(`a client of ${this.prefix} has failed: ${cause.message}`, { cause });
  };

  private async repeat(workload: number, run: (round: number) => Promise<unknown>): Promise<void> {
    while (!this.isStopping) {
      const beganMs = performance.now();
      await run(this.rounds[workload] + 1);
      this.longestMs = Math.max(this.longestMs, performance.now() - beganMs);
      this.rounds[workload]++;
    }
  }

  private async consume(consumer: Redis): Promise<void> {
    for (let expected = 1; ; expected++) {
      const [, job] = (await consumer.brpop('jobs', 0))!;
      if (job === LAST_JOB) return assert.equal(expected - 1, this.rounds[3]);
      assert.equal(job, String(expected));
    }
  }
}

/**
 * Pipelines increments between requests without effect, whose replies would change if they ran again later. Every other
 * pipeline has no GET, so that its writes share a receipt.
 */
async function count(client: Redis, round: number): Promise<void> {
  const sent: Promise<unknown>[] = [];
  const expected: unknown[] = [];
  for (let n = (round - 1) * PIPELINED_ROUNDS + 1; n <= round * PIPELINED_ROUNDS; n++) {
    sent.push(client.incr('n'), round % 2 === 0 ? client.get('n') : client.getex('n'), client.set('n', 0, 'NX', 'GET'));
    expected.push(n, String(n), String(n));
  }
  assert.deepEqual(await Promise.all(sent), expected);
}
