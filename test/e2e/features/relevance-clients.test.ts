/** Client libraries use hybrid search, highlighting, suggestions and FT.CONFIG through their own typed methods. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceProgram, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { blobOf } from '../../unit/features/search/search-server.ts';

const python = referenceProgram('redis-py-7', 'python');
const servers = new ServerGroup();
let server: ServerProcess;
let plain: RespClient;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2, 'search-timeout': 9000 } });
  plain = await server.connect();
});
beforeEach(async () => {
  await plain.must('FLUSHALL');
  await plain.must(...'FT.CREATE i SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2'.split(' '));
  await plain.must('HSET', 'a', 't', 'red shoes', 'v', blobOf([0, 2]));
  await plain.must('HSET', 'b', 't', 'blue boots', 'v', blobOf([2, 0]));
});
afterAll(() => servers.removeAll());

test.each([2, 3] as const)('node-redis 6 runs hybrid search, highlighting and suggestions in RESP%i', async (resp) => {
  const client = createClient({ RESP: resp as 3, socket: { port: server.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  await client.connect();
  const { ft } = client;
  const merged = await ft.hybrid('i', {
    SEARCH: { query: 'red', SCORER: 'DISMAX', YIELD_SCORE_AS: 'words' },
    VSIM: { field: '@v', vector: '$q', method: { type: 'KNN', K: 1 }, YIELD_SCORE_AS: 'near' },
    COMBINE: { method: { type: 'LINEAR', ALPHA: 1, BETA: 2 }, YIELD_SCORE_AS: 'both' },
    PARAMS: { q: blobOf([2, 0]) },
  });
  expect(merged).toEqual({
    totalResults: 2,
    executionTime: expect.any(Number),
    warnings: [],
    results: [
      { __key: 'b', near: '1', both: '2' },
      { __key: 'a', words: '1', both: '1' },
    ],
  });
  const marks = { HIGHLIGHT: { FIELDS: 't', TAGS: { open: '[', close: ']' } }, SUMMARIZE: { SEPARATOR: '|' } };
  expect((await ft.search('i', 'shoe', { RETURN: 't', ...marks })).documents[0].value).toEqual({ t: 'red [shoes]|' });
  expect([await ft.sugAdd('s', 'abcd', 4, { PAYLOAD: 'x' }), await ft.sugAdd('s', 'aefg', 2, { INCR: true })]).toEqual([
    1, 2,
  ]);
  expect(await ft.sugGet('s', 'xb', { FUZZY: true, MAX: 3 })).toEqual(['abcd']);
  expect(await ft.sugGetWithScoresWithPayloads('s', 'a')).toEqual([
    { suggestion: 'abcd', score: 2, payload: 'x' },
    { suggestion: 'aefg', score: 1, payload: null },
  ]);
  expect([await ft.sugDel('s', 'abcd'), await ft.sugLen('s')]).toEqual([1, 1]);
  expect(await ft.configSet('TIMEOUT', `900${resp}`)).toBe('OK');
  expect(await ft.configGet('TIMEOUT')).toEqual({ TIMEOUT: `900${resp}` });
  await client.close();
});

test.skipIf(python === null).each(['2', '3'])('redis-py runs the relevance commands in RESP%s', async (resp) => {
  const script = fileURLToPath(new URL('./redis-py-relevance.py', import.meta.url));
  const { stdout, stderr } = await promisify(execFile)(python!, ['-W', 'ignore', script, String(server.port), resp]);
  expect([stdout, stderr]).toEqual(['ok\n', '']);
});

test('search-timeout aborts a slow query, unless the query has its own TIMEOUT', async () => {
  await plain.pipeline(Array.from({ length: 2000 }, (_, i) => ['HSET', i, 't', `red ${'word '.repeat(200)}fox`]));
  await plain.must('CONFIG', 'SET', 'search-timeout', 1);
  const words = ['FT.SEARCH', 'i', 'red fox', 'SCORER', 'TFIDF', 'LIMIT', 0, 1, 'NOCONTENT'];
  expect(await plain.call(...words)).toEqual(new ReplyError('Timeout limit was reached'));
  expect(await plain.call(...words, 'TIMEOUT', 0)).toEqual([2000, '0']);
  await plain.must('CONFIG', 'SET', 'search-timeout', 9000);
});

test('@search allows the commands on the keys of the user, and FT.CONFIG SET needs @admin', async () => {
  await plain.must('ACL', 'SETUSER', 'ann', 'on', 'nopass', '~own:*', '+@search', '-@admin');
  const ann = await server.connect();
  await ann.must('AUTH', 'ann', 'x');
  expect(await ann.call('FT.SUGADD', 'own:s', 'a', 1)).toBe(1);
  for (const line of ['FT.SUGGET other a', 'FT.CONFIG SET TIMEOUT 1', 'FT.HYBRID i SEARCH red VSIM @v 12345678'])
    expect(((await ann.call(...line.split(' '))) as ReplyError).message, line).toMatch(/^NOPERM/);
  ann.close();
});
