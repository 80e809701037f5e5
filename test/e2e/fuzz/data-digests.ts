/**
 * Reads and compares all data of a server. DEBUG DIGEST alone is not enough: it leaves out expiry times, consumer
 * groups and the counters of streams, and it cannot skip keys that are not journalled or that expire meanwhile.
 */
import { inspect } from 'node:util';
import { MAX_EXPIRY_MS } from '../../../src/storage/keyspace/entry.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** A key, a field of a hash, the function libraries or the search indexes (database -1). */
export interface DataItem {
  readonly db: number;
  readonly key: string;
  readonly digest: string;
  /** Unix ms; Infinity if it does not expire. */
  readonly expiresAt: number;
}
export type DataItems = Map<string, DataItem>;

export interface Difference {
  /** The name of the item in DataItems. */
  readonly name: string;
  readonly key: string;
  readonly text: string;
}

/**
 * These fields of XINFO STREAM describe the memory layout, client activity, or ids that expire by each server's own
 * clock.
 */
const LOCAL_STREAM_FIELDS = /^(radix-tree-.*|seen-time|active-time|entries|[pi]ids-.*)$/;
const ABSENT = -2;

const show = (value: unknown): string =>
  inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: null, maxStringLength: null });
const expiryOf = (reply: Reply): number => (Number(reply) < 0 ? Infinity : Math.min(Number(reply), MAX_EXPIRY_MS));

function withoutLocalFields(reply: Reply): unknown {
  if (Array.isArray(reply)) return reply.map(withoutLocalFields);
  if (!(reply instanceof Map)) return reply;
  const kept = [...reply].filter(([name]) => !LOCAL_STREAM_FIELDS.test(String(name)));
  return Object.fromEntries(kept.map(([name, value]) => [name, withoutLocalFields(value)]));
}

/** `client` must speak RESP3. */
export async function readData(client: RespClient, databases: number): Promise<DataItems> {
  await client.must('DEBUG', 'CHECK');
  const items = await readKeysAndLibraries(client, databases, readValue);
  items.set('indexes', { db: -1, key: 'FT._LIST', digest: await readIndexes(client), expiresAt: Infinity });
  return items;
}

/** Works like `readData` for any server: it reads only what Redis, Valkey and Skein show in the same way. */
export function readPortableData(client: RespClient, databases: number): Promise<DataItems> {
  return readKeysAndLibraries(client, databases, readPortableValue);
}

type ValueReader = typeof readValue;

async function readKeysAndLibraries(client: RespClient, databases: number, read: ValueReader): Promise<DataItems> {
  const items: DataItems = new Map();
  for (let db = 0; db < databases; db++) {
    const [, keys] = await Promise.all([client.must('SELECT', db), client.must('KEYS', '*')]);
    await Promise.all((keys as string[]).map((key) => readKey(client, db, key, items, read)));
  }
  const libraries = ((await client.must('FUNCTION', 'LIST', 'WITHCODE')) as Reply[]).map(show).sort();
  items.set('libraries', { db: -1, key: 'FUNCTION', digest: libraries.join(), expiresAt: Infinity });
  return items;
}

const isIncomplete = (reply: Reply): boolean =>
  reply instanceof ReplyError && reply.message.startsWith('OOM the index is incomplete');

/**
 * Returns the definitions of all search indexes. FT.INFO waits until an index has read all keys, so the fuzzer's values
 * get there.
 */
async function readIndexes(client: RespClient): Promise<string> {
  await client.must('SELECT', 0);
  const definitions: unknown[] = [];
  for (const name of (await client.must('FT._LIST')) as Iterable<string>) {
    // An index that has had no room is built again soon after it has got some.
    await waitUntil('a complete index', async () => !isIncomplete(await client.call('FT.INFO', name)));
    const info = (await client.must('FT.INFO', name)) as Map<string, Reply>;
    definitions.push(['index_name', 'index_definition', 'attributes', 'stopwords_list'].map((part) => info.get(part)));
    definitions.push(await client.must('FT.SYNDUMP', name));
  }
  return show([definitions, await client.must('FT._LIST', 'DICTIONARIES')]);
}

