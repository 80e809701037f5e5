/** Dictionaries, synonyms and FT.SPELLCHECK: recorded replies, plain models, limits and rights. */
import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { dictionaryTerms, storedBytesOf, termRecords } from '../../../../src/features/search/definitions/term-lists.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import { SearchServer } from './search-server.ts';

const word = fc.string({ unit: fc.constantFrom('x', 'q', 'z'), minLength: 1, maxLength: 4 });
const words = fc.array(word, { minLength: 1, maxLength: 5 });
const numbered = (count: number, first = 0): string[] => Array.from({ length: count }, (_, i) => `w${first + i}`);

function withDocuments(documents: string[][], shards = 3): SearchServer {
  const server = new SearchServer({ shards });
  server.line('FT.CREATE i SCHEMA t TEXT NOSTEM u TEXT');
  for (const [i, terms] of documents.entries()) server.line(`HSET ${i} t`, terms.join(' '));
  return server;
}

function distance(a: string, b: string): number {
  if (a === '' || b === '') return a.length + b.length;
  const [restA, restB] = [a.slice(1), b.slice(1)];
  return Math.min(distance(restA, b) + 1, distance(a, restB) + 1, distance(restA, restB) + +(a[0] !== b[0]));
}

/** Sorts what Redis returns in no particular order: hits, synonyms, and suggestions with equal scores. */
function normalized(name: string, reply: Reply): unknown {
  if (!Array.isArray(reply)) return reply;
  if (name === 'FT.SEARCH') return reply.map(String).sort();
  if (name === 'FT.SYNDUMP')
    return reply.flatMap((ids, i) => (i % 2 ? [`${reply[i - 1]}: ${(ids as string[]).sort()}`] : [])).sort();
  if (name !== 'FT.SPELLCHECK') return reply;
  return (reply as [string, string, string[][]][]).map(([label, term, list]) => [
    label,
    term,
    list.map(([score]) => score),
    list.map(String).sort(),
  ]);
}

test('the replies are those recorded from RediSearch 2.10.32', () => {
  const server = new SearchServer({ shards: 4 });
  const lines = readFileSync(new URL('./spelling-answers.jsonl', import.meta.url), 'utf8')
    .trim()
    .split('\n');
  for (const line of lines) {
    const [[name, ...rest], expected] = JSON.parse(line) as [string[], Reply];
    const reply = server.call(name, ...rest.map((one) => Buffer.from(one, 'latin1')));
    expect.soft(normalized(name, reply), line).toEqual(normalized(name, expected));
  }
});

test('in RESP3, the suggestions are maps, as in RediSearch', () => {
  const server = withDocuments([['boot'], ['shoe']]);
  server.run('HELLO', 3);
  expect(server.run('FT.SPELLCHECK', 'i', 'boat').replaceAll('\r\n', ' ')).toBe(
    '%1 +results %1 $4 boat *1 %1 $4 boot ,0.5 ',
  );
});

test('a dictionary behaves like a set', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), words)), (changes) => {
      const [server, model] = [new SearchServer({ shards: 2 }), new Set<string>()];
      for (const [adds, terms] of changes) {
        const before = model.size;
        for (const term of terms) model[adds ? 'add' : 'delete'](term);
        expect(server.line(adds ? 'FT.DICTADD d' : 'FT.DICTDEL d', ...terms)).toBe(Math.abs(model.size - before));
        expect(server.line('FT.DICTDUMP d')).toEqual([...model].sort());
      }
    }),
    { numRuns: 30 },
  );
});

test('a word finds the documents that contain a term of one of its groups', async () => {
  await fc.assert(
    fc.property(fc.array(words, { size: 'medium' }), fc.array(words), words, (documents, groups, queries) => {
      const server = withDocuments(documents);
      for (const [id, terms] of groups.entries()) for (const term of terms) server.line(`FT.SYNUPDATE i ${id}`, term);
      for (const query of queries) {
        const wanted = [query, ...groups.filter((terms) => terms.includes(query)).flat()];
        const keys = documents.flatMap((terms, i) => (terms.some((term) => wanted.includes(term)) ? [`${i}`] : []));
        expect((server.keys(query) as string[]).sort()).toEqual(keys.sort());
      }
    }),
    { numRuns: 40 },
  );
});

test('FT.SPELLCHECK suggests the terms within the distance, scored over all shards', async () => {
  await fc.assert(
    fc.property(fc.array(words), words, word, fc.integer({ min: 1, max: 4 }), (documents, extra, query, most) => {
      const server = withDocuments(documents);
      server.line('FT.DICTADD d', ...extra);
      const count = (term: string) => documents.filter((terms) => terms.includes(term)).length;
      const near = [...new Set([...documents.flat(), ...extra])].filter((term) => distance(term, query) <= most);
      const ranked = near.sort().sort((a, b) => count(b) - count(a));
      const reply = server.line(`FT.SPELLCHECK i ${query} DISTANCE ${most} TERMS INCLUDE d`) as [
        string,
        string,
        string[][],
      ][];
      if (count(query) > 0) return void expect(reply).toEqual([]);
      const expected = ranked.map((term) => [count(term) / (documents.length || 1), term]);
      expect(reply[0][2].map(([score, term]) => [Number(score), term])).toEqual(expected);
    }),
    { numRuns: 60 },
  );
});

