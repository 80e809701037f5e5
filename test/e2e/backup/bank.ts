/** The source of the drill: servers that fail in several ways, a load of transfers, and every state that they had. */
import { expect } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerCommand } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const ACCOUNTS = ['a', 'b', 'c', 'd', 'e', 'f'];
export const CARTS = Array.from({ length: 200 }, (_, i) => `cart:${i}`);
const OTHERS = Array.from({ length: 50 }, (_, i) => `other:${i}`);
const READ: Command = ['MGET', 'last', ...ACCOUNTS, 'filled'];
const EMPTY = String(new Array(READ.length - 1));

/** A state of the source, which it entered at some time between `sentMs` and `ackedMs`. */
interface State {
  readonly values: string;
  readonly sentMs: number;
  readonly ackedMs: number;
}

export const valuesOf = async (client: RespClient): Promise<string> => String(await client.must(...READ));

/** Returns the value and the expiry time of each string that matches. */
export async function contentOf(server: ServerProcess, pattern: string): Promise<Record<string, unknown>> {
  const client = await server.connect();
  const content: Record<string, unknown> = {};
  for (const key of (await client.must('KEYS', pattern)) as string[])
    content[key] = await client.pipeline([
      ['GET', key],
      ['PEXPIRETIME', key],
    ]);
  client.close();
  return content;
}

interface Source {
  readonly master: ServerProcess;
  readonly ports: readonly number[];
  start(): Promise<void>;
  /** The master hands over. */
  handOver(): Promise<void>;
  /** The master dies. `writeOn` makes writes that the failover discards, if the source can have such writes. */
  loseMaster(writeOn: () => Promise<void>): Promise<void>;
  /** All servers restart without data, on the same ports. */
  loseVolumes(): Promise<void>;
  remove(): Promise<void>;
}

/** A master and its replica. */
export class ReplicatedSource implements Source {
  master!: ServerProcess;
  ports: number[] = [];
  private replica!: ServerProcess;
  private readonly servers = new ServerGroup();
  private readonly command: ServerCommand;

  constructor(command: ServerCommand) {
    this.command = command;
  }

  async start(): Promise<void> {
    const start = (port?: number) =>
      this.servers.start({
        command: this.command,
        port,
        options: { 'repl-backlog-size': '16mb', 'shutdown-timeout': 0 },
        skeinOptions: { workers: 2, shards: 4 },
      });
    [this.master, this.replica] = [await start(this.ports[0]), await start(this.ports[1])];
    this.ports = [this.master.port, this.replica.port];
    await ask(this.replica, 'REPLICAOF', '127.0.0.1', this.master.port);
    await this.untilLinked();
  }

  async handOver(): Promise<void> {
    await ask(this.master, 'FAILOVER', 'TO', '127.0.0.1', this.replica.port);
    [this.master, this.replica] = [this.replica, this.master];
    await this.untilLinked();
  }

  /** The replica is promoted while the master still takes writes. Then the master dies with its last writes. */
  async loseMaster(writeOn: () => Promise<void>): Promise<void> {
    await ask(this.replica, 'REPLICAOF', 'NO', 'ONE');
    await writeOn();
    await this.master.kill();
    const options = { replicaof: ['127.0.0.1', this.replica.port], 'repl-backlog-size': '16mb' };
    [this.master, this.replica] = [this.replica, this.servers.add(await this.master.restart({ options }))];
    await this.untilLinked();
  }

  async loseVolumes(): Promise<void> {
    await this.remove();
    await this.start();
  }

  remove(): Promise<void> {
    return this.servers.removeAll();
  }

  private untilLinked(): Promise<void> {
    const has = async (server: ServerProcess, text: string) =>
      String(await ask(server, 'INFO', 'replication')).includes(text);
    const isLinked = async () =>
      (await has(this.replica, 'master_link_status:up')) &&
      (await has(this.replica, 'no-failover')) &&
      has(this.master, `port=${this.replica.port},state=online`);
    return waitUntil('the replica is linked', isLinked);
  }
}

