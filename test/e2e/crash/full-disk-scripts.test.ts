/** Scripts and transactions on four workers stay atomic while the disk fills (rule "admitted as a whole"). */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { describeSkein, limitFiles } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const SEED = seedOf('FULL_DISK_SEED');
const FULL_DISKS = Number(process.env['FULL_DISKS'] ?? 10);
const DISKS_PER_KILL = 10;
const TELLERS = 8;
/** The loop gives other workers time to find the disk full between the two writes. */
const DEBIT = "redis.call('DECR', KEYS[1]) for i = 1, tonumber(ARGV[1]) do redis.call('GET', KEYS[1]) end";
const CREDIT = "return redis.call('INCR', KEYS[2])";
const LIBRARY = `#!lua name=bank\nredis.register_function('transfer', function(KEYS, ARGV) ${DEBIT} ${CREDIT} end)`;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** A client that transfers between two keys of its own, and counts the replies. */
class Teller {
  client!: RespClient;
  /** The number of transfers that have run, and the number up to the last acknowledged transfer. */
  executed = 0;
  acknowledged = 0;
  private readonly keys: string[];
  private readonly random: SeededChoice;

  constructor(number: number) {
    this.keys = [`from:${number}`, `to:${number}`];
    this.random = new SeededChoice(SEED + 1 + number);
  }

  /** Runs one transfer. Returns false if the disk is full. */
  async transfer(): Promise<boolean> {
    const rest = ['2', ...this.keys, String(this.random.between(0, 3000))];
    const commands = this.random.one([
      [['EVAL', `${DEBIT} ${CREDIT}`, ...rest]],
      [['EVAL', `#!lua\n${DEBIT} ${CREDIT}`, ...rest]],
      [['FCALL', 'transfer', ...rest]],
      [['MULTI'], ['EVAL', DEBIT, ...rest], ['EVAL', CREDIT, ...rest], ['EXEC']],
    ]);
    const replies = await Promise.all(commands.map((words) => this.client.call(...words)));
    const error = replies.flat().find((reply) => reply instanceof ReplyError);
    if (error === undefined) this.acknowledged = ++this.executed;
    else if (error.message.startsWith('UNSAVED')) this.executed++;
    else expect(error.message).toContain('MISCONF');
    return error === undefined;
  }

  /** Returns the number of transfers in the data, and fails if one is incomplete. */
  async stored(): Promise<number> {
    const [from, to] = ((await this.client.must('MGET', ...this.keys)) as unknown[]).map(Number);
    expect(from + to, `seed ${SEED}: the sum of ${this.keys}`).toBe(0);
    return to;
  }
}

function largestFileBytes({ directory }: ServerProcess): number {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.aof'));
  return Math.max(...names.map((name) => statSync(join(directory, name)).size));
}

describeSkein('scripts', () => {
  describeWith(['prlimit'], 'on a disk that fills', () => {
    test('run completely or not at all, and MISCONF means not at all', async () => {
      const random = new SeededChoice(SEED);
      const skeinOptions = { workers: 4, shards: 16, 'connection-routing': 'even' };
      let server = await servers.start({ options: { appendonly: 'yes' }, skeinOptions, command: serverUnderTest() });
      const tellers = Array.from({ length: TELLERS }, (_, number) => new Teller(number));
      for (const teller of tellers) teller.client = await server.connect();
      await tellers[0].client.must('FUNCTION', 'LOAD', LIBRARY);
      for (let disk = 1; disk <= FULL_DISKS; disk++) {
        limitFiles(server, 'unlimited');
        await Promise.all(tellers.map((teller) => waitUntil('the disk accepts writes', () => teller.transfer())));
        limitFiles(server, largestFileBytes(server) + random.between(0, 1000));
        recordFaults('disks that take or sync no more');
        await Promise.all(
          tellers.map(async (teller) => {
            while (await teller.transfer());
            expect(await teller.stored(), `seed ${SEED}`).toBe(teller.executed);
          }),
        );
        if (disk % DISKS_PER_KILL !== 0) continue;
        await server.kill();
        server = servers.add(await server.restart());
        for (const teller of tellers) {
          teller.client = await server.connect();
          teller.executed = await teller.stored();
          expect(teller.executed, `seed ${SEED}`).toBeGreaterThanOrEqual(teller.acknowledged);
        }
      }
    });
  });
});
