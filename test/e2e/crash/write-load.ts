/**
 * These clients write one command at a time to a server that may reject them, reload or die. Afterwards each key must
 * have its last acknowledged value, or that of a later command that got no reply or UNSAVED.
 */

import { ReplyError } from '../../support/reply-reader.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { recordChecked } from './fault-tally.ts';

const KEYS = 12;
const MAX_BYTES = 3000;
/** Error replies that guarantee that the command had no effect. */
const REFUSED = /^(MISCONF|LOADING|OOM) /;

/** The command took effect in memory, but it is not on disk yet. */
const UNSAVED = /^UNSAVED /;

/** The allowed values of a key: the last acknowledged one, then those of later unacknowledged commands. */
type Known = (string | null)[];

class Writer {
  /** Two keys, usually in different shards, that are always written together by one MSET. */
  private readonly pair: readonly string[];
  private readonly keys: readonly string[];
  private readonly known = new Map<string, Known>();
  private readonly roll: (limit: number) => number;
  private readonly name: string;
  private turn = 0;
  acknowledged = 0;

  constructor(name: string, seed: number) {
    this.name = name;
    this.roll = dice(seed);
    this.pair = [`${name}:left`, `${name}:right`];
    this.keys = Array.from({ length: KEYS }, (_, n) => `${name}:${n}`);
    for (const key of [...this.pair, ...this.keys]) this.known.set(key, [null]);
  }

  async run(client: RespClient, goesOn: () => boolean): Promise<void> {
    try {
      while (goesOn()) await this.write(client);
      client.close();
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw error;
    }
  }

  private async write(client: RespClient): Promise<void> {
    const { roll } = this;
    const value = `${this.name}.${this.turn++}.`.padEnd(roll(MAX_BYTES), 'x');
    const keys = roll(4) === 0 ? this.pair : [this.keys[roll(KEYS)]];
    for (const key of keys) this.known.get(key)!.push(value);
    const reply = await client.call('MSET', ...keys.flatMap((key) => [key, value]));
    if (reply === 'OK') {
      this.acknowledged++;
      for (const key of keys) this.known.set(key, [value]);
    } else if (reply instanceof ReplyError && REFUSED.test(reply.message)) {
      for (const key of keys) this.known.get(key)!.pop();
    } else if (!(reply instanceof ReplyError && UNSAVED.test(reply.message))) {
      throw reply;
    }
  }

  /** Throws unless every key has an allowed value, which then becomes the known value. */
  async check(client: RespClient): Promise<void> {
    for (const [key, [acked, ...later]] of this.known) {
      const value = (await client.must('GET', key)) as string | null;
      if (value !== acked && !later.includes(value))
        throw new Error(`${key} is ${short(value)}; acknowledged: ${short(acked)}, sent: ${later.map(short)}`);
      this.known.set(key, [value]);
    }
    const [left, right] = this.pair.map((key) => this.known.get(key)![0]);
    if (left !== right)
      throw new Error(`one command wrote ${this.pair}, but they are ${short(left)} and ${short(right)}`);
    recordChecked(this.acknowledged);
    this.acknowledged = 0;
  }
}

function short(value: string | null): string {
  return value === null ? 'nothing' : value.slice(0, 30);
}

export class WriteLoad {
  private readonly writers: Writer[];
  private runs: Promise<unknown> = Promise.resolve();
  private on = false;

  constructor(clients: number, seed: number) {
    this.writers = Array.from({ length: clients }, (_, n) => new Writer(`w${n}`, seed + n));
  }

  get acknowledged(): number {
    return this.writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  async begin(server: ServerProcess): Promise<void> {
    this.on = true;
    const clients = await Promise.all(this.writers.map(() => server.connect()));
    this.runs = Promise.all(this.writers.map((writer, n) => writer.run(clients[n], () => this.on)));
    // A failure is reported by end().
    this.runs.catch(() => {});
  }

  /** Resolves when every writer has its last reply or has lost its connection. */
  async end(): Promise<void> {
    this.on = false;
    await this.runs;
  }

  async check(server: ServerProcess): Promise<void> {
    const client = await server.connect();
    for (const writer of this.writers) await writer.check(client);
    client.close();
  }
}
