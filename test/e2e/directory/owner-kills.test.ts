/** OWNER_KILLS sets how often the owner is killed. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { freePort } from '../../support/free-port.ts';
import type { Result } from './counting-cluster.ts';
import { backgroundDirectory, newDirectory } from './surroundings.ts';
import type { Result as Transfers } from './transferring-cluster.ts';

const OWNER_KILLS = process.env['OWNER_KILLS'] ?? '5';
/**
 * The timeout grows with the number of kills: each kill waits for a takeover and a new worker, which is slow on a
 * loaded machine.
 */
const LIMITS = { timeout: 240_000 + 15_000 * Number(OWNER_KILLS) };

test.for(['worker', 'background'])(
  'four node:cluster workers lose and repeat no increment while the owner, a %s process, is killed',
  LIMITS,
  async (mode, { signal }) => {
    const program = join(import.meta.dirname, 'counting-cluster.ts');
    const args = [program, await bundleLibrary(), backgroundDirectory(), OWNER_KILLS, mode];
    const { stdout } = await promisify(execFile)(process.execPath, args, { signal });
    const { total, sum, pausesMs } = JSON.parse(stdout) as Result;
    expect(total).toBe(sum);
    expect(total).toBeGreaterThan(4 * pausesMs.length);
    const sorted = pausesMs.toSorted((a, b) => a - b);
    console.log(
      `${sorted.length} kills, count ${total}, pauses: median ${sorted[sorted.length >> 1]} ms, max ${sorted.at(-1)} ms`,
    );
  },
);

test(
  'four workers transfer money exactly while owners and callers are killed in transactions',
  LIMITS,
  async ({ signal }) => {
    const program = join(import.meta.dirname, 'transferring-cluster.ts');
    const args = [program, await bundleLibrary(), newDirectory(), String(await freePort()), OWNER_KILLS];
    const { stdout } = await promisify(execFile)(process.execPath, args, { signal });
    const { commits, replicaChecks } = JSON.parse(stdout) as Transfers;
    expect(commits).toBeGreaterThan(Number(OWNER_KILLS));
    expect(replicaChecks).toBeGreaterThan(0);
    console.log(stdout);
  },
);
