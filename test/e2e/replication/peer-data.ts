/**
 * Defines the peers of the compatibility matrix, generates random commands that both a peer and Skein support, and
 * reads a server's data in a comparable form.
 */
import * as fc from 'fast-check';
import type { PeerDialectName } from '../../../src/storage/keyspace/rdb/dialects.ts';
import type { Reply } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { isInstalled, referenceServer, type ServerCommand, STOCK } from '../../support/server-command.ts';
import { fromRows, type Words, word } from '../differential/arbitrary-parts.ts';
import { newerCommands } from '../differential/newer-arbitraries.ts';
import { NEWER_STREAMS } from '../differential/newer-stream-arbitraries.ts';
import { STREAMS } from '../differential/stream-arbitraries.ts';
import type { DataItems } from '../fuzz/data-digests.ts';
import { DATABASES, pipelines } from './replicated-arbitraries.ts';

export interface Peer {
  readonly name: string;
  /** Null if the server is not installed. */
  readonly command: ServerCommand | null;
  readonly dialect: PeerDialectName;
  /** Commands that create one value for each feature of the peer, so that every round covers every feature. */
  readonly samples: readonly string[];
  /** Random commands that are sent in addition to the basic Redis 7.0 commands. */
  readonly newer: fc.Arbitrary<Words>;
}

const FAR = 33_000_000_000_000;
const PLAIN = [
  ...['DEL {m}s {m}h', `SET {m}text 1 PXAT ${FAR}`, 'XADD {m}s 1-1 f 1', 'XADD {m}s 2-1 f 2'],
  ...['XGROUP CREATE {m}s g 0', 'XREADGROUP GROUP g alice STREAMS {m}s >'],
];
/** The copy is in another shard, so Skein replicates it as RESTORE. */
const FIELDS = [`HSETEX {m}h PXAT ${FAR} FIELDS 2 f 1 g 2`, 'HPERSIST {m}h FIELDS 1 g', 'COPY {m}h {b}h REPLACE'];
const RICH = ['XADD {m}s IDMP producer one * f 3', 'XNACK {m}s g FAIL IDS 1 1-1', 'COPY {m}s {b}s REPLACE'];

/**
 * The key of a stream in which trims with ACKED leave gaps. Only Skein records those deletions in
 * `max-deleted-entry-id` (docs/guide/differences.md).
 */
const GAPS = 'gaps';
const gapId = fc.integer({ min: 1, max: 40 }).map((ms) => `${ms}-0`);
const ACKED_TRIMS = fromRows([
  ['XACK', word(GAPS), word('g'), gapId, gapId, gapId],
  ['XACK', word(GAPS), word('g'), gapId, gapId],
  ['XTRIM', word(GAPS), word('MAXLEN'), fc.integer({ min: 10, max: 40 }).map(String), word('ACKED')],
  ['XTRIM', word(GAPS), word('MINID'), gapId, word('ACKED')],
]);

export const PEERS: readonly Peer[] = [
  {
    name: 'Redis 7.0',
    command: isInstalled(STOCK.program) ? STOCK : null,
    dialect: 'redis-7',
    samples: PLAIN,
    newer: fromRows(STREAMS),
  },
  {
    name: 'Redis 8.8',
    command: referenceServer('redis-8.8'),
    dialect: 'redis-8',
    samples: [...PLAIN, ...FIELDS, ...RICH],
    newer: fc.oneof(newerCommands('redis-8.8'), fromRows(NEWER_STREAMS), ACKED_TRIMS),
  },
  {
    name: 'Valkey 9.1',
    command: referenceServer('valkey-9.1'),
    dialect: 'valkey-9',
    samples: [...PLAIN, ...FIELDS],
    newer: fc.oneof({ weight: 2, arbitrary: newerCommands('valkey-9.1') }, { weight: 1, arbitrary: fromRows(STREAMS) }),
  },
];

/**
 * Returns true for a command after which a replica may differ for a reason that docs/guide/compatibility-matrix.md
 * names.
 */
function isKnownToDiffer(words: Words): boolean {
  if (/^x(add|trim)$/i.test(words[0]) && words.some((text) => /^acked$/i.test(text))) return words[1] !== GAPS;
  if (words.includes('ENTRIESREAD') && /^create$/i.test(words[1])) return true;
  return words.includes('STOREDIST') || (/^bitfield$/i.test(words[0]) && words.includes('FAIL'));
}

const OLDER = pipelines(60);
/**
 * Recreates the streams in each round, with consumer groups that have read some entries, because the random commands
 * use only a few entry ids.
 */
const NEW_STREAM = [
  ...['SELECT 0', 'DEL s:1', 'XADD {t}future 99999999999999-* f v'],
  ...Array.from({ length: 12 }, (_, i) => `XADD s:1 ${i + 1}-0 f v`),
  ...['XGROUP CREATE s:1 g 0', 'XREADGROUP GROUP g alice COUNT 9 STREAMS s:1 >', 'XACK s:1 g 2-0 4-0 5-0 7-0 8-0'],
  ...[`DEL ${GAPS}`, ...Array.from({ length: 40 }, (_, i) => `XADD ${GAPS} ${i + 1}-0 f v`)],
  ...[`XGROUP CREATE ${GAPS} g 0`, `XREADGROUP GROUP g alice COUNT 35 STREAMS ${GAPS} >`],
].map((line) => line.split(' '));

