/**
 * Tests the records that Redis's modules write to the replication stream and the AOF, where they differ from the
 * commands that clients send.
 */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { RdbOutput } from '../../../src/storage/files/rdb/rdb-output.ts';
import { joined } from '../../support/module-payloads.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { skein, urlOf } from '../moving/moved-data.ts';
import { infoBecomes, infoField } from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const replicas = new ScriptedReplicas();
const { servers } = replicas;
const commandsOf = (...lines: string[]): string[][] => lines.map((line) => line.split(' '));

const JSON_RECORDS = commandsOf(
  'JSON.SET emptied $ {"a":1}',
  'JSON.DEL emptied $.a',
  'JSON.SET big $ 9223372036854775807',
  'JSON.NUMINCRBY big $ 1',
  'JSON.SET floats $ [0.123456789,2,3] FPHA FP32',
  'JSON.ARRPOP floats FORMAT EXPAND $',
);
const documents = (client: RespClient) => client.must('JSON.MGET', 'emptied', 'big', 'floats', '.');
const documentsWith = (emptied: string | null) => [emptied, '-9223372036854775808', '[0.12345679,2.0]'];

test.each([
  ['7.4.2', '{}'],
  ['8.8.0', null],
])(
  'JSON commands replicated from Redis %s give its results, also on a chained replica and after a reload',
  async (version, emptied) => {
    replicas.master.version = version;
    const { replica, link, client } = await replicas.start({ appendonly: 'yes', 'repl-diskless-sync-delay': 0 });
    const options = { workers: 1, replicaof: ['127.0.0.1', replica.port] };
    const last = await (await servers.start({ command: SKEIN, options })).connect();
    await infoBecomes(last, 'master_link_status', 'up');
    await link.apply(...JSON_RECORDS);
    await infoBecomes(last, 'slave_repl_offset', link.offset);
    expect([await documents(client), await documents(last)]).toEqual([documentsWith(emptied), documentsWith(emptied)]);
    await client.must('DEBUG', 'LOADAOF');
    expect(await documents(client)).toEqual(documentsWith(emptied));
  },
);

test.each([
  ['Redis Stack', '7.4.2', ''],
  ['Redis 8', '8.8.0', '_'],
])('a replica follows the indexes of %s, and ignores records about those that it lacks', async (_, version, prefix) => {
  replicas.master.version = version;
  const { link, client } = await replicas.start();
  const records = commandsOf(
    'FT._CREATEIFNX shoes PREFIX 1 shoe: SCHEMA t TEXT',
    'FT._CREATEIFNX shoes SCHEMA other TAG',
    'FT._ALTERIFNX shoes SCHEMA ADD size NUMERIC',
    'FT._ALTERIFNX shoes SKIPINITIALSCAN SCHEMA ADD size NUMERIC',
    'FT._ALIASADDIFNX boots shoes',
    'FT._ALIASADDIFNX boots shoes',
    ...['FT._ALIASADDIFNX gone shoes', 'FT._ALIASDELIFX gone', 'FT._ALIASDELIFX gone'],
    ...['FT._CREATEIFNX hats SCHEMA t TEXT', 'FT.ALIASUPDATE passed hats', 'FT.ALIASUPDATE passed shoes'],
    ...['FT._DROPINDEXIFX hats', 'FT._CREATEIFNX hats SCHEMA t TEXT', 'FT._DROPIFX hats KEEPDOCS'],
    ...['FT._ALTERIFNX none SCHEMA ADD t TEXT', 'FT._ALIASADDIFNX a none', 'FT.ALIASUPDATE a none'],
    ...['FT._DROPINDEXIFX none DD', 'FT._ALIASADDIFNX left shoes', 'FT.ALIASUPDATE left none'],
  );
  await link.apply(
    ['HSET', 'shoe:1', 't', 'red', 'size', 9],
    ...records.map(([name, ...rest]) => [prefix + name, ...rest]),
  );
  expect(await infoField(client, 'master_apply_error')).toBeUndefined();
  const expected = [
    commandsOf(
      'FT.CREATE shoes PREFIX 1 shoe: SCHEMA t TEXT size NUMERIC',
      'FT.ALIASADD boots shoes',
      'FT.ALIASADD passed shoes',
    ),
  ];
  expect(await client.must('FT._LIST', 'WITHCODE')).toEqual(expected);
  expect(await client.must('FT.SEARCH', 'boots', 'red @size:[9 9]', 'NOCONTENT')).toEqual([1, 'shoe:1']);
  expect(String(await client.callRaw([`${prefix}FT._DROPINDEXIFX`, 'shoes']))).toMatch(/unknown command.*each other/);
});

