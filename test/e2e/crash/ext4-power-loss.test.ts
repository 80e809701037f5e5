/**
 * Tests power loss on a real file system: ext4 on a loop device, shut down without flushing its journal. Writes
 * acknowledged under `always` must survive, also during a journal rewrite. Servers that sync too late or never must be
 * detected.
 *
 *   POWER_ROUNDS=50 npx vitest run test/e2e/crash/ext4-power-loss      longer
 */
import { readdirSync, readFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { ACKNOWLEDGED, checkRecovered } from './crash-check.ts';
import { type KeyValues, readBack, runLoad } from './crash-load.ts';
import { recordFaults } from './fault-tally.ts';
import { canMakeDisks, LoopDisk } from './loop-disk.ts';

const ROUNDS = Number(process.env['POWER_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 3;
const SHARDS = 2;
const DISK_MEGABYTES = 96;
/** The error of checkRecovered for a write that is missing, in whole or in part. */
const LOST_WRITE = /^client \d+\b.* came back/;

const disks = await canMakeDisks();
if (!disks) process.stderr.write('no loss of power on ext4: this machine lets us mount no loop device\n');

const servers = new ServerGroup();
let disk: LoopDisk | null = null;
afterEach(async () => {
  await servers.removeAll();
  await disk?.remove();
  disk = null;
});

/** Sends BGREWRITEAOF repeatedly until the connection is lost. */
async function keepRewriting(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  try {
    for (;;) await client.call('BGREWRITEAOF');
  } catch (error) {
    if (!(error instanceof ConnectionLost)) throw error;
  }
}

/** Sends SIGSTOP and returns once all server threads have stopped, including threads that were waiting for disk I/O. */
function freeze(server: ServerProcess): void {
  server.signal('SIGSTOP');
  const threads = `/proc/${server.pid}/task`;
  const isStopped = (id: string): boolean => readFileSync(`${threads}/${id}/stat`, 'latin1').includes(') T ');
  const deadline = performance.now() + TIMEOUT_MS;
  while (!readdirSync(threads).every(isStopped)) {
    if (performance.now() > deadline) throw new Error('the server does not stop');
  }
}

/** Repeats load, power loss, restart and check on one disk. Returns how many acknowledged commands were checked. */
async function losePowerAgainAndAgain(rounds: number, rewriting: boolean, plants: readonly Plant[]): Promise<number> {
  const roll = dice(SEED);
  disk = new LoopDisk(DISK_MEGABYTES);
  const power = disk;
  const start: StartOptions = {
    ...(plants.length === 0 ? { command: serverUnderTest() } : planted(plants)),
    directory: power.directory,
    options: { appendonly: 'yes', appendfsync: 'always', 'auto-aof-rewrite-percentage': 0 },
    skeinOptions: { workers: 2, shards: SHARDS },
  };
  let server = await servers.start(start);
  let contents: KeyValues[] = [];
  let checked = 0;
  for (let round = 0; round < rounds; round++) {
    const victim = server;
    const cutAfter = 51 + roll(500);
    const onAnswer = (answers: number): void => {
      if (answers !== cutAfter) return;
      // Freezes the server first, so that it cannot report the disk failure to a client.
      freeze(victim);
      power.cutPower();
      recordFaults('losses of power on ext4');
      victim.signal('SIGKILL');
    };
    const rewriter = rewriting ? keepRewriting(victim) : Promise.resolve();
    const load = { clients: CLIENTS, seed: SEED + round, pipelines: Infinity, maxDepth: 10, onAnswer };
    const histories = await runLoad(victim, load, contents);
    await rewriter;
    await victim.exit();
    await power.restore();
    server = servers.add(await ServerProcess.start(start));
    contents = await readBack(server, CLIENTS);
    for (const history of histories) {
      checkRecovered(history, contents[history.client], { shards: SHARDS, durable: ACKNOWLEDGED });
      checked += history.ackedAtMs.length;
    }
  }
  return checked;
}

describe.skipIf(!disks || serverUnderTest().kind === 'stock')(`power loss on ext4 (seed ${SEED})`, () => {
  test.each([
    ['always', false],
    ['always, while the journal is rewritten', true],
  ])('%s: every acknowledged write survives', async (_, rewriting) => {
    const checked = await losePowerAgainAndAgain(ROUNDS, rewriting, []);
    expect(checked).toBeGreaterThan(50 * ROUNDS);
  });

  // A missing directory sync cannot be detected here, because any ext4 sync persists all names (see
  // test/unit/storage/files/redis-files.test.ts).
  test.each<[string, Plant, RegExp]>([
    [
      'a reply that is sent before the sync',
      {
        file: 'src/server/net/commit-wait.ts',
        text: 'for (let i = 0; i < positions.length; i += 2) {',
        replacement: 'for (let i = 0; i < positions.length; i += 2) { if (positions) return true;',
      },
      LOST_WRITE,
    ],
    [
      'syncs that do nothing',
      { file: 'src/env/files.ts', text: 'fs.fdatasyncSync(fd);', replacement: '' },
      // Without syncs even the manifest may be lost, and then the server refuses to start.
      new RegExp(`${LOST_WRITE.source}|The data cannot be loaded: `),
    ],
  ])('a planted fault is detected: %s', async (_, plant, symptom) => {
    await expect(losePowerAgainAndAgain(30, false, [plant])).rejects.toThrow(symptom);
  });
});
