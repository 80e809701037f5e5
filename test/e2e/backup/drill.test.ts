/**
 * The drill: an archiver follows a load of transfers through its own kills, and through failovers, flushes and lost
 * volumes. After each loss, the operator's command must give the state before it, and chosen keys are copied back under
 * the load. Then random points in time are restored with the commands of the guide, and compared with the states that
 * the source really had.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { pauseFor } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ask } from '../raft/raft-group.ts';
import { Bank, CARTS, contentOf, RaftSource, ReplicatedSource, valuesOf } from './bank.ts';
import {
  type Archiver,
  adviceIn,
  Guide,
  linkedDirectory,
  OWNER,
  refusalOf,
  scratchDirectory,
  shell,
  skein,
  untilComplete,
} from './guide.ts';

const [KILLS, FAILOVERS, LOSSES, POINTS] = process.env['DRILL'] === '1' ? [50, 10, 9, 100] : [4, 2, 3, 8];
const SEED = seedOf('DRILL_SEED');

const guide = new Guide('backup.md');
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

class Drill {
  readonly ARCHIVE = join(scratchDirectory(), 'archive');
  readonly DIR = linkedDirectory();
  private readonly metrics = join(scratchDirectory(), 'archive.prom');
  private readonly roll = dice(SEED + 1);
  private readonly bank: Bank;
  private archiver!: Archiver;

  constructor(bank: Bank) {
    this.bank = bank;
  }

  /** Returns the times between which the archive was kept. */
  async keepArchive(): Promise<[number, number]> {
    const { bank, roll } = this;
    const losses = [this.undoDeletion, this.undoFlush, this.undoLostVolume];
    this.startArchiver();
    await bank.transferDuring(this.archiver.untilStreaming());
    const firstMs = Date.now();
    await bank.fill();
    for (let kills = 1, failovers = 0, lost = 0; kills <= KILLS; kills++) {
      // Some kills hit the archiver while it starts or synchronizes.
      if (roll(4) > 0) await bank.transferDuring(this.archiver.untilStreaming());
      await bank.transferDuring(pauseFor(roll(2500)));
      if (failovers < (kills * FAILOVERS) / KILLS) {
        await bank.transferDuring(this.archiver.untilStreaming());
        await bank.failOver(failovers++ % 2 === 0);
        await bank.transferDuring(pauseFor(roll(2500)));
      }
      if (lost < (kills * LOSSES) / KILLS) {
        await bank.transferDuring(this.archiver.untilStreaming().then(() => untilComplete(this.metrics)));
        await losses[(SEED + lost++) % losses.length].call(this);
      }
      expect(await this.archiver.end('SIGKILL'), this.archiver.log).toBeNull();
      await bank.transferDuring(pauseFor(roll(4) === 0 ? 1500 : 0));
      this.startArchiver();
    }
    await bank.transferDuring(this.archiver.untilStreaming().then(() => pauseFor(2000)));
    const lastMs = Date.now();
    expect(await this.archiver.end(), this.archiver.log).toBe(0);
    return [firstMs, lastMs];
  }

  private startArchiver(): void {
    const [PORT, second, ...others] = this.bank.source.ports;
    const also = others.map((port) => `--also 127.0.0.1:${port}`).join(' ');
    const options = `--snapshot-every 4s --segment-every 2s --metrics-file ${this.metrics} ${also}`;
    this.archiver = guide.startArchiver({ ARCHIVE: this.ARCHIVE, PORT, REPLICA: `127.0.0.1:${second}` }, options);
  }

  /** Returns the values that a server finds in DIR. */
  async restoredValues(): Promise<string> {
    expect(statSync(join(this.DIR, 'dump.rdb')).uid).toBe(OWNER);
    const options = { appendonly: 'yes', workers: 1 };
    const server = await servers.start({ command: SKEIN, directory: this.DIR, options });
    return valuesOf(await server.connect()).finally(() => server.kill());
  }

  private async undoDeletion(): Promise<void> {
    const { bank, ARCHIVE } = this;
    const carts = await contentOf(bank.source.master, 'cart:*');
    await bank.change(['DEL', ...CARTS]);
    await bank.transferDuring(untilComplete(this.metrics));
    const history = await guide.follow('Find when a key changed', { ARCHIVE, KEY: CARTS[1] });
    expect(history).toMatch(/deleted by DEL\nTo bring back/);
    await this.bringBackCarts(carts, '--until', /--until (\S+)/.exec(adviceIn(history)[0])![1]);
  }

  private async undoFlush(): Promise<void> {
    const { bank, ARCHIVE, DIR } = this;
    const [carts, before] = [await contentOf(bank.source.master, 'cart:*'), bank.states.at(-1)!.values];
    await bank.change(['INCRBY', 'a', 5], [this.roll(2) === 0 ? 'FLUSHALL' : 'FLUSHDB'], ['DECRBY', 'b', 5]);
    await untilComplete(this.metrics);
    await bank.failOver(true);
    await bank.transferDuring(untilComplete(this.metrics));
    const output = await skein('restore', ARCHIVE, '--before-flush', '--dir', DIR);
    expect(await this.restoredValues(), output).toBe(before);
    await this.bringBackCarts(carts, '--before-flush');
  }

  private async undoLostVolume(): Promise<void> {
    const { bank, ARCHIVE, DIR } = this;
    const [carts, before] = [await contentOf(bank.source.master, 'cart:*'), bank.states.at(-1)!.values];
    await untilComplete(this.metrics);
    const warnings = this.archiver.log.match(/does not continue/g)?.length ?? 0;
    await bank.loseVolumes();
    await bank.transferDuring(this.archiver.until(/does not continue/g, warnings + 1));
    const refusal = await refusalOf('restore', ARCHIVE, '--dir', DIR);
    const earlier = adviceIn(refusal)[0];
    await shell(earlier);
    expect(await this.restoredValues(), refusal).toBe(before);
    await this.bringBackCarts(carts, ...earlier.match(/--timeline \d+/)![0].split(' '));
  }

  /** Copies the carts back under the load, and checks that only they change, except one that has been written since. */
  private async bringBackCarts(carts: Record<string, unknown>, ...state: string[]): Promise<void> {
    const { bank } = this;
    const { master } = bank.source;
    await bank.change(['SET', CARTS[0], 'newer'], ['SET', 'other:0', Date.now()], ['DEL', 'other:1']);
    const others = await contentOf(master, 'other:*');
    const restore = skein(
      'restore',
      this.ARCHIVE,
      ...state,
      '--match',
      'cart:*',
      '--into',
      `redis://127.0.0.1:${master.port}`,
    );
    // Each transfer checks that its accounts are as the one before has left them.
    await bank.transferDuring(restore);
    expect(await restore).toContain(`${CARTS.length - 1} created, 0 replaced, 1 kept`);
    expect(await contentOf(master, 'cart:*')).toEqual({ ...carts, [CARTS[0]]: ['newer', -1] });
    expect(await contentOf(master, 'other:*')).toEqual(others);
    expect(await ask(master, 'DBSIZE')).toBeLessThanOrEqual(CARTS.length + Object.keys(others).length + 8);
    await bank.fill();
    await bank.transferDuring(untilComplete(this.metrics));
  }
}

