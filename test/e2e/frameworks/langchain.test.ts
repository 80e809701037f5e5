/** Tests both vector stores of @langchain/redis, and its chat message history. */
import { Document } from '@langchain/core/documents';
import {
  Custom,
  type FilterExpression,
  FluentRedisVectorStore,
  Geo,
  Num,
  RedisChatMessageHistory,
  RedisVectorStore,
  type RedisVectorStoreConfig,
  Tag,
  Text,
  Timestamp,
} from '@langchain/redis';
import { describe, expect, test, vi } from 'vitest';
import { frameworkServer } from './framework-server.ts';
import { distanceOf, vectorOf, WordEmbeddings } from './word-embeddings.ts';

const { server, client } = await frameworkServer();
// The cast is needed because the package uses its own copy of node-redis, whose class types are incompatible with ours.
const redisClient = client as never;
const embeddings = new WordEmbeddings();

const NOTES: Document[] = [
  ['Cats sleep all day', 'ada', 2019, ['pets', 'sleep'], 'A quiet life', '13.40,52.52'],
  ['Dogs and cats play in the garden', 'bob-the-vet', 2021, ['pets', 'e-sports'], 'Playing outside', '13.06,52.39'],
  ['The garden needs water all summer', 'ada', 2023, ['plants'], 'Dry summers', '2.35,48.86'],
  ['Grüße: "quoted" text - with 日本語', 'chen li', 2024, ['misc'], 'A life of travel', '139.69,35.69'],
].map(
  ([text, author, year, topics, title, place]) =>
    new Document({ pageContent: text as string, metadata: { author, year, topics, title, place } }),
);
const numbersOf = (found: Document[]): number[] =>
  found.map(({ pageContent }) => NOTES.findIndex((note) => note.pageContent === pageContent)).sort();

describe('RedisVectorStore', () => {
  const storeOf = (config: object = {}, documents = NOTES): Promise<RedisVectorStore> =>
    RedisVectorStore.fromDocuments(documents, embeddings, {
      ...({ redisClient, indexName: 'notes', ...config } as RedisVectorStoreConfig),
    });

  test('a retriever returns the nearest documents with their metadata', async () => {
    const store = await storeOf();
    expect(await store.asRetriever(2).invoke('do cats sleep')).toEqual([NOTES[0], NOTES[1]]);
    expect(await store.similaritySearch(NOTES[3].pageContent, 1)).toEqual([NOTES[3]]);
  });

  test.each([
    ['HNSW', 'COSINE', { M: 16, EF_CONSTRUCTION: 100, EF_RUNTIME: 20 }],
    ['FLAT', 'L2', { INITIAL_CAP: 100, BLOCK_SIZE: 100 }],
    ['FLAT', 'IP', {}],
  ] as const)('%s with %s gives the distances of a plain scan', async (ALGORITHM, DISTANCE_METRIC, hints) => {
    const texts = Array.from({ length: 400 }, (_, i) => `w${i % 7} x${i % 11} y${i % 13} z${i % 17} n${i}`);
    const documents = texts.map((pageContent) => new Document({ pageContent }));
    const store = await storeOf({ indexOptions: { ALGORITHM, DISTANCE_METRIC, ...hints } }, documents);
    const query = 'w3 x5 y7 z2';
    const nearest = texts.map((text) => distanceOf(DISTANCE_METRIC, query, text)).sort((a, b) => a - b);
    const found = await store.similaritySearchWithScore(query, 25);
    expect(found.map(([, distance]) => distance)).toEqual(nearest.slice(0, 25).map((one) => expect.closeTo(one, 5)));
    for (const [{ pageContent }, distance] of found)
      expect(distance).toBeCloseTo(distanceOf(DISTANCE_METRIC, query, pageContent), 5);
  });

  test('addDocuments overwrites no document, although it numbers keys by the document count of FT.INFO', async () => {
    const store = await storeOf();
    for (let i = 0; i < 30; i++) await store.addDocuments([new Document({ pageContent: `more ${i}` })]);
    expect(await client.dbSize()).toBe(34);
    expect(await store.similaritySearch('more', 100)).toHaveLength(34);
  });

  test('filters on the text of the metadata', async () => {
    const store = await storeOf();
    expect(numbersOf(await store.similaritySearch('cats', 9, ['"plants"', '"misc"']))).toEqual([2, 3]);
    expect(numbersOf(await store.similaritySearch('cats', 9, '*ada*'))).toEqual([0, 2]);
  });

  test.each([
    [{ author: 'bob-the-vet' }, [1]],
    [{ year: { min: 2021, max: 2023 } }, [1, 2]],
    [{ author: 'ada', year: { min: 2020 } }, [2]],
    [{ topics: ['e-sports', 'misc'] }, [1, 3]],
    [{ title: 'life' }, [0, 3]],
  ])('with a schema it filters by %j', async (filter, expected) => {
    const [author, year, topics, title] = ['TAG', 'NUMERIC', 'TAG', 'TEXT'].map((type) => ({ type, SORTABLE: true }));
    const store = await storeOf({ customSchema: { author, year, topics, title } });
    const found = await store.similaritySearchVectorWithScoreAndMetadata(vectorOf('cats'), 9, filter);
    expect(numbersOf(found.map(([document]) => document))).toEqual(expected);
  });

  test('deletes documents by id, and all with the index', async () => {
    const store = await storeOf();
    await client.set('other', 'stays');
    await store.delete({ ids: ['0', '2'] });
    expect(numbersOf(await store.similaritySearch('cats', 9))).toEqual([1, 3]);
    await store.delete({ deleteAll: true });
    expect(await store.checkIndexExists()).toBe(false);
    expect(await client.keys('*')).toEqual(['other']);
  });

  test('a new index finds the documents of a dropped one, until they expire', async () => {
    const store = await storeOf({ ttl: 3600 });
    expect(await store.dropIndex()).toBe(true);
    await store.createIndex(vectorOf('').length);
    expect(await store.similaritySearch('cats', 9)).toHaveLength(4);
    await server.clock.advance(3_601_000);
    expect(await store.similaritySearch('cats', 9)).toEqual([]);
  });
});

