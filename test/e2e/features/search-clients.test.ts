/** Client libraries use search through their own typed methods. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { referenceProgram, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const python = referenceProgram('redis-py-7', 'python');
const servers = new ServerGroup();
let server: ServerProcess;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 2 } });
});
afterAll(() => servers.removeAll());

test.each([2, 3] as const)('node-redis 6 creates, queries, inspects and drops an index in RESP%i', async (resp) => {
  const client = createClient({ RESP: resp as 3, socket: { port: server.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  await client.connect();
  const { ft } = client;
  await client.json.set('j:1', '$', { name: 'Ada Lovelace', tags: ['math'], age: 36, v: [1, 0] });
  await client.json.set('j:2', '$', { name: 'Alan Turing', tags: ['math', 'code'], age: 41, v: [0, 1] });
  const created = await ft.create(
    'i',
    {
      '$.name': { type: 'TEXT', AS: 'name', SORTABLE: true },
      '$.tags[*]': { type: 'TAG', AS: 'tags' },
      '$.v': { type: 'VECTOR', AS: 'v', ALGORITHM: 'HNSW', TYPE: 'FLOAT32', DIM: 2, DISTANCE_METRIC: 'L2' },
    },
    { ON: 'JSON', PREFIX: 'j:' },
  );
  expect(created).toBe('OK');
  expect(await ft.alter('i', { '$.age': { type: 'NUMERIC', AS: 'age' } })).toBe('OK');
  expect(await ft.search('i', '@age:[40 50]')).toMatchObject({
    total: 1,
    documents: [{ id: 'j:2', value: { name: 'Alan Turing', age: 41 } }],
  });
  const PARAMS = { b: Buffer.from(Float32Array.of(0, 2).buffer) };
  expect(await ft.search('i', '*=>[KNN 1 @v $b AS d]', { PARAMS, RETURN: ['d', 'name'] })).toMatchObject({
    documents: [{ id: 'j:2', value: { d: '1', name: 'Alan Turing' } }],
  });
  expect(await ft.searchNoContent('i', '@tags:{math}', { SORTBY: { BY: 'name', DIRECTION: 'DESC' } })).toMatchObject({
    total: 2,
    documents: ['j:2', 'j:1'],
  });
  const info = await ft.info('i');
  expect(info).toMatchObject({ index_name: 'i', num_docs: 2, index_definition: { key_type: 'JSON' } });
  expect(info.attributes[1]).toMatchObject({ attribute: 'tags', type: 'TAG' });
  expect([...(await ft.tagVals('i', 'tags'))].sort()).toEqual(['code', 'math']);
  expect([...(await ft._list())]).toEqual(['i']);
  expect(await ft.configGet('MINPREFIX')).toEqual({ MINPREFIX: '2' });
  expect([await ft.aliasAdd('a', 'i'), await ft.aliasUpdate('b', 'i'), await ft.aliasDel('a')]).toEqual([
    'OK',
    'OK',
    'OK',
  ]);
  expect([await ft.dictAdd('d', ['adam', 'x']), await ft.dictDel('d', 'x')]).toEqual([2, 1]);
  expect([...(await ft.dictDump('d'))]).toEqual(['adam']);
  expect(await ft.spellCheck('i', 'adan', { TERMS: { mode: 'INCLUDE', dictionary: 'd' } })).toEqual([
    {
      term: 'adan',
      suggestions: [
        { score: 0.5, suggestion: 'ada' },
        { score: 0.5, suggestion: 'alan' },
        { score: 0, suggestion: 'adam' },
      ],
    },
  ]);
  expect(await ft.dictDel('d', 'adam')).toBe(1);
  expect(await ft.synUpdate('i', 'g', ['ada', 'countess'])).toBe('OK');
  expect(await ft.synDump('i')).toEqual({ ada: ['g'], countess: ['g'] });
  expect(await ft.dropIndex('b', { DD: true })).toBe('OK');
  expect(await client.dbSize()).toBe(0);
  await client.close();
});

test.skipIf(python === null).each(['2', '3'])('redis-py creates and queries an index in RESP%s', async (resp) => {
  const script = fileURLToPath(new URL('./redis-py-search.py', import.meta.url));
  const { stdout, stderr } = await promisify(execFile)(python!, [script, String(server.port), resp]);
  expect(stderr).toBe('');
  const hit = (total: number, key: string, value: string | null): unknown => [total, [[key, value]]];
  expect(JSON.parse(stdout)).toEqual([
    ...['OK', 'OK', hit(1, 'py:2', 'Alan Turing'), hit(2, 'py:2', null), hit(1, 'py:1', null), hit(1, 'py:2', '4')],
    ...[
      2,
      ['code', 'math'],
      { MINPREFIX: '2' },
      ['OK', 'OK', 'OK'],
      [{ age: '36', n: '1' }],
      [{ age: '41', n: '1' }],
      'OK',
      0,
    ],
  ]);
});
