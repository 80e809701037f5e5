/** Tests LangGraph graphs with the checkpoint savers and the store of @langchain/langgraph-checkpoint-redis. */
import { Annotation, type BaseCheckpointSaver, Command, interrupt, START, StateGraph } from '@langchain/langgraph';
import { RedisSaver } from '@langchain/langgraph-checkpoint-redis';
import { ShallowRedisSaver } from '@langchain/langgraph-checkpoint-redis/shallow';
import { RedisStore } from '@langchain/langgraph-checkpoint-redis/store';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { frameworkServer } from './framework-server.ts';
import { DIMENSIONS, distanceOf, WordEmbeddings } from './word-embeddings.ts';

const { server, client } = await frameworkServer();

const State = Annotation.Root({ log: Annotation<string[]>({ reducer: (a, b) => [...a, ...b], default: () => [] }) });
const thread = (id: string) => ({ configurable: { thread_id: id } });

/** Builds a graph that writes a draft, interrupts for a human review, and then sends the draft. */
const graphWith = (checkpointer: BaseCheckpointSaver) =>
  new StateGraph(State)
    .addNode('draft', () => ({ log: ['draft'] }))
    .addNode('review', () => ({ log: [`review: ${interrupt('Send it?')}`] }))
    .addNode('send', () => ({ log: ['sent'] }))
    .addEdge(START, 'draft')
    .addEdge('draft', 'review')
    .addEdge('review', 'send')
    .compile({ checkpointer });

async function opened<Saver extends { end(): Promise<void> }>(opening: Promise<Saver>): Promise<Saver> {
  const saver = await opening;
  onTestFinished(() => saver.end());
  return saver;
}

async function runToEnd(saver: BaseCheckpointSaver, id: string): Promise<string[]> {
  await graphWith(saver).invoke({ log: [id] }, thread(id));
  return (await graphWith(saver).invoke(new Command({ resume: 'yes' }), thread(id))).log;
}

describe('RedisSaver', () => {
  test('another connection resumes an interrupted graph', async () => {
    const id = 'user-1@example.org';
    await graphWith(await opened(RedisSaver.fromUrl(server.url))).invoke({ log: ['Grüße "1.0"'] }, thread(id));
    const graph = graphWith(await opened(RedisSaver.fromUrl(server.url)));
    const { next, tasks } = await graph.getState(thread(id));
    expect([next, tasks[0].interrupts[0].value]).toEqual([['review'], 'Send it?']);
    const { log } = await graph.invoke(new Command({ resume: 'yes' }), thread(id));
    expect(log).toEqual(['Grüße "1.0"', 'draft', 'review: yes', 'sent']);
  });

  test('the history begins with the newest checkpoint, also among those of one millisecond', async () => {
    const saver = await opened(RedisSaver.fromUrl(server.url));
    const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now());
    onTestFinished(() => now.mockRestore());
    await runToEnd(saver, 'a-1');
    await runToEnd(saver, 'a-2');
    const steps = async (options = {}) =>
      (await Array.fromAsync(graphWith(saver).getStateHistory(thread('a-1'), options))).map(
        (one) => one.metadata?.step,
      );
    expect(await steps()).toEqual([3, 2, 1, 0, -1]);
    expect(await steps({ limit: 2 })).toEqual([3, 2]);
    expect(await steps({ filter: { source: 'input' } })).toEqual([-1]);
    expect(await steps({ filter: { source: 'loop', step: 1 } })).toEqual([1]);
  });

  test('a graph can resume from an earlier checkpoint', async () => {
    const saver = await opened(RedisSaver.fromUrl(server.url));
    await runToEnd(saver, 'a');
    const graph = graphWith(saver);
    const [beforeSending] = await Array.fromAsync(graph.getStateHistory(thread('a'), { filter: { step: 2 } }));
    const fork = await graph.updateState(beforeSending.config, { log: ['edited'] });
    expect((await graph.invoke(null, fork)).log).toEqual(['a', 'draft', 'review: yes', 'edited', 'sent']);
  });

  test('deleted and expired threads are not listed', async () => {
    const saver = await opened(RedisSaver.fromUrl(server.url, { defaultTTL: 60 }));
    const threads = async () =>
      new Set(
        (await Array.fromAsync(saver.list(null, { limit: 99 }))).map((one) => one.config.configurable?.thread_id),
      );
    for (const id of ['a', 'b']) await runToEnd(saver, id);
    expect(await threads()).toEqual(new Set(['a', 'b']));
    await saver.deleteThread('a');
    expect(await threads()).toEqual(new Set(['b']));
    await server.clock.advance(3_601_000);
    expect(await threads()).toEqual(new Set());
  });
});

