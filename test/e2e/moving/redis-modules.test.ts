/**
 * Checks that `skein migrate` copies the data of Redis's modules: search indexes, reconstructed from FT.INFO, and
 * vector sets.
 */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { decodeReply, replyEnd } from '../../support/reply-reader.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoBecomes } from '../replication/scripted-master.ts';
import { REDIS_8, relayTo, skein, urlOf } from './moved-data.ts';

const words = (line: string): string[] => line.split(' ');

/** Returns a reply to FT.INFO in the form of Redis's documentation. */
function infoOf(name: string, definition: unknown[], fields: string[], ...more: unknown[]): unknown[] {
  const described = ['index_options', [], 'index_definition', definition, 'attributes', fields.map(words)];
  return ['index_name', name, ...described, 'num_docs', 1, ...more];
}

const SHOES = infoOf(
  'shoes',
  ['key_type', 'HASH', 'prefixes', ['shoe:'], 'default_score', '1', 'indexes_all', 'false'],
  [
    'identifier t attribute title type TEXT WEIGHT 2 SORTABLE NOSTEM',
    'identifier tags attribute tags type TAG SEPARATOR ; CASESENSITIVE',
    'identifier v attribute v type VECTOR algorithm HNSW data_type FLOAT32 dim 2 distance_metric L2 ' +
      'M 16 ef_construction 200',
  ],
  ...['stopwords_list', ['blue']],
);
const SHOES_CODE =
  'FT.CREATE shoes ON HASH PREFIX 1 shoe: SCORE 1 STOPWORDS 1 blue SCHEMA t AS title TEXT WEIGHT 2 SORTABLE NOSTEM ' +
  'tags AS tags TAG SEPARATOR ; CASESENSITIVE ' +
  'v AS v VECTOR HNSW 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 16 EF_CONSTRUCTION 200';
const AREAS = infoOf('areas', ['key_type', 'HASH', 'prefixes', ['']], ['identifier a attribute a type GEOSHAPE']);

/**
 * Returns the port of a proxy that makes this Redis appear to have the search module, with `infos` as the FT.INFO
 * replies. The proxy replaces search commands with a script that returns the canned reply, which keeps all replies in
 * order.
 */
