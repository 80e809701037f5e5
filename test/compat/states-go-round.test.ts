/**
 * Random commands run on Redis and on Skein, and each server must load the RDB file of the other to the same state.
 * Skein runs in this process.
 *
 *   PROPERTY_SEED=random STORED_STATE_RUNS=5000 npx vitest run test/compat/states-go-round.test.ts     longer, with other commands
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Files, OPEN, readFully, systemFiles } from '../../src/env/files.ts';
import { EMPTIED_NODE, LIMITS, stateCommands } from '../e2e/differential/state-arbitraries.ts';
import { FIELDS_OF_REDIS_8 } from '../e2e/differential/stream-agreement.ts';
import { describeWith } from '../support/describe-with.ts';
import type { Reply } from '../support/reply-reader.ts';
import type { RespClient } from '../support/resp-client.ts';
import { STOCK } from '../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { InProcess } from '../unit/commands/in-process.ts';
import {
  call,
  LEFT_OUT,
  load,
  must,
  questionsAbout,
  SAVED,
  save,
  stateFrom,
} from '../unit/storage/files/stored-state.ts';

const RUNS = Number(process.env['STORED_STATE_RUNS'] ?? 40);
const MAX_COMMANDS = 40;
const WITH_DEBUG = { 'enable-debug-command': 'yes' };
/** These fields are not compared. Redis 7.2 computes the lag of a group more accurately than 7.0. */
const OPEN_FIELDS: ReadonlySet<Reply> = new Set([...LEFT_OUT, 'lag', ...FIELDS_OF_REDIS_8]);
/**
 * Matches numbers that are too large to compare. Skein counts deliveries up to 2^48 - 1 and stores times up to 2^53,
 * whereas the delivery counts of Redis overflow beyond 2^63.
 */
const LARGE_NUMBERS = /(?<!\w)"?-?\d{15,}"?(?!\w)/g;

/**
 * Records the state of each key in `states`. `answers` contains the replies to the queries about `keys`, in the same
 * order.
 */
function recordStates(
  states: Map<string, string>,
  db: number,
  keys: readonly string[],
  answers: readonly Reply[],
): void {
  const each = answers.length / keys.length;
  keys.forEach((key, i) => {
    const state = stateFrom(answers.slice(i * each, (i + 1) * each), OPEN_FIELDS);
    states.set(`${db} ${key}`, state.replace(LARGE_NUMBERS, 'large'));
  });
}

function bytesOf(files: Files): Buffer {
  const fd = files.open(SAVED, OPEN.read);
  const bytes = Buffer.alloc(files.size(fd));
  readFully(files, fd, bytes, bytes.length, 0);
  return bytes;
}

describeWith(['redis-server'], 'files of random states', () => {
  const servers = new ServerGroup();
  let skein: InProcess;
  let stock: ServerProcess;
  let client: RespClient;
  let file: string;

  beforeAll(async () => {
    skein = new InProcess({ shards: 3, settings: WITH_DEBUG });
    stock = await servers.start({ command: STOCK, options: WITH_DEBUG });
    client = await stock.connect();
    file = join(stock.directory, 'dump.rdb');
  });
  afterAll(() => servers.removeAll());

  function clearSkein(): void {
    skein.nowMs = Date.now();
    must(skein, 'SELECT', 0);
    must(skein, 'FLUSHALL');
  }

  function statesOfSkein(): Map<string, string> {
    const states = new Map<string, string>();
    for (let db = 0; db < skein.shared.databases; db++) {
      must(skein, 'SELECT', db);
      const keys = (must(skein, 'KEYS', '*') as string[]).sort();
      const questions = keys.flatMap(questionsAbout);
      recordStates(
        states,
        db,
        keys,
        questions.map((words) => call(skein, ...words)),
      );
    }
    return states;
  }

  async function statesOfStock(): Promise<Map<string, string>> {
    const states = new Map<string, string>();
    for (let db = 0; db < skein.shared.databases; db++) {
      const [, keys] = (await client.pipeline([
        ['SELECT', db],
        ['KEYS', '*'],
      ])) as [Reply, string[]];
      keys.sort();
      if (keys.length > 0) recordStates(states, db, keys, await client.pipeline(keys.flatMap(questionsAbout)));
    }
    await client.must('SELECT', 0);
    return states;
  }

  test('load from Redis into Skein and from Skein into Redis', { timeout: 3_600_000 }, async () => {
    const commands = stateCommands(MAX_COMMANDS, { newerCommands: false, newerStates: false });
    const property = fc.property(commands, fc.constantFrom(...LIMITS), async (words, limits) => {
      // Set the limits one at a time, because Redis 7.0 does not support all of these settings.
      await client.pipeline(limits.flatMap((name, i) => (i % 2 === 0 ? [['CONFIG', 'SET', name, limits[i + 1]]] : [])));
      must(skein, 'CONFIG', 'SET', ...limits);
      await client.pipeline([['FLUSHALL'], ...words, ['SELECT', 0], ['SAVE']]);
      clearSkein();
      load(skein, systemFiles, file);
      expect(statesOfSkein(), 'from stock').toEqual(await statesOfStock());

      clearSkein();
      for (const one of words) skein.run(...one);
      const states = statesOfSkein();
      writeFileSync(file, bytesOf(save(skein)));
      await client.must('DEBUG', 'RELOAD', 'NOSAVE');
      expect(await statesOfStock(), 'to stock').toEqual(states);
    });
    await fc.assert(property, { numRuns: RUNS, examples: LIMITS.map((limits) => [EMPTIED_NODE, limits]) });
  });
});
