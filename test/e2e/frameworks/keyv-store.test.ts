import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'cache-manager';
import Keyv from 'keyv';
import Keyv6 from 'keyv-6';
import * as vitest from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { KeyvSkein } from '../../../src/embedded/exports/keyv.ts';

const { afterAll, beforeEach, describe, expect, test } = vitest;

const dir = mkdtempSync(join(tmpdir(), 'skein-keyv-'));
const inMemory = await createServer({ port: false });
const durable = await createServer({ port: false, dir, appendonly: true, appendfsync: 'always' });

afterAll(async () => {
  await Promise.all([inMemory.close(), durable.close()]);
  rmSync(dir, { recursive: true, force: true });
});

describe("Keyv's own suite", () => {
  // The cast is needed because the suite is typed against another version of Vitest.
  for (const suite of [keyvTestSuite, keyvIteratorTests])
    suite(vitest as never, Keyv, () => new KeyvSkein(inMemory.db));
});

describe.each([
  ['Keyv 5', Keyv, inMemory],
  ['Keyv 6', Keyv6 as unknown as typeof Keyv, inMemory],
  ['Keyv 5 with appendfsync always', Keyv, durable],
])('%s', (name, Class, server) => {
  const open = (namespace?: string) => new Class({ store: new KeyvSkein(server.db), namespace, throwOnErrors: true });
  const entriesOf = async (keyv: Keyv): Promise<unknown[]> => {
    const entries = [];
    for await (const entry of keyv.iterator!(undefined)) entries.push(entry);
    return entries;
  };

  beforeEach(() => server.db.async.call('FLUSHALL').then(() => {}));

  test('the server expires entries', async () => {
    const keyv = open('n');
    await keyv.set('a', 1, 3_600_000.5);
    await keyv.setMany([
      { key: 'b', value: 2, ttl: 3_600_000 },
      { key: 'c', value: 3 },
    ]);
    expect(await keyv.hasMany(['a', 'b', 'c', 'd'])).toEqual([true, true, true, false]);
    await server.clock.advance(3_601_000);
    expect(await keyv.getMany(['a', 'b', 'c'])).toEqual([undefined, undefined, 3]);
    await server.clock.reset();
  });

  test('clear and iterator affect only their own namespace, even if its name has special characters', async () => {
    const caches = [undefined, 'a', 'a:', 'a::b', 'a%3A', 'a*', '[a]', '\\'].map(open);
    await server.db.async.set('foreign', 'v');
    for (const [i, keyv] of caches.entries()) await keyv.set('k', i);
    for (const [i, keyv] of caches.entries()) {
      expect((await entriesOf(keyv)).map((entry) => (entry as unknown[])[1])).toEqual([i]);
      await keyv.clear();
      expect(await server.db.async.dbsize()).toBe(caches.length - i);
    }
  });

  test('setMany, getMany, iterator and clear handle more keys than fit into one command', async () => {
    const keyv = open('n');
    const keys = Array.from({ length: 2100 }, (_, i) => `k${i}`);
    await keyv.setMany(keys.map((key) => ({ key, value: key })));
    expect(await keyv.getMany(keys)).toEqual(keys);
    expect(await keyv.deleteMany(['k0', 'none'])).toEqual(name === 'Keyv 6' ? [true, false] : false);
    expect(await entriesOf(keyv)).toHaveLength(2099);
    await keyv.clear();
    expect(await server.db.async.dbsize()).toBe(0);
  });

  test('a read does not overtake a write', async () => {
    const store = new KeyvSkein(server.db);
    expect(await Promise.all([store.set('k', 'v'), store.get('k')])).toEqual([true, 'v']);
  });
});

test('cache-manager computes a value once', async () => {
  const cache = createCache({ stores: [new Keyv({ store: new KeyvSkein(inMemory.db), useKeyPrefix: false })] });
  let calls = 0;
  const load = () => cache.wrap('user:1', () => ({ call: ++calls }), 3_600_000);
  expect([await load(), await load()]).toEqual([{ call: 1 }, { call: 1 }]);
  expect(inMemory.db.pttl('keyv::user:1')).toBeGreaterThan(0);
  await cache.clear();
  expect(await load()).toEqual({ call: 2 });
});
