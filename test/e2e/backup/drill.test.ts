/**
 * The drill: an archiver follows a load of transfers through its own kills and through failovers. Then random points in
 * time are restored with the commands of the guide, and compared with the states that the source really had.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, type ServerCommand, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ask } from '../raft/raft-group.ts';
import { Guide, linkedDirectory, OWNER, scratchDirectory } from './guide.ts';

const [KILLS, FAILOVERS, POINTS] = process.env['DRILL'] === '1' ? [50, 10, 100] : [4, 2, 8];
const SEED = seedOf('DRILL_SEED');
const ACCOUNTS = ['a', 'b', 'c', 'd', 'e', 'f'];
const OPTIONS = '--snapshot-every 4s --segment-every 2s';

const guide = new Guide('backup.md');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** A state of the source, which it entered at some time between `sentMs` and `ackedMs`. */
interface State {
  readonly values: string;
  readonly sentMs: number;
  readonly ackedMs: number;
}

const valuesOf = async (client: RespClient): Promise<string> => String(await client.must('MGET', 'last', ...ACCOUNTS));

/** A master and its replica, and every state that the master has had. */
class Bank {
  readonly states: State[] = [{ values: String(new Array(ACCOUNTS.length + 1)), sentMs: 0, ackedMs: 0 }];
  master!: ServerProcess;
  replica!: ServerProcess;
  private readonly roll = dice(SEED);

  async start(command: ServerCommand): Promise<void> {
    const start = () =>
      servers.start({
        command,
        options: { 'repl-backlog-size': '16mb', 'shutdown-timeout': 0 },
        skeinOptions: { workers: 2, shards: 4 },
      });
    [this.master, this.replica] = [await start(), await start()];
    await this.attachReplica();
  }

  /** Transfers money until `done` has settled. */
  async transferDuring(done: Promise<unknown>): Promise<void> {
    let isDone = false;
    const client = await this.master.connect();
    const settled = done.finally(() => (isDone = true));
    do {
      const [from, to] = [0, 1].map(() => ACCOUNTS[this.roll(ACCOUNTS.length)]);
      const [amount, sentMs] = [1 + this.roll(100), Date.now()];
      const replies = await client.pipeline([
        ['MULTI'],
        ['DECRBY', from, amount],
        ['SET', 'last', this.states.length],
        ['INCRBY', to, amount],
        ['MGET', 'last', ...ACCOUNTS],
        ['EXEC'],
      ]);
      this.states.push({ values: String((replies.at(-1) as unknown[]).at(-1)), sentMs, ackedMs: Date.now() });
      await pauseFor(this.roll(4));
    } while (!isDone);
    client.close();
    await settled;
  }

  /** The master hands over, and becomes the replica. */
  async handOver(): Promise<void> {
    await ask(this.master, 'FAILOVER', 'TO', '127.0.0.1', this.replica.port);
    [this.master, this.replica] = [this.replica, this.master];
    await this.untilLinked();
  }

  /** The replica is promoted while the master still takes writes. Then the master dies with its last writes. */
  async loseMaster(): Promise<void> {
    const sentMs = Date.now();
    await ask(this.replica, 'REPLICAOF', 'NO', 'ONE');
    await this.transferDuring(pauseFor(300));
    await this.master.kill();
    this.states.push({ values: await valuesOf(await this.replica.connect()), sentMs, ackedMs: Date.now() });
    [this.master, this.replica] = [this.replica, servers.add(await this.restartAsReplica())];
    await this.untilLinked();
  }

  private restartAsReplica(): Promise<ServerProcess> {
    return this.master.restart({
      options: { replicaof: ['127.0.0.1', this.replica.port], 'repl-backlog-size': '16mb' },
    });
  }

