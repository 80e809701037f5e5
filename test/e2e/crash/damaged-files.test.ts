/**
 * A torn tail is truncated with a warning. Damage in the middle of a file fails the startup, which names the file and
 * offset.
 */
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { checkRecovered, NOTHING } from './crash-check.ts';
import { type ClientHistory, readBack, runLoad } from './crash-load.ts';
import { batchStarts, cutFile, describeSkein, fileBytes, flipBit, lastIncrement } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const CUTS = Number(process.env['CRASH_CUTS'] ?? 2);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 3;
const SHARDS = 2;
const FIRST_LINE = 60;

describeSkein(`damaged files (seed ${SEED})`, () => {
  const servers = new ServerGroup();
  const roll = dice(SEED);
  let loaded: ServerProcess;
  let histories: ClientHistory[];

  /** Writes a data set and kills the server. The policy is `no`, so no write has to be durable. */
  beforeAll(async () => {
    const options = { appendonly: 'yes', appendfsync: 'no' };
    const skeinOptions = { workers: 2, shards: SHARDS };
    loaded = await servers.start({ command: serverUnderTest(), options, skeinOptions });
    histories = await runLoad(loaded, { clients: CLIENTS, seed: SEED, pipelines: 12, maxDepth: 20 });
    await loaded.kill();
  });
  afterAll(() => servers.removeAll());

  /** Copies that data set, applies `damage` to the copy, and starts a server on it. */
  async function withDamage(name: string, damage: (directory: string) => void, options = {}): Promise<ServerProcess> {
    const directory = join(loaded.directory, name);
    cpSync(join(loaded.directory, 'appendonlydir'), join(directory, 'appendonlydir'), { recursive: true });
    damage(directory);
    const skeinOptions = { workers: 2 };
    const start = { command: serverUnderTest(), directory, skeinOptions, options: { appendonly: 'yes', ...options } };
    return servers.add(await ServerProcess.spawn(start));
  }

  test('a torn tail is truncated with a warning; each shard recovers a prefix, and transactions stay atomic', async () => {
    for (let i = 0; i < CUTS; i++) {
      let cut = 0;
      const server = await withDamage(`torn-${i}`, (directory) => {
        const path = lastIncrement(directory, i % SHARDS);
        cut = FIRST_LINE + 60 + roll(fileBytes(path) - FIRST_LINE - 61);
        // Avoids cutting at a batch boundary. A file that ends there is valid, so recovery would have nothing to
        // truncate.
        if (batchStarts(path).includes(cut)) cut--;
        cutFile(path, cut);
        recordFaults('torn tails');
      });
      expect(await server.ready(), server.log()).toBe(true);
      const contents = await readBack(server, CLIENTS);
      for (const history of histories) {
        checkRecovered(history, contents[history.client], { shards: SHARDS, durable: NOTHING });
      }
      expect(server.log()).toMatch(new RegExp(`shard-${i % SHARDS}/.*: truncated from ${cut} to \\d+ bytes`));
      // The file is repaired, so a second start gives no warning.
      await server.stop();
      const again = servers.add(await server.restart());
      expect(again.log()).not.toMatch(/truncated from/);
      expect(await readBack(again, CLIENTS)).toEqual(contents);
      await again.remove();
    }
  });

  test('a file that ends between two batches is not a torn write, and the shards recover a consistent cut', async () => {
    const server = await withDamage('whole', (directory) => {
      const starts = batchStarts(lastIncrement(directory, 0));
      cutFile(lastIncrement(directory, 0), starts[roll(starts.length)]);
    });
    expect(await server.ready(), server.log()).toBe(true);
    expect(server.log()).not.toMatch(/torn write/);
    const contents = await readBack(server, CLIENTS);
    for (const history of histories) {
      checkRecovered(history, contents[history.client], { shards: SHARDS, durable: NOTHING });
    }
  });

  test('aof-load-truncated no: a torn tail is rejected', async () => {
    const tear = (directory: string) =>
      cutFile(lastIncrement(directory, 0), fileBytes(lastIncrement(directory, 0)) - 3);
    const server = await withDamage('refused', tear, { 'aof-load-truncated': 'no' });
    expect((await server.exit()).code).toBe(1);
    expect(server.log()).toMatch(/shard-0\/.*aof-load-truncated/);
  });

  test('a flipped bit in the middle is rejected with file and offset, and the file is not changed', async () => {
    for (let i = 0; i < CUTS; i++) {
      let flipped = 0;
      let path = '';
      const server = await withDamage(`flipped-${i}`, (directory) => {
        path = lastIncrement(directory, i % SHARDS);
        flipped = FIRST_LINE + roll(Math.floor(fileBytes(path) / 2));
        flipBit(path, flipped);
        recordFaults('flipped bits');
      });
      const damaged = readFileSync(path);
      expect((await server.exit()).code).toBe(1);
      const [, offset] = /damaged at byte (\d+)/.exec(server.log()) ?? [];
      expect(server.log()).toContain(path);
      // The error names the batch whose checksum fails, or the first line.
      expect(Number(offset)).toBeLessThanOrEqual(flipped);
      expect(readFileSync(path).equals(damaged)).toBe(true);
    }
  });

  test('a missing or empty file is rejected', async () => {
    const missing = await withDamage('missing', (directory) => rmSync(lastIncrement(directory, 1)));
    expect((await missing.exit()).code).toBe(1);
    expect(missing.log()).toMatch(/shard-1\/.*missing/);
    const empty = await withDamage('empty', (directory) => cutFile(lastIncrement(directory, 1), 0));
    expect((await empty.exit()).code).toBe(1);
    expect(empty.log()).toMatch(/shard-1\/.* is damaged at byte 0/);
  });
});