/** The expiry time is read last, so what has expired between two of the reads is left out. */
async function readKey(
  client: RespClient,
  db: number,
  key: string,
  items: DataItems,
  read: ValueReader,
): Promise<void> {
  const type = String(await client.must('TYPE', key));
  const value = await read(client, type, key);
  const expiry = await client.must('PEXPIRETIME', key);
  if (expiry === ABSENT) return;
  const name = `${show(key)} in database ${db}`;
  const expiresAt = expiryOf(expiry);
  if (type !== 'hash') {
    items.set(name, { db, key, digest: show([type, expiresAt, value]), expiresAt });
    return;
  }
  for (const [field, text, fieldExpiry] of value as Reply[][]) {
    const item = { db, key, digest: show([text, expiresAt, expiryOf(fieldExpiry)]) };
    items.set(`field ${show(field)} of ${name}`, { ...item, expiresAt: Math.min(expiresAt, expiryOf(fieldExpiry)) });
  }
}

async function readValue(client: RespClient, type: string, key: string): Promise<unknown> {
  if (type === 'hash') return readFields(client, key);
  // As in Redis, the compact encoding stores the score -0 as 0. As text, both are 0.
  if (type === 'zset') return String(await client.must('ZRANGE', key, 0, -1, 'WITHSCORES'));
  const digest = client.must('DEBUG', 'DIGEST-VALUE', key);
  if (type !== 'stream') return digest;
  // An error means that the key has expired meanwhile.
  return Promise.all([digest, client.call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 0).then(withoutLocalFields)]);
}

async function readPortableValue(client: RespClient, type: string, key: string): Promise<unknown> {
  if (type === 'stream') return readPortableStream(client, key);
  if (type === 'array')
    return client
      .pipeline([
        ['ARSCAN', key, 0, 2n ** 64n - 2n],
        ['ARNEXT', key],
      ])
      .then(String);
  if (type === 'set') return [...((await client.must('SMEMBERS', key)) as string[])].sort();
  // Redis 8.8.0 does not replicate a VADD that replaces a vector, so only the elements are compared.
  if (type === 'vectorset') return client.must('VRANGE', key, '-', '+', -1);
  return readValue(client, type, key);
}

/** Redis and Valkey do not replicate all idle consumers, delivery counts and read counters. */
async function readPortableStream(client: RespClient, key: string): Promise<unknown> {
  type Fields = Map<string, Reply>;
  const info = await client.call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 0);
  if (info instanceof ReplyError) return null;
  const groups = ((info as Fields).get('groups') as Fields[]).map((group) => [
    group.get('name'),
    group.get('last-delivered-id'),
    (group.get('pending') as Reply[][]).map(([id, consumer]) => [id, consumer]),
  ]);
  return [groups, ...['last-generated-id', 'entries-added', 'entries'].map((name) => (info as Fields).get(name))];
}

/** Returns the name, value and expiry time of each field. */
async function readFields(client: RespClient, key: string): Promise<Reply[][]> {
  const fields = [...((await client.must('HGETALL', key)) as Map<string, string>)];
  if (fields.length === 0) return [];
  const names = fields.map(([name]) => name);
  const expiries = (await client.must('HPEXPIRETIME', key, 'FIELDS', names.length, ...names)) as Reply[];
  return fields.map((field, i) => [...field, expiries[i]]).filter(([, , expiry]) => expiry !== ABSENT);
}

/**
 * Compares two data sets. Call it after both were read, because an item that has expired by now may be missing on
 * either side.
 */
export function differencesOf(expected: DataItems, found: DataItems): Difference[] {
  const nowMs = Date.now();
  const differences: Difference[] = [];
  for (const name of new Set([...expected.keys(), ...found.keys()])) {
    const [want, have] = [expected.get(name), found.get(name)];
    const item = (want ?? have)!;
    if (want?.digest === have?.digest || (!(want && have) && item.expiresAt <= nowMs)) continue;
    const [wanted, had] = [want, have].map((one) => one?.digest.slice(0, 1500) ?? 'nothing');
    differences.push({ name, key: item.key, text: `${name.slice(0, 200)}\n  expected ${wanted}\n  found    ${had}` });
  }
  return differences;
}
