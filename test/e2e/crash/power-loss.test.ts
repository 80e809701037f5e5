/**
 * Simulates power loss by dropping bytes that no fsync has covered. Nothing acknowledged may be lost under `always`,
 * and the rest must be a prefix, or with different policies tear no transaction. These are the cases that need real
 * threads, or settings that the simulator (test/simulation/server) does not draw.
 *
 *   POWER_ROUNDS=50 npx vitest run test/e2e/crash/power-loss      longer
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { busy, type Plant, WITH_HUNTS } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import { type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ACKNOWLEDGED, acknowledgedBefore, checkRecovered, type Durability, NOTHING } from './crash-check.ts';
import { BULK, type KeyValues, type Mix, readBack, runLoad } from './crash-load.ts';
import { describeSkein, untilFlushLog } from './data-files.ts';
import { recordChecked } from './fault-tally.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const ROUNDS = Number(process.env['POWER_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 4;
const SHARDS = 3;
/** A strict `everysec` guarantees two seconds. Another half second allows for a busy machine. */
const EVERYSEC_MS = 2500;

interface Run {
  readonly options: Options;
  readonly rounds: number;
  readonly clients?: number;
  readonly mix?: Mix;
  readonly maxDepth?: number;
  /** Only kill the process, which keeps the page cache. */
  readonly keepsPower?: boolean;
  readonly plants?: readonly Plant[];
  /** If true, the flush log is in use before the load begins. */
  readonly hasFlushLog?: boolean;
  /** The kill comes after at most `maxAnswers` replies, but not before `minMs`. */
  readonly maxAnswers: number;
  readonly minMs?: number;
  /** If true, BGREWRITEAOF is sent repeatedly during the load. */
  readonly rewrites?: boolean;
  readonly durable: (killedAtMs: number) => Durability['durable'];
}

const servers = new ServerGroup();
const directories: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

/**
 * Repeats these steps on the same data: run a load, kill the server, drop unsynced bytes, restart and check. Throws if
 * the durability guarantee is violated.
 */
async function crashAgainAndAgain(run: Run): Promise<void> {
  const roll = dice(SEED);
  const directory = mkdtempSync(join(tmpdir(), 'skein-power-'));
  directories.push(directory);
  const skeinOptions = { workers: 2, shards: SHARDS, ...run.options };
  const { shards } = skeinOptions;
  const { clients = CLIENTS, mix, maxDepth = 30 } = run;
  const start = { directory, options: { appendonly: 'yes' }, skeinOptions, ...withNotedSyncs(directory, run.plants) };
  let server = await servers.start(start);
  let contents: KeyValues[] = [];
  for (let round = 0; round < run.rounds; round++) {
    if (run.hasFlushLog) await untilFlushLog(server);
    const killAfter = 1 + roll(run.maxAnswers);
    const notBefore = performance.now() + (run.minMs ?? 0);
    let killedAtMs = 0;
    const onAnswer = (answers: number) => {
      if (killedAtMs !== 0 || answers < killAfter || performance.now() < notBefore) return;
      killedAtMs = performance.now();
      server.signal('SIGKILL');
    };
    const load = { clients, mix, seed: SEED + round, pipelines: Infinity, maxDepth, onAnswer };
    const rewriter = run.rewrites ? keepRewriting(server) : Promise.resolve();
    const histories = await runLoad(server, load, contents);
    await rewriter;
    await server.exit();
    if (!run.keepsPower) losePower(directory, shards, roll);
    server = servers.add(await ServerProcess.start(start));
    contents = await readBack(server, clients, mix);
    const hasPrefixPerShard = !run.keepsPower && 'shard-appendfsync' in run.options;
    const durability = { shards, hasPrefixPerShard, durable: run.durable(killedAtMs) };
    for (const history of histories) checkRecovered(history, contents[history.client], durability);
  }
}

async function keepRewriting(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  try {
    for (;;) await client.call('BGREWRITEAOF');
  } catch (error) {
    if (!(error instanceof ConnectionLost)) throw error;
  }
}