test.for([
  ['Skein', SKEIN],
  ['Redis 8.8', referenceServer('redis-8.8')],
  ['a Raft group', SKEIN],
] as const)(
  `from %s, with ${KILLS} kills, ${FAILOVERS} failovers and ${LOSSES} losses, ${POINTS} times restore to true states (seed ${SEED})`,
  { timeout: 60_000 + 6000 * (KILLS + POINTS) + 30_000 * LOSSES },
  async ([name, command], { skip }) => {
    if (command === null) return skip('the reference server is not installed');
    const isRaft = name === 'a Raft group';
    const bank = new Bank(isRaft ? new RaftSource() : new ReplicatedSource(command), SEED);
    onTestFinished(() => bank.source.remove());
    await bank.source.start();
    const drill = new Drill(bank);
    const { ARCHIVE, DIR } = drill;
    const [firstMs, lastMs] = await drill.keepArchive();
    await bank.source.remove();
    const list = await guide.follow('See what an archive has', { ARCHIVE });
    expect(list.match(/does not continue/g)!.length).toBeGreaterThanOrEqual(LOSSES / 3);
    if (!isRaft) expect(list).toContain('a failover has discarded the writes');
    const roll = dice(SEED + 2);
    let [gaps, refusals] = [0, 0];
    for (let point = 0; point < POINTS; point++) {
      const untilMs = firstMs + roll(lastMs - firstMs);
      const TIME = new Date(untilMs).toISOString();
      let isRefused = false;
      const output = await guide.follow('Restore to a point in time', { ARCHIVE, DIR, TIME }).catch(({ message }) => {
        isRefused = true;
        expect(message).toContain('To restore the later state');
        return shell(adviceIn(message).at(-1)!);
      });
      const reachedMs = Date.parse(/all writes until (\S+)\./.exec(output)?.[1] ?? '1970-01-01');
      expect(output.includes('has a gap'), output).toBe(untilMs - reachedMs > 1000);
      gaps += Number(output.includes('has a gap'));
      refusals += Number(isRefused);
      const values = await drill.restoredValues();
      expect(bank.had(values, reachedMs, untilMs), `${TIME}: ${values}\n${output}\n${list}`).toBe(true);
      // Only a state that lacks most keys may be refused.
      if (isRefused) expect(Number(/^Restored (\d+)/.exec(output)![1])).toBeLessThan(CARTS.length);
    }
    const timelines = list.match(/^Timeline/gm)!.length;
    console.log(
      `${bank.states.length} transfers, ${timelines} timelines, ${gaps} points in gaps, ${refusals} refusals`,
    );
    expect(gaps).toBeLessThan(POINTS);
  },
);