test('FT.SPELLCHECK reads a large index in steps, and misses no term at their boundaries', () => {
  const server = withDocuments([numbered(9000, 1000)], 1);
  server.indexBytes();
  let steps = 0;
  const reply = server.inSteps('FT.SPELLCHECK i wzzzz DISTANCE 4', () => steps++) as [string, string, string[][]][];
  expect(reply[0][2].map(([, term]) => term)).toEqual(numbered(9000, 1000));
  expect(steps).toBeGreaterThan(18);
  expect(server.line('FT.SPELLCHECK i', numbered(129).join(' '))).toMatch(/^-ERR .* at most 128 misspelled/);
});

test('FT.SPELLCHECK finds the only document that has a frequent term in the wanted field', () => {
  const server = withDocuments(
    Array.from({ length: 9000 }, () => ['boot']),
    1,
  );
  expect(server.line('FT.SPELLCHECK i @u:boat')).toEqual([['TERM', 'boat', []]]);
  server.line('HSET 8999 u boot');
  expect(server.line('FT.SPELLCHECK i @u:boat')).toEqual([['TERM', 'boat', [['1', 'boot']]]]);
});

test('synonyms survive FT.ALTER and alias changes, end with their index, and are rolled back', () => {
  const server = withDocuments([['boot']]);
  for (const line of ['FT.SYNUPDATE i g boot shoe', 'FT.ALIASADD a i', 'FT.ALTER i SCHEMA ADD n TAG', 'FT.ALIASDEL a'])
    expect(server.line(line)).toBe('OK');
  const undo = server.beginUndoable();
  for (const line of ['FT.SYNUPDATE i g clog', 'FT.DICTADD d x', 'FT.DROPINDEX i']) server.line(line);
  undo();
  expect([server.keys('shoe'), server.keys('clog'), server.line('FT.DICTDUMP d')]).toEqual([['0'], [], []]);
  for (const line of ['FT.DROPINDEX i', 'FT.CREATE i SCHEMA t TEXT']) server.line(line);
  expect(server.keys('shoe')).toEqual([]);
});

test('the lists are limited, and a refused command changes nothing', () => {
  const server = withDocuments([['w1']]);
  for (const line of ['FT.DICTADD d', 'FT.SYNUPDATE i g']) {
    expect(server.line(line, ...numbered(18_000))).not.toBeTypeOf('object');
    server.effects();
    expect(server.line(line, ...numbered(2000, 18_000))).toMatch(/^-ERR .* at most 262144 bytes/);
    expect(server.line(line, 'x'.repeat(2 ** 20))).toMatch(/^-ERR .* at most 262144 bytes/);
    expect(server.effects()).toEqual([]);
  }
  expect(server.line('FT.DICTDUMP d')).toHaveLength(18_000);
  expect([server.keys('w2'), server.keys('w2 w3')]).toEqual([['0'], expect.stringContaining('32768 synonyms')]);
  for (const name of numbered(999)) expect(server.line('FT.DICTADD', name, 'x')).toBe(1);
  expect(server.line('FT.DICTADD last x')).toMatch(/at most 1000 dictionaries/);
  server.line('FLUSHALL');
  expect(server.line('FT._LIST DICTIONARIES')).toEqual([]);
});

test('a list that a master has made too long for one command is stored as several records', () => {
  const terms = numbered(300_000).sort();
  const records = termRecords(['FT.DICTADD', 'd'], terms);
  expect(dictionaryTerms(records).join()).toBe(terms.join());
  for (const record of records) expect(storedBytesOf(record.slice(2))).toBeLessThanOrEqual(2 ** 20);
});

test('synonyms and spell checking need the rights for the index, and dictionaries only database 0', () => {
  const server = withDocuments([]);
  server.line('ACL SETUSER narrow on nopass ~q:* +@all');
  server.line('ACL SETUSER other on nopass ~* db=1 +@all');
  server.line('AUTH narrow x');
  for (const line of ['FT.SYNUPDATE i g a', 'FT.SYNDUMP i', 'FT.SPELLCHECK i x'])
    expect(server.line(line), line).toMatch(/^-NOPERM/);
  expect(server.line('FT.DICTADD d a')).toBe(1);
  for (const line of ['SELECT 1', 'AUTH other x']) server.line(line);
  for (const line of ['FT.DICTADD d b', 'FT.DICTDEL d a', 'FT.DICTDUMP d', 'FT._LIST DICTIONARIES'])
    expect(server.line(line), line).toMatch(/^-NOPERM/);
});
