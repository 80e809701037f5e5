/**
 * Runs everything at once: clients of every kind (crowd.ts), snapshots, rewrites, reloads, a temporarily full disk, and
 * kills. Every client must get its replies, nothing acknowledged may be lost, and memory must stay bounded.
 *
 *   npm run test:long -- soak                    half an hour
 *   SOAK_SECONDS=60 SOAK_SEED=7 npx vitest run test/e2e/soak
 */
import { closeSync, openSync, readFileSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil, within } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { describeSkein } from '../crash/data-files.ts';
import { canMakeDisks, LoopDisk } from '../crash/loop-disk.ts';
import { WriteLoad } from '../crash/write-load.ts';
import { Crowd } from './crowd.ts';

const SECONDS = Number(process.env['SOAK_SECONDS'] ?? 8);
const SEED = seedOf('SOAK_SEED');
/** Each phase runs the load and then checks the server's state. */
const PHASE_SECONDS = Math.min(30, SECONDS);
/** A process lives for this many phases, so that a leak has time to show. */
const PHASES_PER_PROCESS = 8;
const DISK_MB = 3000;
/** A slower reply counts as missing. The limit allows for long commands, reloads and a busy machine. */
const ANSWER_MS = 60_000;
/**
 * A process may grow by this much after its first two phases. Shared memory is never released, so it stays at its peak.
 */
const GROWTH_MB = 300;

interface Look {
  readonly phase: number;
  readonly process: number;
  readonly residentMb: number;
  readonly usedMb: number;
  readonly acknowledged: number;
}

const servers = new ServerGroup();
let disk: LoopDisk | null = null;
afterEach(async () => {
  await servers.removeAll();
  await disk?.remove();
  disk = null;
});

/** Fills the disk completely for `ms` milliseconds. */
async function fillDisk(directory: string, ms: number): Promise<void> {
  const path = join(directory, 'ballast');
  const file = openSync(path, 'w');
  const part = Buffer.alloc(1 << 20, 1);
  try {
    while (statfsSync(directory).bavail > 0) writeSync(file, part);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
  } finally {
    closeSync(file);
  }
  await pauseFor(ms);
  rmSync(path);
}

const residentMb = (pid: number): number =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) / 1024;

/** Measures memory with no clients running, after flushing the disposable databases. */
async function look(server: ServerProcess, phase: number, process: number, acknowledged: number): Promise<Look> {
  const client = await server.connect();
  await waitUntil('writes are taken', async () => (await client.call('SET', 'soak', phase)) === 'OK', ANSWER_MS, 50);
  for (const database of [2, 3, 4]) {
    await client.must('SELECT', database);
    await client.must('FLUSHDB');
  }
  const used = async (): Promise<number> =>
    Number(/used_memory:(\d+)/.exec(String(await client.must('INFO', 'memory')))?.[1]) / 2 ** 20;
  // Flushed data is freed incrementally, so wait for it.
  await waitUntil('flushed memory is free', async () => (await used()) < 150, ANSWER_MS, 100);
  await client.must('DEBUG', 'CHECK');
  const seen = { phase, process, residentMb: residentMb(server.pid), usedMb: await used(), acknowledged };
  client.close();
  return seen;
}

const round = (value: number): string => value.toFixed(0).padStart(6);

describeSkein(`everything at once for ${SECONDS} s (seed ${SEED})`, async () => {
  const disks = await canMakeDisks();

  test(
    'every client gets its replies, nothing acknowledged is lost, and memory stays bounded',
    async () => {
      const roll = dice(SEED);
      if (disks) disk = new LoopDisk(DISK_MB);
      let server = await servers.start({
        command: SKEIN,
        ...(disk === null ? {} : { directory: disk.directory }),
        options: {
          appendonly: 'yes',
          'enable-debug-command': 'yes',
          'client-output-buffer-limit': ['pubsub', '32mb', '8mb', 5],
        },
        skeinOptions: { workers: 2, shards: 2 },
        readyWithinMs: ANSWER_MS,
      });
      const load = new WriteLoad(3, SEED);
      const endsAt = performance.now() + SECONDS * 1000;
      const looks: Look[] = [];
      for (let phase = 0, process = 0; performance.now() < endsAt; phase++) {
        const crowd = new Crowd(server, roll(1 << 30));
        await load.begin(server);
        await crowd.begin();
        await pauseFor((PHASE_SECONDS * 1000) / 2);
        if (disk !== null && phase % 3 === 0) await fillDisk(disk.directory, Math.min(3000, PHASE_SECONDS * 100));
        await pauseFor((PHASE_SECONDS * 1000) / 2);
        const isLast = phase % PHASES_PER_PROCESS === PHASES_PER_PROCESS - 1;
        if (isLast) server.signal('SIGKILL');
        await within('everybody has an answer', Promise.all([crowd.end(), load.end()]), ANSWER_MS).catch((error) => {
          throw new Error(`${error}; waiting: ${crowd.unfinished}`, { cause: error });
        });
        if (isLast) {
          await server.exit();
          server = servers.add(await server.restart());
          process++;
        }
        const { acknowledged } = load;
        await load.check(server);
        looks.push(await look(server, phase, process, acknowledged));
        const { residentMb: resident, usedMb } = looks[looks.length - 1];
        const rounds = [...crowd.rounds].map(([name, count]) => `${name} ${count}`).join(', ');
        console.log(
          `${phase}: resident ${round(resident)} MB, used ${round(usedMb)} MB, ${acknowledged} writes; ${rounds}`,
        );
      }
      for (const same of Map.groupBy(looks, (one) => one.process).values()) {
        const [settled] = same.slice(2);
        for (const later of same.slice(3))
          expect(later.residentMb, `phase ${later.phase}`).toBeLessThan(settled.residentMb + GROWTH_MB);
      }
      const { code } = await server.stop();
      expect(code).toBe(0);
    },
    (SECONDS + 300) * 1000,
  );
});