/** Returns the commands of a round. It begins and ends in database 0. */
export async function commandsOf({ samples, newer }: Peer, seed: number): Promise<Words[]> {
  const [older] = await fc.sample(fc.noBias(OLDER), { seed, numRuns: 1 });
  const random = [...older, ...NEW_STREAM, ...(await fc.sample(fc.noBias(newer), { seed, numRuns: 150 }))];
  return [...random.filter((words) => !isKnownToDiffer(words)), ...samples.map((line) => line.split(' '))];
}

/**
 * Reads all keys as comparable items. Each key yields one item for its value (several for a hash or a stream) and one
 * for its expiry time.
 */
export async function readPeerData(client: RespClient, peer: Peer, databases = DATABASES): Promise<DataItems> {
  const items: DataItems = new Map();
  for (const db of databases) {
    const [, keys] = await Promise.all([client.must('SELECT', db), client.must('KEYS', '*')]);
    await Promise.all((keys as string[]).map((key) => readKey(client, peer, Number(db), key, items)));
  }
  await client.must('SELECT', 0);
  return items;
}

const expiryOf = (reply: Reply): number =>
  Number(reply) < 0 ? Infinity : Math.min(Number(reply), Number.MAX_SAFE_INTEGER);
const show = (value: unknown): string =>
  JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? String(part) : part));
const ABSENT = -2;

/** Adds the items of one key. The expiry time is read last, so a key that expires between the reads is skipped. */
async function readKey(client: RespClient, peer: Peer, db: number, key: string, items: DataItems): Promise<void> {
  const type = String(await client.must('TYPE', key));
  const parts = await readParts(client, peer, type, key);
  const expiry = await client.must('PEXPIRETIME', key);
  if (expiry === ABSENT) return;
  const expiresAt = expiryOf(expiry);
  const name = `${show(key)} in database ${db}`;
  for (const part of parts)
    items.set(`${part.name} of ${name}`, { ...part, db, key, expiresAt: Math.min(expiresAt, part.expiresAt) });
  const lastMs = Math.min(expiresAt, Math.max(...parts.map((part) => part.expiresAt)));
  items.set(`${EXPIRY} of ${name}`, { db, key, digest: String(expiresAt), expiresAt: lastMs });
}

/** Name prefix of the item that contains a key's expiry time. */
export const EXPIRY = 'expiry time';

interface Part {
  readonly name: string;
  readonly digest: string;
  readonly expiresAt: number;
}

async function readFields(client: RespClient, { dialect }: Peer, key: string): Promise<Part[]> {
  const fields = Object.entries(fieldsOf(await client.must('HGETALL', key)));
  const names = fields.map(([name]) => name);
  const expiries =
    dialect === 'redis-7' || names.length === 0
      ? names.map(() => -1)
      : ((await client.must('HPEXPIRETIME', key, 'FIELDS', names.length, ...names)) as Reply[]);
  return fields
    .map(([name, value], i) => ({ name, value, expiry: expiries[i] }))
    .filter(({ expiry }) => expiry !== ABSENT)
    .map(({ name, value, expiry }) => ({
      name: `field ${show(name)}`,
      digest: show([value, expiry]),
      expiresAt: expiryOf(expiry),
    }));
}

async function readParts(client: RespClient, peer: Peer, type: string, key: string): Promise<Part[]> {
  if (type === 'hash') return readFields(client, peer, key);
  const parts =
    type === 'stream'
      ? streamParts(await client.call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 0), peer)
      : [[type, await contentOf(client, type, key)]];
  return parts
    .filter(([name]) => key !== GAPS || name !== 'max-deleted-entry-id')
    .map(([name, value]) => ({ name: String(name), digest: show(value), expiresAt: Infinity }));
}

async function contentOf(client: RespClient, type: string, key: string): Promise<unknown> {
  if (type === 'list') return client.must('LRANGE', key, 0, -1);
  if (type === 'set') return ((await client.must('SMEMBERS', key)) as string[]).sort();
  if (type !== 'zset') return client.must('GET', key);
  // Normalize the scores, because the servers format the same score with different digits.
  const ranked = (await client.must('ZRANGE', key, 0, -1, 'WITHSCORES')) as string[];
  return ranked.map((text, i) => (i % 2 === 0 ? text : String(Number(text.replace('inf', 'Infinity')))));
}

/** Turns a list of names and values into a record. */
function fieldsOf(reply: Reply): Record<string, Reply> {
  const list = Array.isArray(reply) ? reply : [];
  return Object.fromEntries(list.flatMap((name, i) => (i % 2 === 0 ? [[name, list[i + 1]]] : [])));
}

const STREAM_FIELDS = ['length', 'last-generated-id', 'entries-added', 'max-deleted-entry-id', 'entries'];
const PRODUCER_FIELDS = ['idmp-duration', 'idmp-maxsize', 'pids-tracked', 'iids-tracked'];

function streamParts(info: Reply, { dialect }: Peer): [string, unknown][] {
  const stream = fieldsOf(info);
  const names = dialect === 'redis-8' ? [...STREAM_FIELDS, ...PRODUCER_FIELDS] : STREAM_FIELDS;
  const groups = ((stream['groups'] ?? []) as Reply[]).map(fieldsOf).flatMap((group) => {
    const consumers = (group['consumers'] as Reply[]).map((consumer) => fieldsOf(consumer)['name']);
    const pending = group['pending'] as Reply[][];
    return Object.entries({
      position: group['last-delivered-id'],
      'entries-read': group['entries-read'],
      consumers,
      pending: pending.map(([id, consumer]) => [id, consumer]),
      deliveries: pending.map(([, , time, count]) => [time, count]),
    }).map(([name, value]): [string, unknown] => [`${name} of group ${show(group['name'])}`, value]);
  });
  return [...names.map((name): [string, unknown] => [name, stream[name]]), ...groups];
}
