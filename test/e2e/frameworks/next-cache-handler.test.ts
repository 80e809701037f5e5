/**
 * Tests @neshca/cache-handler with its Redis Stack handler, called the way Next.js calls it. Next.js is not installed:
 * the tested modules do not import it, so package.json overrides that peer dependency with a small package.
 */
import { registerHooks } from 'node:module';
import { CacheHandler } from '@neshca/cache-handler';
import { expect, test } from 'vitest';
import { frameworkServer } from './framework-server.ts';

// Redirect the import of `redis` to `redis-4`: the handler needs node-redis 4, but `redis` is version 5 in this
// project.
const hooks = registerHooks({ resolve: (name, context, next) => next(name === 'redis' ? 'redis-4' : name, context) });
const { default: createHandler } = await import('@neshca/cache-handler/redis-stack');
hooks.deregister();

const { server, client } = await frameworkServer();
const newHandler = () => createHandler({ client: client as never, keyPrefix: 'app:', timeoutMs: 120_000 });
CacheHandler.onCreation(() => ({ handlers: [newHandler()] }));
const cache = new CacheHandler({ serverDistDir: import.meta.dirname });

// The wrapper loosens the argument types, because the type of the options comes from Next.js.
const set = (key: string, value: object, options: object) => cache.set(key, value, options);
const fetched = (body: string) => ({ kind: 'FETCH', data: { body, headers: {}, status: 200 }, revalidate: 3600 });
const page = (html: string, tags: string) => ({ kind: 'PAGE', html, headers: { 'x-next-cache-tags': tags } });
const cachedKeys = async (): Promise<string[]> => (await client.keys('app:/*')).sort();

test('pages, fetches and routes come back unchanged', async () => {
  const values = {
    '/page': page(`<p class="a">Grüße\n\u2028😀</p>${'<br>'.repeat(50_000)}`, 'posts'),
    '/fetch': fetched('{"id":9007199254740993}'),
    '/route': { kind: 'ROUTE', body: Buffer.from([0, 255, 128]), headers: { etag: '"1"' }, status: 200 },
  };
  for (const [key, value] of Object.entries(values)) {
    await set(key, value, { revalidate: 3600 });
    expect((await cache.get(key))?.value).toEqual(value);
  }
  expect(await cache.get('/other')).toBeNull();
});

test('revalidating a tag deletes its entries, also more than one page of them, and no others', async () => {
  for (let i = 0; i < 250; i++) await set(`/post/${i}`, fetched(`${i}`), { tags: ['blog:posts', `post-${i}`] });
  await set('/users', fetched('users'), { tags: ['users'] });
  await set('/untagged', fetched('untagged'), {});
  await cache.revalidateTag('post-7');
  expect(await cache.get('/post/7')).toBeNull();
  expect(await cachedKeys()).toHaveLength(251);
  await cache.revalidateTag(['blog:posts']);
  expect(await cachedKeys()).toEqual(['app:/untagged', 'app:/users']);
});

test('revalidating a path deletes its page', async () => {
  for (const path of ['/blog', '/shop']) await set(path, page(path, `_N_T_/layout,_N_T_${path}`), {});
  await cache.revalidateTag('_N_T_/blog');
  expect(await cachedKeys()).toEqual(['app:/shop']);
});

test('a second handler creates its own index, and can revalidate existing entries immediately', async () => {
  await set('/a', fetched('a'), { tags: ['news'] });
  await cache.revalidateTag('sports');
  await newHandler().revalidateTag('news');
  expect(await cachedKeys()).toEqual([]);
  expect(await client.ft._list()).toHaveLength(2);
});

test('a cache entry is removed when it expires', async () => {
  await set('/a', fetched('a'), { revalidate: 3600 });
  await server.clock.advance(3_600_000);
  // The entry is stale now, but the handler keeps it for 1.5 times its `revalidate` period.
  expect(await cachedKeys()).toEqual(['app:/a']);
  await server.clock.advance(1_801_000);
  expect(await cache.get('/a')).toBeNull();
});
