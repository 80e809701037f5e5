/**
 * Kills the server or cuts its power at random moments while elements are handed to blocked clients (BLPOP and
 * similar), repeatedly on the same data. A delivered element must exist nowhere else. Every pushed element must be in a
 * list, delivered, or in flight to a client that got no reply.
 *
 *   CRASH_ROUNDS=100 npx vitest run test/e2e/crash/killed-hand-overs      longer
 *   CRASH_SEED=…                                                      the same commands again (the timing still varies)
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant, WITH_HUNTS } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { describeSkein } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';
import { elementsOf, HandOverAccount, runHandOvers } from './hand-over-load.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const PLANTED_ROUNDS = 12;
const HASTY_ROUNDS = 60;
const SHARDS = 3;
const LOAD = { producers: 3, consumers: 6 };
/** The max number of elements delivered before a crash. It is lower under `always`, where each waits for a sync. */
const MAX_HAND_OVERS = 3000;
const MAX_SYNCED_HAND_OVERS = 600;

const servers = new ServerGroup();
const directories: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

interface Run {
  readonly appendfsync: string;
  readonly workers: number;
  readonly rounds: number;
  readonly max: number;
  /** The server shuts down cleanly. */
  readonly isClean?: boolean;
  /** Unsynced bytes are lost as well. */
  readonly power?: boolean;
  readonly plants?: readonly Plant[];
}

/**
 * Repeats load, crash, restart and check on the same data. Throws if an element is lost, is duplicated, or reappears
 * after it was popped.
 */
async function crashAgainAndAgain(run: Run): Promise<HandOverAccount> {
  const roll = dice(SEED);
  const directory = mkdtempSync(join(tmpdir(), 'skein-hand-over-'));
  directories.push(directory);
  const command: Pick<StartOptions, 'command'> =
    run.power || run.plants ? withNotedSyncs(directory, run.plants) : { command: SKEIN };
  const options = { appendonly: 'yes', appendfsync: run.appendfsync };
  const start = { ...command, directory, options, skeinOptions: { workers: run.workers, shards: SHARDS } };
  const account = new HandOverAccount();
  let server = servers.add(await ServerProcess.start(start));
  for (let round = 0; round < run.rounds; round++) {
    const signal = run.isClean ? 'SIGTERM' : 'SIGKILL';
    await runHandOvers(server, { ...LOAD, seed: SEED + round, killAfter: 1 + roll(run.max), signal }, account);
    expect(await server.exit()).toEqual(run.isClean ? { code: 0, signal: null } : { code: null, signal });
    if (run.power) losePower(directory, SHARDS, roll);
    else recordFaults('kills at a random moment');
    server = servers.add(await ServerProcess.start(start));
    account.settle(await elementsOf(server), run.isClean === true);
  }
  return account;
}

const ORDERLY = { appendfsync: 'no', workers: 2, max: 100, isClean: true };
/** Delays worker 0 between serving a blocked client and notifying that client's worker, which could exit meanwhile. */
const SLOW_NEWS: Plant = {
  file: 'src/engine/dispatch/dispatcher.ts',
  text: 'if (outgoing.length === 0 || this.isNotifying) return;',
  replacement: `if (outgoing.length === 0 || this.isNotifying) return; if (this.transport.worker === 0) ${busy(100_000)}`,
};

const shapes = [1, 2].flatMap((workers) =>
  ['always', 'everysec', 'no'].map((appendfsync) => ({ workers, appendfsync })),
);

describeSkein(`blocking pops in a crash: no duplicates, and only in-flight elements are lost (seed ${SEED})`, () => {
  test.each(shapes)('holds on kill: $workers workers, appendfsync $appendfsync', async ({ workers, appendfsync }) => {
    const max = appendfsync === 'always' ? MAX_SYNCED_HAND_OVERS : MAX_HAND_OVERS;
    const account = await crashAgainAndAgain({ appendfsync, workers, rounds: ROUNDS, max });
    process.stdout.write(`${account.handedOver} hand-overs, ${account.lostUnderWay} under way at a kill\n`);
  });

  test.each([1, 2])('holds on power loss under appendfsync always: %s workers', async (workers) => {
    await crashAgainAndAgain({
      appendfsync: 'always',
      workers,
      power: true,
      rounds: ROUNDS,
      max: MAX_SYNCED_HAND_OVERS,
    });
  });

  test('in a clean shutdown every served client gets its reply, however late its worker is notified', async () => {
    const orderly = { ...ORDERLY, rounds: 2 * ROUNDS, plants: [SLOW_NEWS] };
    expect((await crashAgainAndAgain(orderly)).lostUnderWay).toBe(0);
  });

  if (!WITH_HUNTS) return;
  test('a planted fault is detected: workers exit without waiting for messages from other workers', async () => {
    const hasty = { file: 'src/server/main/shutdown.ts', text: 'await this.quiesce();', replacement: '' };
    const hunt = { ...ORDERLY, rounds: HASTY_ROUNDS, plants: [SLOW_NEWS, hasty] };
    await expect(crashAgainAndAgain(hunt)).rejects.toThrow('elements are lost, 0 can have been under way');
  });

  test('a planted fault is detected: the pop of a served client is not journalled', async () => {
    const plants = [
      {
        file: 'src/commands/lists/list-remove.ts',
        text: "effect.argText(atTail ? 'RPOP' : 'LPOP');",
        replacement: "effect.argText(ctx.servesWaiter ? 'LINDEX' : atTail ? 'RPOP' : 'LPOP');",
      },
    ];
    const hunt = { appendfsync: 'no', workers: 2, rounds: PLANTED_ROUNDS, max: 300, plants };
    await expect(crashAgainAndAgain(hunt)).rejects.toThrow(/is in a list again|is there twice/);
  });
});