test('an index with an option that Skein lacks is kept, and its queries say why they fail', async () => {
  replicas.master.version = '8.8.0';
  const { replica, link, client } = await replicas.start({ appendonly: 'yes' });
  await link.apply(
    ...commandsOf('_FT._CREATEIFNX areas SCHEMA a GEOSHAPE', '_FT._ALTERIFNX areas SCHEMA ADD t TEXT'),
    ...commandsOf('_FT._ALIASADDIFNX lands areas', '_FT._ALIASADDIFNX gone areas', '_FT._ALIASDELIFX gone'),
    ...commandsOf('_FT._CREATEIFNX names SCHEMA t TEXT', '_FT._ALIASADDIFNX people names'),
    ...commandsOf('MULTI', '_FT._ALTERIFNX people SCHEMA ADD u TEXT PHONETIC dm:en', 'SET last 1', 'EXEC'),
    ...commandsOf('_FT._CREATEIFNX old LANGUAGE chinese SCHEMA t TEXT', '_FT._DROPINDEXIFX old'),
  );
  await waitUntil('the warning', () => /The index "areas" cannot be used: .*GEOSHAPE/.test(replica.log()));
  for (const reload of ['LOADAOF', 'RELOAD']) {
    await client.must('DEBUG', reload);
    expect(await client.must('FT._LIST', 'WITHCODE')).toEqual([
      commandsOf('FT.CREATE areas SCHEMA a GEOSHAPE t TEXT', 'FT.ALIASADD lands areas'),
      commandsOf('FT.CREATE names SCHEMA t TEXT u TEXT PHONETIC dm:en', 'FT.ALIASADD people names'),
    ]);
    await expect(client.must('FT.SEARCH', 'people', '*')).rejects.toThrow(/cannot use the definition.*PHONETIC/);
  }
  await client.must('REPLICAOF', 'NO', 'ONE');
  const target = await servers.start({ command: SKEIN, options: { workers: 1 } });
  const { code, text } = await skein('migrate', '--from', urlOf(replica), '--to', urlOf(target), '--check');
  expect([code, text]).toEqual([1, expect.stringMatching(/Obstacles.*search\s+index\s+"areas"/s)]);
  expect(await client.pipeline(commandsOf('GET last', 'FT.DROPINDEX lands', 'FT._LIST'))).toEqual([
    '1',
    'OK',
    ['names'],
  ]);
});

test('FT.SUGADD and _FT.SUGADD replicate and survive a reload, but _FT.SYNADD stops the replica', async () => {
  replicas.master.version = '8.0.0';
  const { link, client } = await replicas.start({ appendonly: 'yes' });
  await link.apply(
    ...commandsOf('FT.SUGADD s ant 1', '_FT.SUGADD s ape 2', 'MULTI', '_FT.SUGADD s asp 3', '_FT.SUGDEL s ant', 'EXEC'),
  );
  await client.must('DEBUG', 'LOADAOF');
  expect(await client.must('FT.SUGGET', 's', 'a')).toEqual(['asp', 'ape']);
  link.send(commandsOf('_FT.SYNADD shoes boot shoe'));
  await waitUntil('the error', async () => /SYNADD/.test((await infoField(client, 'master_apply_error')) ?? ''));
});

test('synonyms and dictionaries replicate and survive a reload, and synonyms of a skipped index are ignored', async () => {
  replicas.master.version = '8.0.0';
  const { link, client } = await replicas.start({ appendonly: 'yes' });
  await link.apply(
    ...commandsOf('FT._CREATEIFNX i SCHEMA t TEXT', 'FT.SYNUPDATE i g boot', '_FT.SYNUPDATE i g SKIPINITIALSCAN Shoe'),
    ...commandsOf(
      'FT.SYNUPDATE skipped g a',
      'FT.DICTADD d a b',
      '_FT.DICTADD d c',
      '_FT.DICTDEL d a',
      'HSET k t shoe',
    ),
  );
  await client.must('DEBUG', 'LOADAOF');
  expect(await client.pipeline(commandsOf('FT.DICTDUMP d', 'FT.SEARCH i boot NOCONTENT'))).toEqual([
    ['b', 'c'],
    [1, 'k'],
  ]);
});

test('records that a promoted replica got from Redis have the same effect after a partial resync', async () => {
  replicas.master.version = '8.8.0';
  const [ahead, behind] = [await replicas.start(), await replicas.start()];
  await ahead.link.apply(...JSON_RECORDS);
  await ahead.client.must('REPLICAOF', 'NO', 'ONE');
  await ahead.client.must('FT.CREATE', 'i', 'SCHEMA', 'new', 'TAG');
  await ahead.client.must('SET', 'last', 1);
  await behind.client.must('CONFIG', 'SET', 'replica-read-only', 'no');
  await behind.client.must('FT.CREATE', 'i', 'SCHEMA', 'old', 'TEXT');
  await behind.client.must('REPLICAOF', '127.0.0.1', ahead.replica.port);
  await waitUntil('the last write', async () => (await behind.client.call('GET', 'last')) === '1');
  expect(await infoField(ahead.client, 'sync_full')).toBe('0');
  expect(await documents(behind.client)).toEqual(documentsWith(null));
  expect(await behind.client.must('FT._LIST', 'WITHCODE')).toEqual([commandsOf('FT.CREATE i SCHEMA new TAG')]);
});