describe('FluentRedisVectorStore', () => {
  const FILTERS: [FilterExpression, number[]][] = [
    [Tag('author').eq('chen li'), [3]],
    [Tag('topics').eq(['e-sports', 'plants']), [1, 2]],
    [Tag('topics').ne('pets'), [2, 3]],
    [Num('year').gt(2021), [2, 3]],
    [Num('year').between(2019, 2021), [0, 1]],
    [Num('year').ne(2023), [0, 1, 3]],
    [Timestamp('year').lte(2019), [0]],
    [Text('title').eq('quiet life'), [0]],
    [Text('title').ne('quiet life'), [1, 2, 3]],
    [Text('title').match('play'), [1]],
    [Text('title').wildcard('summ*'), [2]],
    [Text('title').fuzzy('trevol'), [3]],
    [Geo('place').within(13.4, 52.5, 50, 'km'), [0, 1]],
    [Geo('place').outside(13.4, 52.5, 1000, 'mi'), [3]],
    [Tag('author').eq('ada').and(Num('year').lt(2020)).or(Tag('topics').eq('misc')), [0, 3]],
    [Custom('(@content:garden -@author:{ada})'), [1]],
  ];

  test('each kind of filter finds its documents', async () => {
    // Silence the package's warning that the custom schema differs from the schema it would infer.
    vi.spyOn(console, 'warn').mockImplementation(() => {});
    const store = await FluentRedisVectorStore.fromDocuments(NOTES, embeddings, {
      redisClient,
      indexName: 'notes',
      customSchema: [
        { name: 'author', type: 'tag', options: { caseSensitive: true } },
        { name: 'year', type: 'numeric', options: { sortable: true } },
        { name: 'topics', type: 'tag', options: { separator: '|' } },
        { name: 'title', type: 'text', options: { weight: 2 } },
        { name: 'place', type: 'geo' },
      ],
    });
    expect(await store.checkIndexState()).toBe('default');
    for (const [filter, expected] of FILTERS)
      expect(numbersOf(await store.similaritySearch('cats', 9, filter)), String(filter)).toEqual(expected);
    const [nearest] = await store.similaritySearch('cats sleep', 1, Num('year').gt(2019));
    expect(nearest.metadata).toEqual({ ...NOTES[1].metadata, place: [13.06, 52.39] });
  });
});

test('the history of a chat keeps its order', async () => {
  const history = new RedisChatMessageHistory({ sessionId: 'chat', client: redisClient, sessionTTL: 600 });
  await history.addUserMessage('Hello');
  await history.addAIMessage('Hello, Ada');
  expect((await history.getMessages()).map(({ type, content }) => [type, content])).toEqual([
    ['human', 'Hello'],
    ['ai', 'Hello, Ada'],
  ]);
});