export class RaftSource implements Source {
  master!: ServerProcess;
  ports: number[] = [];
  private readonly group = new RaftGroup();

  async start(): Promise<void> {
    const { group } = this;
    for (let i = 0; i < 3; i++) await group.add({}, { port: this.ports[i] });
    await group.untilVoters(3);
    this.ports = group.nodes.map(({ port }) => port);
    await this.untilLed();
  }

  async handOver(): Promise<void> {
    const [next] = this.group.others(this.master);
    await this.group.takeOver(next);
    await this.group.until('the new leader', async () => (await this.group.leader()) === next);
    await this.untilLed();
  }

  async loseMaster(): Promise<void> {
    const old = this.master;
    await old.kill();
    await this.group.leader();
    await this.group.restart(old);
    await this.untilLed();
  }

  async loseVolumes(): Promise<void> {
    await this.remove();
    await this.start();
  }

  remove(): Promise<void> {
    return this.group.removeAll();
  }

  private async untilLed(): Promise<void> {
    await this.group.untilApplied();
    this.master = await this.group.leader();
  }
}

export class Bank {
  readonly states: State[] = [{ values: EMPTY, sentMs: 0, ackedMs: 0 }];
  readonly source: Source;
  private readonly roll: (sides: number) => number;

  constructor(source: Source, seed: number) {
    this.source = source;
    this.roll = dice(seed);
  }

  /** Runs a transaction, and records the state after it. Checks that nobody else has changed the state before it. */
  private async transact(client: RespClient, commands: readonly Command[]): Promise<void> {
    const sentMs = Date.now();
    const replies = (await client.pipeline([['MULTI'], READ, ...commands, READ, ['EXEC']])).at(-1) as unknown[];
    expect(String(replies[0])).toBe(this.states.at(-1)!.values);
    this.states.push({ values: String(replies.at(-1)), sentMs, ackedMs: Date.now() });
  }

  async change(...commands: Command[]): Promise<void> {
    const client = await this.source.master.connect();
    await this.transact(client, commands).finally(() => client.close());
  }

  /** Gives all carts and other keys new values. */
  fill(): Promise<void> {
    const { length } = this.states;
    const writes = [...CARTS, ...OTHERS].map((key, i) => [
      'SET',
      key,
      `${key} ${length}`,
      ...(i % 2 ? ['EX', 9999] : []),
    ]);
    return this.change(...writes, ['SET', 'filled', length]);
  }

  /** Transfers money until `done` has settled. */
  async transferDuring(done: Promise<unknown>): Promise<void> {
    let isDone = false;
    const settled = Promise.allSettled([done]).then(() => (isDone = true));
    const client = await this.source.master.connect();
    do {
      const [from, to] = [0, 1].map(() => ACCOUNTS[this.roll(ACCOUNTS.length)]);
      const amount = 1 + this.roll(100);
      await this.transact(client, [
        ['DECRBY', from, amount],
        ['SET', 'last', this.states.length],
        ['INCRBY', to, amount],
      ]);
      await pauseFor(this.roll(4));
    } while (!isDone);
    client.close();
    await settled;
    await done;
  }

  async failOver(isCrash: boolean): Promise<void> {
    const sentMs = Date.now();
    await (isCrash ? this.source.loseMaster(() => this.transferDuring(pauseFor(300))) : this.source.handOver());
    if (isCrash)
      this.states.push({ values: String(await ask(this.source.master, ...READ)), sentMs, ackedMs: Date.now() });
  }

  async loseVolumes(): Promise<void> {
    const sentMs = Date.now();
    await this.source.loseVolumes();
    this.states.push({ values: EMPTY, sentMs, ackedMs: Date.now() });
  }

  /** Returns true if the source had these values at some time from `fromMs` to `toMs`. */
  had(values: string, fromMs: number, toMs: number): boolean {
    const { states } = this;
    return states.some(
      (state, i) => state.values === values && state.sentMs <= toMs && (states[i + 1]?.ackedMs ?? Infinity) >= fromMs,
    );
  }
}