async function withIndexes({ port }: ServerProcess, infos: Record<string, unknown[]>): Promise<number> {
  const answering = (reply: unknown) => ['EVAL_RO', 'return cjson.decode(ARGV[1])', 0, JSON.stringify(reply)];
  function replaced([name, index]: string[]) {
    if (name === 'FT._LIST') return answering(Object.keys(infos).filter((one) => infos[one][1] === one));
    if (name === 'FT.SYNDUMP') return answering(['ruby', ['2', '1'], 'red', ['1']]);
    return name === 'FT.INFO' ? answering(infos[index] ?? { err: 'Unknown index name' }) : null;
  }
  const relay = net.createServer((client) => {
    const server = net.connect(port, '127.0.0.1');
    let input = Buffer.alloc(0);
    server.on('error', () => {}).pipe(client);
    client.on('error', () => {}).on('close', () => server.destroy());
    client.on('data', (bytes: Buffer) => {
      input = Buffer.concat([input, bytes]);
      for (let end = replyEnd(input, 0); end > 0; end = replyEnd(input, 0)) {
        const command = replaced(decodeReply(input.subarray(0, end)) as string[]);
        server.write(command === null ? input.subarray(0, end) : frame(command));
        input = input.subarray(end);
      }
    });
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  return (relay.address() as net.AddressInfo).port;
}

describeWith([REDIS_8.command.program], 'from Redis 8', () => {
  const servers = new ServerGroup();
  let [redis, own]: ServerProcess[] = [];
  let [atRedis, atOwn]: RespClient[] = [];

  async function handOver(port: number, ...args: string[]) {
    const ends = [
      '--from',
      `redis://127.0.0.1:${port}`,
      '--source-address',
      `127.0.0.1:${redis.port}`,
      '--to',
      urlOf(own),
    ];
    const { code, text } = await skein('migrate', ...ends, '--hand-over', ...args);
    return { code, text: text.replace(/\n +/g, ' ') };
  }

  beforeAll(async () => {
    redis = await servers.start({ command: REDIS_8.command, options: { 'repl-diskless-sync-delay': 0 } });
    own = await servers.start({ command: SKEIN, options: { workers: 1, 'repl-diskless-sync-delay': 0 } });
    [atRedis, atOwn] = [await redis.connect(), await own.connect()];
  });
  beforeEach(async () => {
    for (const client of [atRedis, atOwn])
      await client.pipeline([['CLIENT', 'UNPAUSE'], ['REPLICAOF', 'NO', 'ONE'], ['FLUSHALL']]);
    await atRedis.must(...words('HSET shoe:1 t red tags A;b'));
  });
  afterAll(() => servers.removeAll());

  test.each(['replica', 'scan'])('an index, its alias and its synonyms move by the method %s', async (method) => {
    const port = await withIndexes(redis, { shoes: SHOES, boots: SHOES });
    const { code, text } = await handOver(port, '--method', method, '--aliases', 'boots');
    expect([code, text]).toEqual([0, expect.stringContaining('Compared 1 search index')]);
    expect(await atOwn.must('FT._LIST', 'WITHCODE')).toEqual([
      [
        SHOES_CODE,
        'FT.ALIASADD boots shoes',
        'FT.SYNUPDATE shoes 1 SKIPINITIALSCAN red ruby',
        'FT.SYNUPDATE shoes 2 SKIPINITIALSCAN ruby',
      ].map(words),
    ]);
    expect(await atOwn.must('FT.SEARCH', 'boots', '@title:red @tags:{A}', 'NOCONTENT')).toEqual([1, 'shoe:1']);
    expect(await atOwn.must('CONFIG', 'GET', 'replica-read-only')).toEqual(['replica-read-only', 'yes']);
  });

  test('the replicas of the target get the indexes', async () => {
    const replica = await servers.start({
      command: SKEIN,
      options: { workers: 1, replicaof: ['127.0.0.1', own.port] },
    });
    onTestFinished(async () => void (await replica.kill()));
    const atReplica = await replica.connect();
    await infoBecomes(atReplica, 'master_link_status', 'up');
    const { code, text } = await handOver(await withIndexes(redis, { shoes: SHOES }), '--aliases', '');
    expect([code, text]).toEqual([0, expect.stringContaining('scan, because the replicas of the target')]);
    await waitUntil('the index', async () => String(await atReplica.must('FT._LIST')) === 'shoes');
  });

  test('the handover is refused if the replicas of the target would lack a vector set', async () => {
    const options = { workers: 1, replicaof: ['127.0.0.1', own.port] };
    const replica = await servers.start({ command: SKEIN, options });
    onTestFinished(async () => void (await replica.kill()));
    const add = (last: number) => atRedis.must('VADD', 'v', 'VALUES', 2, 1, last, 'a');
    await add(1);
    const port = await relayTo(redis, 'PAUSE\r\n$5\r\n10000', async () => {
      await infoBecomes(await replica.connect(), 'master_link_status', 'up');
      await add(-3);
    });
    expect(await handOver(port)).toEqual({ code: 1, text: expect.stringContaining('Use --method scan') });
  });

  test('an unsupported index, or a missing --aliases option, blocks the handover', async () => {
    const port = await withIndexes(redis, { shoes: SHOES, areas: AREAS });
    expect(await handOver(port)).toEqual({
      code: 1,
      text: expect.stringMatching(/Obstacles.*--aliases.*search index "areas" \(.*GEOSHAPE.*--accept-missing indexes/),
    });
    expect((await handOver(port, '--aliases', 'boots')).text).toContain('alias "boots" (the source does not have it)');
    expect(await handOver(port, '--aliases', '', '--accept-missing', 'indexes')).toEqual({
      code: 0,
      text: expect.stringContaining('Not moved search index "areas"'),
    });
    expect(await atOwn.must('FT._LIST')).toEqual(['shoes']);
  });

  test.each(['replica', 'scan'])('vector sets move by the method %s, also if they change meanwhile', async (method) => {
    const add = (key: string, name: string, last: number) =>
      atRedis.must('VADD', key, 'VALUES', 3, 0.1, 0.7, last, name);
    for (const key of ['still', 'changing']) await add(key, 'a', 1);
    const port = await relayTo(redis, 'PAUSE\r\n$5\r\n10000', async () => {
      if ((await atRedis.must('VCARD', 'changing')) !== 1) return;
      await add('changing', 'b', 2);
      // Redis 8.8.0 does not replicate this update of an existing element.
      await add('changing', 'a', -3);
    });
    expect(await handOver(port, '--method', method)).toEqual({ code: 0, text: expect.stringContaining('Handed over') });
    expect(await atOwn.pipeline(['still', 'changing'].map((key) => ['VCARD', key]))).toEqual([1, 2]);
    expect(Number(((await atOwn.must('VEMB', 'changing', 'a')) as string[])[2])).toBeCloseTo(-3);
  });
});