describeSkein(`power loss (seed ${SEED})`, () => {
  test('strict everysec: at most the last two seconds are missing', async () => {
    await crashAgainAndAgain({
      options: { appendfsync: 'everysec', 'aof-strict-everysec': 'yes' },
      rounds: 1,
      maxAnswers: 100,
      minMs: 3500,
      durable: (killedAtMs) => acknowledgedBefore(killedAtMs - EVERYSEC_MS),
    });
  });

  test.each([
    ['always', ACKNOWLEDGED],
    ['no', NOTHING],
  ] as const)('during journal rewrites, the guarantee of appendfsync %s holds', async (appendfsync, durable) => {
    await crashAgainAndAgain({
      options: { appendfsync },
      rounds: 2 * ROUNDS,
      maxAnswers: 1500,
      rewrites: true,
      durable: () => durable,
    });
  });

  test.each([true, false])('with the flush log, a prefix survives (only a kill: %s)', async (keepsPower) => {
    await crashAgainAndAgain({
      options: { shards: 16, workers: 3, 'connection-routing': 'even', appendfsync: 'everysec' },
      hasFlushLog: true,
      keepsPower,
      rounds: 2 * ROUNDS,
      maxAnswers: 6000,
      rewrites: SEED % 2 === 0,
      durable: () => (keepsPower ? ACKNOWLEDGED : NOTHING),
    });
  });

  test('always on one shard only: acknowledged writes to that shard survive', async () => {
    await crashAgainAndAgain({
      options: { appendfsync: 'no', 'shard-appendfsync': [1, 'always'] },
      rounds: ROUNDS,
      maxAnswers: 2000,
      durable: () => (history, shard) => (shard === 1 ? ACKNOWLEDGED(history) : 0),
    });
  });

  const ALWAYS_SHARDS = [1, 6, 11];
  const policies = [...ALWAYS_SHARDS.flatMap((shard) => [shard, 'always']), 2, 'everysec', 9, 'everysec'];
  const large: Run = {
    options: { shards: 16, workers: 8, 'connection-routing': 'even', appendfsync: 'no', 'shard-appendfsync': policies },
    clients: 16,
    rounds: 2 * ROUNDS,
    maxAnswers: 6000,
    durable: () => (history, shard) => (ALWAYS_SHARDS.includes(shard) ? ACKNOWLEDGED(history) : 0),
  };
  const uniform: Run = {
    ...large,
    options: { shards: 16, workers: 8, 'connection-routing': 'even', appendfsync: 'everysec' },
    mix: BULK,
    durable: () => NOTHING,
  };
  const JOINT_FLUSH = 'src/storage/journal/joint-flush.ts';
  const UNLINKED_BATCHES: Plant = { file: JOINT_FLUSH, text: 'next === index ? null', replacement: 'true ? null' };
  const INCONSISTENT_CUT: Plant = {
    file: JOINT_FLUSH,
    text: 'const openRecord = f64[words.firstRecord + (epoch ^ 1)];',
    // Other workers publish between the reads of the heads, and the batches take parts of the open epoch.
    replacement: `${busy(500)} const openRecord = NO_RECORDS;`,
  };
  const UNLINKED_EPOCHS: Plant = { file: JOINT_FLUSH, text: 'followsAnchor ? 0 : 1', replacement: '0' };
  const BATCH_IN_SEVERAL_EPOCHS: Plant = {
    file: 'src/engine/dispatch/pipeline/pipeline-batch.ts',
    text: 'executor.enterEpoch(this.plan.shards);',
    replacement: '',
  };
  const killed = { keepsPower: true, durable: () => ACKNOWLEDGED };

  describe.each<[string, Run, Plant]>([
    ['kills with mixed policies', { ...large, ...killed }, INCONSISTENT_CUT],
    ['power losses with mixed policies', large, UNLINKED_BATCHES],
    ['kills during sorted batches', { ...uniform, ...killed }, BATCH_IN_SEVERAL_EPOCHS],
    ['power losses during sorted batches', uniform, UNLINKED_BATCHES],
    ['power losses between single commands', { ...uniform, clients: 2, maxDepth: 1, maxAnswers: 50 }, UNLINKED_EPOCHS],
  ])('%s, 16 shards and 8 workers', (_, run, plant) => {
    test('lose nothing acknowledged, tear no transaction and keep the order', async () => {
      await crashAgainAndAgain(run);
    });

    if (!WITH_HUNTS) return;
    test('detect a planted fault', { timeout: 900_000 }, async () => {
      await expect(crashAgainAndAgain({ ...run, rounds: 60, plants: [plant] })).rejects.toThrow(/in part|no prefix/);
    });
  });

  /** Cuts the power right after a journal rewrite. Returns how many acknowledged writes survive. */
  async function losePowerAfterRewrite(plants: readonly Plant[]): Promise<number> {
    const directory = mkdtempSync(join(tmpdir(), 'skein-power-'));
    directories.push(directory);
    const options = { appendonly: 'yes', appendfsync: 'always' };
    const start = {
      directory,
      options,
      skeinOptions: { workers: 2, shards: SHARDS },
      ...withNotedSyncs(directory, plants),
    };
    const server = servers.add(await ServerProcess.start(start));
    const client = await server.connect();
    for (let n = 0; n < 50; n++) await client.must('SET', `k${n}`, n);
    await client.must('BGREWRITEAOF');
    await waitUntil('the rewrite has ended', async () =>
      /aof_rewrites:1\r\n/.test(String(await client.must('INFO', 'persistence'))),
    );
    for (let n = 50; n < 100; n++) await client.must('SET', `k${n}`, n);
    await server.kill();
    losePower(directory, SHARDS, dice(SEED));
    const again = servers.add(await ServerProcess.start(start));
    const reader = await again.connect();
    return (await reader.must('DBSIZE')) as number;
  }

  test('all writes survive after a journal rewrite', async () => {
    expect(await losePowerAfterRewrite([])).toBe(100);
    recordChecked(100);
  });

  if (!WITH_HUNTS) return;
  test('a planted fault is detected: the directory is not synced after a rewrite', async () => {
    const forgotten: Plant = {
      file: 'src/server/persistence/journal-rewrite.ts',
      text: 'await this.sync([], this.directories);\n    for (let shard',
      replacement: 'for (let shard',
    };
    await expect(losePowerAfterRewrite([forgotten])).rejects.toThrow(/missing/);
  });
});
