/** Writes that WAITAOF has confirmed survive a power loss under any policy, because WAITAOF requests a sync itself. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import type { Command } from '../../support/resp-client.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { describeSkein } from './data-files.ts';
import { losePower, withNotedSyncs } from './power-loss.ts';

const SEED = seedOf('CRASH_SEED');
const SHARDS = 3;
const KEYS = Array.from({ length: 12 }, (_, n) => `key:${n}`);

const servers = new ServerGroup();
const directories: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true });
});

function startOptions(appendfsync: string, plants: readonly Plant[] = []) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-waitaof-'));
  directories.push(directory);
  const options = { appendonly: 'yes', appendfsync };
  return { ...withNotedSyncs(directory, plants), directory, options, skeinOptions: { workers: 2, shards: SHARDS } };
}

/** Writes keys, calls WAITAOF, cuts the power and restarts. Returns how many keys survive. */
async function survivors(start: ReturnType<typeof startOptions>): Promise<number> {
  const server = servers.add(await ServerProcess.start(start));
  const client = await server.connect();
  await Promise.all(KEYS.map((key) => client.must('SET', key, key)));
  expect(await client.call('WAITAOF', 1, 0, 0)).toEqual([1, 0]);
  await server.kill();
  losePower(start.directory, SHARDS, dice(SEED));
  const again = servers.add(await ServerProcess.start(start));
  const found = (await (await again.connect()).must('MGET', ...KEYS)) as (string | null)[];
  return found.filter((value, n) => value === KEYS[n]).length;
}

describeSkein(`WAITAOF (seed ${SEED})`, () => {
  test.each(['no', 'everysec', 'always'])('appendfsync %s: all keys survive a power loss', async (appendfsync) => {
    expect(await survivors(startOptions(appendfsync))).toBe(KEYS.length);
  });

  test('a planted fault is detected: WAITAOF does not check the synced positions', async () => {
    const lies = [
      {
        file: 'src/engine/api/records/journal-positions.ts',
        text: 'export function areSynced(journals: readonly Journal[], positions: readonly number[]): boolean {',
        replacement:
          'export function areSynced(journals: readonly Journal[], positions: readonly number[]): boolean { if (positions) return true;',
      },
    ];
    expect(await survivors(startOptions('no', lies))).toBeLessThan(KEYS.length);
  });

  test('waits for replicas until the timeout, but does not block in MULTI or without a journal', async () => {
    const server = servers.add(await ServerProcess.start(startOptions('always')));
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    const began = performance.now();
    expect(await client.call('WAITAOF', 1, 1, 60)).toEqual([1, 0]);
    expect(performance.now() - began).toBeGreaterThan(58);
    const queued: Command[] = [['MULTI'], ['WAITAOF', 1, 1, 0], ['WAIT', 1, 0], ['EXEC']];
    expect((await client.pipeline(queued)).at(-1)).toEqual([[1, 0], 0]);
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await expect(client.must('WAITAOF', 1, 0, 0)).rejects.toThrow(/WAITAOF cannot be used when numlocal is set/);
    expect(await client.call('WAITAOF', 0, 0, 0)).toEqual([0, 0]);
  });
});
