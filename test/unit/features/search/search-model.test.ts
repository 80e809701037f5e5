/** Checks that after random changes each query returns the same result as a brute-force scan of the data. */
import { expect, test } from 'vitest';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { anyQuery, createIndex, KEYS, randomChange, readDocuments } from './search-model.ts';
import { SearchServer } from './search-server.ts';

const SEED = seedOf('SEARCH_SEED');
const ROUNDS = Number(process.env['SEARCH_ROUNDS'] ?? 150);

/**
 * Makes random changes and rolls them back, as happens when a script must restart. In half of the cases the index
 * processes the changes before the rollback.
 */
function changeAndUndo(server: SearchServer, random: SeededChoice, isJson: boolean): void {
  const undo = server.beginUndoable();
  for (let i = random.between(0, 5); i >= 0; i--) {
    const words = randomChange(random, isJson);
    if (words[0] !== 'EVAL') server.call(...words);
    if (random.chance(1 / 4)) server.call(...anyQuery(random).words);
  }
  if (random.chance(1 / 2)) server.call(...anyQuery(random).words);
  undo();
}

function evictSome(server: SearchServer): void {
  server.indexBytes();
  server.line(
    `CONFIG SET maxmemory-policy allkeys-random maxmemory ${server.parts().executor.memory.usedBytes() - 1000}`,
  );
  server.line('SET other x');
  server.line('CONFIG SET maxmemory 0');
}

test.each([
  [1, false],
  [8, false],
  [1, true],
  [8, true],
])('after random changes, queries match a brute-force scan, with %i shards (JSON: %s)', async (shards, isJson) => {
  const random = new SeededChoice(SEED + shards);
  const server = new SearchServer({ shards, journalled: false });
  const call = async (...words: (string | number | Buffer)[]) => server.call(...words);
  expect(server.call(...createIndex(isJson))).toBe('OK');
  for (let i = 0; i < 2 * KEYS; i++) server.call(...randomChange(random, isJson));
  let hits = 0;
  for (let round = 0; round < ROUNDS; round++) {
    for (let i = random.between(0, 11); i >= 0; i--) server.call(...randomChange(random, isJson));
    if (random.chance(1 / 8)) changeAndUndo(server, random, isJson);
    if (round % 20 === 10) evictSome(server);
    server.nowMs += random.between(0, 39);
    if (random.chance(1 / 4)) server.indexBytes();
    const queries = Array.from({ length: 6 }, () => anyQuery(random));
    // Run the scan after the queries, because the scan deletes expired data.
    const replies = queries.map(({ words }) => server.call(...words));
    const documents = await readDocuments(call, isJson);
    for (const [i, query] of queries.entries()) {
      expect(replies[i], `seed ${SEED}, round ${round}: ${query.words.join(' ')}`).toEqual(query.answer(documents));
      hits += (replies[i] as unknown[]).find((one) => typeof one === 'number')!;
    }
  }
  expect(hits).toBeGreaterThan(ROUNDS * 6);
  expect(server.line('INFO stats')).toMatch(/evicted_keys:[1-9]/);
  expect(server.indexBytes()).toBeGreaterThan(0);
  expect(server.line('FT.DROPINDEX i')).toBe('OK');
  expect(server.indexBytes()).toBe(0);
});
