/**
 * Four node:cluster workers transfer money in transactions that throw at random, while owners and joined callers are
 * killed. Arguments: library path, data directory, a free port, number of kills. Prints a Result as JSON, or exits with
 * an error.
 */
import assert from 'node:assert/strict';
import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type * as Library from '../../../src/embedded/package-entry.ts';
import { pauseFor, TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';

export interface Result {
  readonly commits: number;
  readonly ownerKills: number;
  readonly callerKills: number;
  /** The number of transactions of surviving workers that were aborted because the owner died. */
  readonly aborts: number;
  /** How often the sum of the balances was checked on the replica. */
  readonly replicaChecks: number;
}

interface Report {
  readonly commits: number;
  readonly aborts: number;
  readonly owner: number;
}

const WORKERS = 4;
const ACCOUNTS = Array.from({ length: 32 }, (_, i) => `account:${i}`);
const DECLINED = new Error('declined');
const PATIENT = { timeout: 120_000 };
const [library, dir, port, kills] = process.argv.slice(2);
const { createServer } = createRequire(import.meta.url)(library) as typeof Library;
const open = () =>
  createServer({
    dir,
    port: Number(port),
    requirepass: 'secret',
    shards: 4,
    ownerTimeout: 120_000,
    'repl-diskless-sync-delay': 0,
  });
const anyOf = <T>(list: readonly T[]): T => list[Math.floor(Math.random() * list.length)];

/** Accounts begin at 0 and may be overdrawn, so their sum must always be 0. */
function checkSum(db: Library.Transaction): void {
  assert.equal(
    db.mget(ACCOUNTS).reduce((sum, balance) => sum + Number(balance), 0),
    0,
  );
}

/**
 * Runs transfers forever. The worker's counter key must equal its local commit count, so a lost, duplicated or
 * misreported commit fails an assertion and terminates the worker.
 */
async function transfer(): Promise<never> {
  const { db } = await open();
  const counter = `commits:${cluster.worker!.id}`;
  let [commits, aborts, mustDie] = [0, 0, false];
  process.on('message', () => (mustDie = true));
  const body = (tx: Library.Transaction): void => {
    const [from, amount] = [anyOf(ACCOUNTS), 1 + Math.floor(Math.random() * 100)];
    assert.equal(tx.incr(counter), commits + 1);
    tx.set(from, Number(tx.get(from)) - amount);
    if (mustDie) process.kill(process.pid, 'SIGKILL');
    if (Math.random() < 0.2) throw DECLINED;
    tx.incrby(anyOf(ACCOUNTS), amount);
    checkSum(tx);
  };
  for (; ; await pauseFor(1)) {
    for (let i = 0; i < 4; i++) {
      try {
        db.transaction(body, PATIENT);
        commits++;
      } catch (error) {
        if (Object(error).code === 'SKEIN_TRANSACTION_ABORTED') aborts++;
        else if (error !== DECLINED) throw error;
      }
    }
    const owner = Number(/process_id:(\d+)/.exec(String(db.call('INFO', 'server')))![1]);
    process.send!({ commits, aborts, owner } satisfies Report);
  }
}

class Supervisor {
  /** The latest report of each worker, by worker id. */
  private readonly reports = new Map<number, Report>();
  private readonly living = new Set<Worker>();
  private ownerKills = 0;
  private replicaChecks = 0;

  async run(): Promise<Result> {
    cluster.on('message', (worker, report) => this.reports.set(worker.id, report));
    cluster.on('exit', (worker) => assert(!this.living.has(worker), 'a worker has failed'));
    await this.startWorkers();
    await using replica = await createServer({ replicaof: `redis://:secret@127.0.0.1:${port}`, port: false });
    for (let kill = 0; kill < Number(kills); kill++) {
      await pauseFor(Math.random() * 30);
      this.checkReplica(replica.db);
      await this.killOne(kill);
      await this.startWorkers();
    }
    await Promise.all([...this.living].map((worker) => this.kill(worker, 'at once')));
    await using restarted = await open();
    return await this.checkEnd(restarted.db, replica.db);
  }

  private ownerSeenBy({ id }: Worker): Worker | undefined {
    return [...this.living].find(({ process }) => process.pid === this.reports.get(id)?.owner);
  }

  private async startWorkers(): Promise<void> {
    while (this.living.size < WORKERS) this.living.add(cluster.fork());
    await waitUntil('all workers', () => [...this.living].every((one) => this.ownerSeenBy(one)), 4 * TIMEOUT_MS);
  }

  /**
   * Kills one worker. In each cycle of four kills, two hit the owner at a random time, one hits the owner inside its
   * own transaction, and one hits a joined process inside a transaction.
   */
  private async killOne(kill: number): Promise<void> {
    const owner = this.ownerSeenBy([...this.living][0])!;
    if (kill % 4 === 3) return this.kill(anyOf([...this.living].filter((one) => one !== owner)), 'in a transaction');
    this.ownerKills++;
    await this.kill(owner, kill % 4 === 1 ? 'in a transaction' : 'at once');
  }

  private async kill(worker: Worker, when: 'at once' | 'in a transaction'): Promise<void> {
    this.living.delete(worker);
    if (when === 'at once') worker.process.kill('SIGKILL');
    else worker.send('die');
    const [code, signal] = await once(worker.process, 'exit');
    // Windows has no signals, so a process that kills itself reports exit code 1 instead.
    if (process.platform === 'win32' && when === 'in a transaction') assert.equal(code, 1);
    else assert.equal(signal, 'SIGKILL');
  }

  private checkReplica(db: Library.Db): void {
    try {
      checkSum(db);
      this.replicaChecks++;
    } catch (error) {
      // The replica may be unavailable, because each takeover causes a full sync.
      if (!['LOADING', 'SKEIN_NOT_SYNCED'].includes(Object(error).code)) throw error;
    }
  }

  private async checkEnd(db: Library.Db, replica: Library.Db): Promise<Result> {
    checkSum(db);
    for (const [id, { commits }] of this.reports)
      assert(Number(db.get(`commits:${id}`)) >= commits, 'an acknowledged commit is lost');
    db.set('end', 1);
    const hasEnd = (): Promise<unknown> => replica.async.exists('end').catch(() => 0);
    await waitUntil('the replica', async () => (await hasEnd()) === 1, 4 * TIMEOUT_MS);
    assert.deepEqual(replica.mget(ACCOUNTS), db.mget(ACCOUNTS));
    const total = (name: keyof Report): number => [...this.reports.values()].reduce((sum, one) => sum + one[name], 0);
    const { ownerKills, replicaChecks } = this;
    const callerKills = Number(kills) - ownerKills;
    return { commits: total('commits'), ownerKills, callerKills, aborts: total('aborts'), replicaChecks };
  }
}

/** Exits a failed worker with code 2, to distinguish a failure from a kill, which gives code 1 on Windows. */
function fail(error: unknown): never {
  console.error(error);
  process.exit(2);
}

if (cluster.isWorker) await transfer().catch(fail);
else console.log(JSON.stringify(await new Supervisor().run()));