  private async attachReplica(): Promise<void> {
    await ask(this.replica, 'REPLICAOF', '127.0.0.1', this.master.port);
    await this.untilLinked();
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

  /** Returns true if the source had these values at some time from `fromMs` to `toMs`. */
  had(values: string, fromMs: number, toMs: number): boolean {
    const { states } = this;
    return states.some(
      (state, i) => state.values === values && state.sentMs <= toMs && (states[i + 1]?.ackedMs ?? Infinity) >= fromMs,
    );
  }
}

/** Returns the times between which the archive was kept. */
async function keepArchive(bank: Bank, ARCHIVE: string): Promise<[number, number]> {
  const roll = dice(SEED + 1);
  const variables = { ARCHIVE, PORT: bank.master.port, REPLICA: `127.0.0.1:${bank.replica.port}` };
  let archiver = guide.startArchiver(variables, OPTIONS);
  await bank.transferDuring(archiver.untilStreaming());
  const firstMs = Date.now();
  for (let kills = 1, failovers = 0; kills <= KILLS; kills++) {
    // Some kills hit the archiver while it starts or synchronizes.
    if (roll(4) > 0) await bank.transferDuring(archiver.untilStreaming());
    await bank.transferDuring(pauseFor(roll(2500)));
    if (failovers < (kills * FAILOVERS) / KILLS) {
      await bank.transferDuring(archiver.untilStreaming());
      await (failovers++ % 2 === 0 ? bank.loseMaster() : bank.handOver());
      await bank.transferDuring(pauseFor(roll(2500)));
    }
    expect(await archiver.end('SIGKILL'), archiver.log).toBeNull();
    await bank.transferDuring(pauseFor(roll(4) === 0 ? 1500 : 0));
    archiver = guide.startArchiver(variables, OPTIONS);
  }
  await bank.transferDuring(archiver.untilStreaming().then(() => pauseFor(2000)));
  const lastMs = Date.now();
  expect(await archiver.end(), archiver.log).toBe(0);
  return [firstMs, lastMs];
}

test.for([
  ['Skein', SKEIN],
  ['Redis 8.8', referenceServer('redis-8.8')],
] as const)(
  `from %s, with ${KILLS} kills and ${FAILOVERS} failovers, ${POINTS} times restore to true states (seed ${SEED})`,
  { timeout: 60_000 + 6000 * (KILLS + POINTS) },
  async ([, command], { skip }) => {
    if (command === null) return skip('the reference server is not installed');
    const [ARCHIVE, DIR] = [join(scratchDirectory(), 'archive'), linkedDirectory()];
    const bank = new Bank();
    await bank.start(command);
    const [firstMs, lastMs] = await keepArchive(bank, ARCHIVE);
    await servers.removeAll();
    const list = await guide.follow('See what an archive has', { ARCHIVE });
    expect(list).toContain('a failover has discarded the writes');
    const roll = dice(SEED + 2);
    let gaps = 0;
    for (let point = 0; point < POINTS; point++) {
      const untilMs = firstMs + roll(lastMs - firstMs);
      const TIME = new Date(untilMs).toISOString();
      const output = await guide.follow('Restore to a point in time', { ARCHIVE, DIR, TIME });
      const reachedMs = Date.parse(/all writes until (\S+)\./.exec(output)?.[1] ?? '1970-01-01');
      expect(output.includes('has a gap'), output).toBe(untilMs - reachedMs > 1000);
      gaps += Number(output.includes('has a gap'));
      expect(statSync(join(DIR, 'dump.rdb')).uid).toBe(OWNER);
      const server = await servers.start({
        command: SKEIN,
        directory: DIR,
        options: { appendonly: 'yes', workers: 1 },
      });
      const values = await valuesOf(await server.connect());
      await server.kill();
      expect(bank.had(values, reachedMs, untilMs), `${TIME}: ${values}\n${output}\n${list}`).toBe(true);
    }
    console.log(
      `${bank.states.length} transfers, ${list.match(/^Timeline/gm)!.length} timelines, ${gaps} points in gaps`,
    );
    expect(gaps).toBeLessThan(POINTS);
  },
);