test('ShallowRedisSaver keeps one checkpoint of each thread', async () => {
  const saver = await opened(ShallowRedisSaver.fromUrl(server.url));
  for (const id of ['a', 'b']) expect(await runToEnd(saver, id)).toEqual([id, 'draft', 'review: yes', 'sent']);
  const listed = await Array.fromAsync(saver.list(null, { filter: { source: 'loop' } as never }));
  expect(listed.map(({ config, metadata }) => [config.configurable?.thread_id, metadata?.step])).toEqual([
    ['b', 3],
    ['a', 3],
  ]);
});

describe('RedisStore', () => {
  const MEMORIES = { food: 'Ada likes pizza', pet: 'Ada has two cats', work: 'Ada writes programs for engines' };
  const ADA = ['memories', 'user-ada'];
  const keysOf = (items: { key: string }[]): string[] => items.map(({ key }) => key);

  async function filledStore(distanceType: 'cosine' | 'l2' = 'cosine'): Promise<RedisStore> {
    const index = { dims: DIMENSIONS, embed: new WordEmbeddings(), distanceType };
    const store = await RedisStore.fromConnString(server.url, { index });
    onTestFinished(() => store.close());
    for (const [key, text] of Object.entries(MEMORIES)) {
      await store.put(ADA, key, { text, length: text.length });
      // The store orders items by timestamp, so give each item a different millisecond.
      const storedMs = Date.now();
      await waitUntil('the next millisecond', () => Date.now() > storedMs);
    }
    await store.put(['notes', 'user-bob'], 'pet', { text: 'Bob has two cats' });
    return store;
  }

  test('get returns the latest value that was put, and null after delete', async () => {
    const store = await filledStore();
    const key = 'a key: {with} "signs", ü@-.|*';
    for (const version of [1, 2]) await store.put(ADA, key, { version });
    expect(await store.get(ADA, key)).toMatchObject({ namespace: ADA, key, value: { version: 2 } });
    await store.delete(ADA, key);
    expect(await store.get(ADA, key)).toBeNull();
    expect((await store.get(['notes', 'user-bob'], 'pet'))?.value).toEqual({ text: 'Bob has two cats' });
    expect(await store.getStatistics()).toMatchObject({ totalDocuments: 4, vectorDocuments: 4, namespaceCount: 2 });
  });

  test('lists namespaces, and their items with the newest first', async () => {
    const store = await filledStore();
    expect(await store.listNamespaces()).toEqual([ADA, ['notes', 'user-bob']]);
    expect(keysOf(await store.search(ADA))).toEqual(['work', 'pet', 'food']);
    expect(keysOf(await store.search(ADA, { offset: 1, limit: 1 }))).toEqual(['pet']);
    expect(keysOf(await store.search(['memories'], { filter: { length: { $lt: 20 } } }))).toEqual(['pet', 'food']);
  });

  test.each([
    ['cosine', (query: string) => 1 - distanceOf('COSINE', query, MEMORIES.pet) / 2],
    ['l2', (query: string) => Math.exp(-distanceOf('L2', query, MEMORIES.pet))],
  ] as const)('searches a namespace by meaning, with %s', async (distanceType, scoreOf) => {
    const store = await filledStore(distanceType);
    const found = await store.search(ADA, { query: 'has Ada cats', limit: 2 });
    expect(keysOf(found)).toEqual(['pet', 'food']);
    expect(found[0]).toMatchObject({ namespace: ADA, score: expect.closeTo(scoreOf('has Ada cats'), 5) });
    expect((await store.search([], { query: 'Bob', limit: 1 }))[0].namespace).toEqual(['notes', 'user-bob']);
  });

  test('graph nodes can read in one thread what they stored in another', async () => {
    const graph = new StateGraph(State)
      .addNode('remember', async ({ log }, { store }) => {
        const known = await store!.search(ADA, { query: log[0], limit: 1 });
        await store!.put(ADA, 'last', { text: log[0] });
        return { log: [known[0].value.text] };
      })
      .addEdge(START, 'remember')
      .compile({ store: (await filledStore()) as never });
    expect((await graph.invoke({ log: ['pizza or sushi'] })).log[1]).toBe(MEMORIES.food);
    expect((await graph.invoke({ log: ['sushi'] })).log[1]).toBe('pizza or sushi');
    expect(await client.keys('store:*')).toHaveLength(5);
  });
});
