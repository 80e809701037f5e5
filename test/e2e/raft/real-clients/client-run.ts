/**
 * The processes of one client during one scenario. Each program gets the client's name and a member's address as its
 * last arguments. A producer prints `acknowledged N` with the new value of its counter or the number of its job, and
 * exits when its standard input is closed. A worker prints `done N`. All other output is the client's log.
 */
import { type ChildProcessWithoutNullStreams as Child, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { waitUntil } from '../../../support/wait-until.ts';
import type { Client } from './client-list.ts';

/** Matches the first line of an error that a program has caught, or of a warning or error that a library has logged. */
const ERROR_LINE = /^error: |WARN|ERROR|CRITICAL|^Exception ignored/;
/** GLIDE warns about a slow but successful reply, which the matrix shows as a pause. */
const SLOW_REPLY = 'Response wait took';
/** The number of further operations which show that a client is working. */
const OPERATIONS = 30;

/** One cell of the matrix. */
export interface Outcome {
  readonly operations: number;
  /** The longest time between two acknowledgements, or between two completed jobs. */
  readonly pauseMs: number;
  readonly errors: readonly string[];
  /** The number of repeated jobs, or of increments beyond the acknowledged ones. */
  readonly surplus: number;
  /** The number of pub/sub messages for which the producer has waited in vain. */
  readonly missedMessages: number;
  /** Exits, stalls, and lost operations. */
  readonly failures: readonly string[];
  readonly log: string;
}

/** The numbers that a program has reported. */
class Reports {
  readonly numbers: number[] = [];
  longestGapMs = 0;
  private lastMs = performance.now();

  add(number: number): void {
    const now = performance.now();
    this.longestGapMs = Math.max(this.longestGapMs, now - this.lastMs);
    this.lastMs = now;
    this.numbers.push(number);
  }

  get duplicates(): number {
    return this.numbers.length - new Set(this.numbers).size;
  }
}

/** Starts the client's programs. The caller must call `kill`. */
export class ClientRun {
  private readonly client: Client;
  private readonly acknowledged = new Reports();
  private readonly done = new Reports();
  private readonly log: string[] = [];
  private readonly failures: string[] = [];
  private readonly running = new Set<Child>();
  private readonly producer: Child;

  constructor(client: Client, host: string) {
    this.client = client;
    this.producer = this.start('producer', client.producer, host);
    if (client.worker) this.start('worker', client.worker, host);
  }

  private start(role: string, [program, ...args]: readonly string[], host: string): Child {
    const child = spawn(program, [...args, this.client.name, host], {
      cwd: new URL('programs', import.meta.url),
      env: { ...process.env, REDIS_URL: `redis://${host}`, PYTHONDONTWRITEBYTECODE: '1' },
      // A process group lets `kill` reach the pool processes of Celery.
      detached: true,
    });
    this.running.add(child);
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', (line) => this.read(line));
    return child.on('close', (code) => {
      this.running.delete(child);
      if (code !== 0 || !child.stdin.writableEnded) this.failures.push(`the ${role} exited`);
    });
  }

  private read(line: string): void {
    const [word, number] = line.split(' ');
    if (word === 'acknowledged' || word === 'done') this[word].add(Number(number));
    else if (!line.includes(' INFO: ')) this.log.push(line);
  }

  /** Waits for `condition`. A timeout is recorded as `failure`, so that the other clients are still measured. */
  private async until(failure: string, condition: () => boolean): Promise<void> {
    await waitUntil(failure, () => this.failures.length > 0 || condition()).catch(() => this.failures.push(failure));
  }

  /** Waits until the producer and the worker have completed further operations, or the client has failed. */
  untilProgress(): Promise<void> {
    const all = this.client.worker ? [this.acknowledged, this.done] : [this.acknowledged];
    const goals = all.map(({ numbers }) => numbers.length + OPERATIONS);
    return this.until('stalled', () => all.every(({ numbers }, i) => numbers.length >= goals[i]));
  }

  /** Discards the pauses of the startup. */
  startMeasuring(): void {
    this.acknowledged.longestGapMs = this.done.longestGapMs = 0;
  }

  /** Stops the producer, and checks the jobs or the counter. `get` reads a key from the group. */
  async finish(get: (key: string) => Promise<unknown>): Promise<Outcome> {
    const { acknowledged, done, log } = this;
    const pauseMs = Math.max(acknowledged.longestGapMs, done.longestGapMs);
    this.producer.stdin.end();
    await this.until('the producer hangs', () => !this.running.has(this.producer));
    const surplus = this.client.worker
      ? await this.checkJobs()
      : this.checkCounter(Number(await get(this.client.name)));
    const errors = log.filter((line) => ERROR_LINE.test(line) && !line.includes(SLOW_REPLY));
    return {
      operations: acknowledged.numbers.length,
      pauseMs,
      errors,
      surplus,
      missedMessages: log.filter((line) => line === 'missed message').length,
      failures: [...this.failures],
      log: log.join('\n'),
    };
  }

  /** Waits until all acknowledged jobs have run. Returns the number of repeated runs. */
  private async checkJobs(): Promise<number> {
    const { acknowledged, done } = this;
    await this.until('a job did not run', () => new Set(acknowledged.numbers).isSubsetOf(new Set(done.numbers)));
    return done.duplicates;
  }

  /** Returns the number of increments that were not acknowledged. */
  private checkCounter(sum: number): number {
    const surplus = sum - this.acknowledged.numbers.length;
    if (!(surplus >= 0)) this.failures.push(`sum off by ${surplus}`);
    if (this.acknowledged.duplicates > 0) this.failures.push('the same reply twice');
    return surplus;
  }

  async kill(): Promise<void> {
    for (const { pid } of this.running) process.kill(-pid!, 'SIGKILL');
    await waitUntil('the programs exit', () => this.running.size === 0);
  }
}
