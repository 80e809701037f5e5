/**
 * Caching clients on several workers read while others write. Once writes stop, no cached value may be stale
 * (rule "durable before visible").
 */
import { afterAll, describe, expect, test } from 'vitest';
import type { Reply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { CachingClient } from './caching-client.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const KEYS = Array.from({ length: 16 }, (_, i) => `k${i}`);
const READERS = 24;
const WRITERS = 4;
/** Number of commands that each writer keeps in flight. */
const WRITES_AT_ONCE = 16;
/** The readers continue until they have received this many invalidations in total. */
const INVALIDATIONS = 5000;

/** Reads only uncached keys, as an application would, so a stale entry stays forever. */
class Reader extends CachingClient {
  private readonly asked = new Set<string>();

  get(key: string): void {
    if (this.cache.has(key) || this.asked.has(key)) return;
    this.asked.add(key);
    this.send(['GET', key], (value) => {
      this.asked.delete(key);
      this.cache.set(key, value);
    });
  }
}

describe('client-side caching', () => {
  test('no stale value stays in a cache', async () => {
    const server = await servers.start({
      command: serverUnderTest(),
      options: { appendonly: 'yes', appendfsync: 'everysec' },
      skeinOptions: { workers: 3, shards: 4 },
    });
    const readers = Array.from({ length: READERS }, () => new Reader(server.port));
    const writers = await Promise.all(Array.from({ length: WRITERS }, () => server.connect()));
    let seed = 1;
    const random = (below: number): number => {
      seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
      return (seed >>> 8) % below;
    };
    let reading = true;
    let version = 0;
    const write = (writer: RespClient): Promise<Reply> => {
      const [a, b] = [KEYS[random(KEYS.length)], KEYS[random(KEYS.length)]];
      const value = String(++version);
      if (version % 5 === 0) return writer.call('DEL', a);
      if (version % 7 === 0) return writer.call('MSET', a, value, b, value);
      return writer.call('SET', a, value);
    };
    const writing = writers.map(async (writer) => {
      while (reading) await Promise.all(Array.from({ length: WRITES_AT_ONCE }, () => write(writer)));
    });
    const readOn = (): boolean => {
      for (const reader of readers) for (let n = random(4); n >= 0; n--) reader.get(KEYS[random(KEYS.length)]);
      return readers.reduce((sum, reader) => sum + reader.invalidations, 0) > INVALIDATIONS;
    };
    await waitUntil('enough invalidations', readOn, 3 * TIMEOUT_MS, 0);
    reading = false;
    await Promise.all(writing);
    await waitUntil('all answers', () => readers.every((reader) => reader.owed === 0));
    const truth = (await writers[0].call('MGET', ...KEYS)) as (string | null)[];
    const stale = (): string[] =>
      readers.flatMap((reader, r) =>
        KEYS.flatMap((key, i) => {
          const copy = reader.cache.get(key);
          return copy === undefined || copy === truth[i] ? [] : [`reader ${r}: ${key} is ${truth[i]}, not ${copy}`];
        }),
      );
    await waitUntil('the last invalidations', () => stale().length === 0).catch(() => {});
    expect(stale()).toEqual([]);
    for (const reader of readers) reader.close();
  });
});