const SETTINGS = { 'cf-initial-size': 1_000_000, 'bf-initial-size': 5000, 'ts-retention-policy': 7000 };
const creations = (name: string) =>
  commandsOf(`CF.ADD cf:${name} a`, `BF.ADD bf:${name} a`, `BF.INSERT in:${name} ITEMS a`, `TS.ADD ts:${name} 1 1`);
const [CONFIGURED, STANDARD] = [
  [2 ** 19, 5000, 5000, 7000],
  [512, 100, 100, 0],
];

/** Returns the parameters of the values that `creations` has made. */
async function parametersOf(client: RespClient, name: string): Promise<unknown[]> {
  const infos = await client.pipeline(
    commandsOf(`CF.INFO cf:${name}`, `BF.INFO bf:${name}`, `BF.INFO in:${name}`, `TS.INFO ts:${name}`),
  );
  return ['Number of buckets', 'Capacity', 'Capacity', 'retentionTime'].map((field, i) => {
    const info = infos[i] as unknown[];
    return info[info.indexOf(field) + 1];
  });
}

test("a plain append-only file of Redis uses the settings, and Skein's own files do not", async () => {
  const directory = mkdtempSync(join((await replicas.start()).replica.directory, 'redis-'));
  writeFileSync(join(directory, 'appendonly.aof'), Buffer.concat(creations('redis').map(frame)));
  const options = { appendonly: 'yes', 'enable-debug-command': 'yes', ...SETTINGS };
  const client = await (await servers.start({ command: SKEIN, directory, options })).connect();
  await client.must('CONFIG', 'SET', 'cf-initial-size', 1024, 'bf-initial-size', 100, 'ts-retention-policy', 0);
  await client.pipeline([...creations('own'), ['CONFIG', 'SET', ...Object.entries(SETTINGS).flat()]]);
  await client.must('DEBUG', 'LOADAOF');
  expect([await parametersOf(client, 'redis'), await parametersOf(client, 'own')]).toEqual([CONFIGURED, STANDARD]);
});

test("a Redis master's records use the settings, and those of its promoted replica do not", async () => {
  replicas.master.version = '8.8.0';
  const [ahead, behind] = [await replicas.start(), await replicas.start(SETTINGS)];
  await ahead.link.apply(...creations('redis'));
  await ahead.client.pipeline([['REPLICAOF', 'NO', 'ONE'], ...creations('own'), ['SET', 'last', 1]]);
  await behind.client.must('REPLICAOF', '127.0.0.1', ahead.replica.port);
  await waitUntil('the last write', async () => (await behind.client.call('GET', 'last')) === '1');
  expect(await parametersOf(behind.client, 'redis')).toEqual(CONFIGURED);
  expect(await parametersOf(behind.client, 'own')).toEqual(STANDARD);
});

/** Returns an RDB file of Redis 8.8 whose key `saved` has the document {"v":[0.1]}, in CBOR with a typed array. */
function fileWithCbor(): Buffer {
  const pieces: Buffer[] = [];
  const output = new RdbOutput({ write: (bytes) => void pieces.push(Buffer.from(bytes)) }, false, true);
  const entry = joined('07 05', Buffer.from('saved'), '8145e25238df912c04 05 0a a1 6176 d855 44 cdcccc3d 00');
  output.aux('redis-ver', '8.8.0');
  output.selectDb(0, 1, 0);
  output.out.raw(entry, 0, entry.length);
  output.end();
  return Buffer.concat(pieces);
}

test.each(['disabled', 'swapdb'])('documents in CBOR come with a snapshot: repl-diskless-load %s', async (mode) => {
  const { client } = await replicas.start({ 'repl-diskless-load': mode }, fileWithCbor());
  expect(await client.must('JSON.GET', 'saved')).toBe('{"v":[0.1]}');
});

test('the append-only files of Redis 8 are taken over', async () => {
  const directory = mkdtempSync(join((await replicas.start()).replica.directory, 'redis-'));
  const records = [...JSON_RECORDS, ...commandsOf('_FT._CREATEIFNX shoes SCHEMA t TEXT')];
  const files = {
    'appendonly.aof.manifest':
      'file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n',
    'appendonly.aof.1.base.rdb': fileWithCbor(),
    'appendonly.aof.1.incr.aof': Buffer.concat(records.map(frame)),
  };
  mkdirSync(join(directory, 'appendonlydir'));
  for (const [name, content] of Object.entries(files)) writeFileSync(join(directory, 'appendonlydir', name), content);
  const client = await (await servers.start({ command: SKEIN, directory, options: { appendonly: 'yes' } })).connect();
  expect([await documents(client), await client.must('FT._LIST')]).toEqual([documentsWith(null), ['shoes']]);
  expect(await client.must('JSON.GET', 'saved')).toBe('{"v":[0.1]}');
});
