/**
 * Reads values with ordinary commands, for keys whose DUMP payload Skein cannot read. The result is a list of commands
 * that create an equal value.
 */
import type { Reply } from '../../resp/reply-decoder.ts';
import type { Peer, Words } from './peer.ts';

export interface CommandCopy {
  /** The reply to TYPE. */
  readonly type: string;
  /**
   * The commands that recreate the key. Empty if the key no longer exists, and null if ordinary commands cannot read
   * its type.
   */
  readonly commands: readonly Words[] | null;
  /** True if the value is a stream with idempotent producers or NACKed entries, which the commands do not recreate. */
  readonly isLossy: boolean;
}

interface TypeReader {
  /** Returns the command that reads the whole value at once, as DUMP does. */
  read(key: string): Words;
  write(key: string, reply: Reply): Words[];
}

/**
 * The maximum number of element arguments per command. It is even, so that field-value and score-member pairs are never
 * split.
 */
const WORDS_PER_COMMAND = 1000;

const texts = ({ items }: Reply): string[] => items.map(({ text }) => text);

function inBatches(head: Words, words: readonly string[]): Words[] {
  return Array.from({ length: Math.ceil(words.length / WORDS_PER_COMMAND) }, (_, i) => [
    ...head,
    ...words.slice(i * WORDS_PER_COMMAND, (i + 1) * WORDS_PER_COMMAND),
  ]);
}

const READERS: ReadonlyMap<string, TypeReader> = new Map(
  Object.entries<TypeReader>({
    string: { read: (key) => ['GET', key], write: (key, { text }) => [['SET', key, text]] },
    list: { read: (key) => ['LRANGE', key, '0', '-1'], write: (key, reply) => inBatches(['RPUSH', key], texts(reply)) },
    set: { read: (key) => ['SMEMBERS', key], write: (key, reply) => inBatches(['SADD', key], texts(reply)) },
    zset: {
      read: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
      // Reversing puts each score before its member.
      write: (key, reply) => inBatches(['ZADD', key], texts(reply).reverse()),
    },
    hash: { read: (key) => ['HGETALL', key], write: (key, reply) => inBatches(['HSET', key], texts(reply)) },
    stream: { read: (key) => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'], write: streamCommands },
    'ReJSON-RL': { read: (key) => ['JSON.GET', key], write: (key, { text }) => [['JSON.SET', key, '$', text]] },
  }),
);

/** Returns true if the reply shows that the key was deleted or changed its type since TYPE ran. */
function isGone({ kind, text }: Reply): boolean {
  return kind === 'nil' || (kind === 'error' && /^(WRONGTYPE|ERR no such key)|wrong Redis type/.test(text));
}

/** Reads keys of the selected database, and returns a copy for each. Throws MigrateError. */
export async function readWithCommands(source: Peer, keys: readonly string[]): Promise<CommandCopy[]> {
  const types = (await source.askAll(keys.map((key) => ['TYPE', key]))).map(({ text }) => text);
  const reads = keys.map((key, i) => READERS.get(types[i])?.read(key) ?? ['EXISTS', key]);
  const replies = await source.tryAll(reads);
  const expiries = await fieldExpiries(
    source,
    keys.map((key, i) => [key, types[i] === 'hash' ? texts(replies[i]).filter((_, at) => at % 2 === 0) : []]),
  );
  return keys.map((key, i) => {
    const [type, reply, reader] = [types[i], replies[i], READERS.get(types[i])];
    if (type === 'none' || isGone(reply)) return { type, commands: [], isLossy: false };
    if (reply.kind === 'error') throw source.refusal(reads[i][0], reply);
    const commands = reader === undefined ? null : reader.write(key, reply).concat(expiries.get(key) ?? []);
    return { type, commands, isLossy: type === 'stream' && isLossyStream(reply) };
  });
}

/** Returns for each hash the commands that set the expiry times of its fields. */
async function fieldExpiries(source: Peer, hashes: [key: string, fields: string[]][]): Promise<Map<string, Words[]>> {
  const reads = hashes.flatMap(([key, fields]) => inBatches([], fields).map((batch) => ({ key, batch })));
  const replies = await source.tryAll(
    reads.map(({ key, batch }) => ['HPEXPIRETIME', key, 'FIELDS', String(batch.length), ...batch]),
  );
  const commands = new Map(hashes.map(([key]): [string, Words[]] => [key, []]));
  for (const [i, { key, batch }] of reads.entries()) {
    const reply = replies[i];
    if (reply.kind === 'error' && !isGone(reply) && !reply.text.startsWith('ERR unknown command'))
      throw source.refusal('HPEXPIRETIME', reply);
    for (const [at, time] of texts(reply).entries()) {
      // HPEXPIRETIME returns -1 for a field without an expiry time, and -2 for a field that no longer exists.
      if (time === '-2') commands.get(key)!.push(['HDEL', key, batch[at]]);
      else if (time !== '-1') commands.get(key)!.push(['HPEXPIREAT', key, time, 'FIELDS', '1', batch[at]]);
    }
  }
  return commands;
}

/** Looks up `name` in a RESP2 map (a flat array of names and values). Returns a nil reply if it is missing. */
export function member({ items }: Reply, name: string): Reply {
  const at = items.findIndex(({ text }, i) => i % 2 === 0 && text === name);
  return at < 0 ? { kind: 'nil', text: '', items: [] } : items[at + 1];
}

function isLossyStream(info: Reply): boolean {
  const hasNacked = member(info, 'groups').items.some((group) => Number(member(group, 'nacked-count').text) > 0);
  return hasNacked || Number(member(info, 'pids-tracked').text) > 0;
}

function idValue(id: string): bigint {
  const [ms, sequence] = id.split('-').map(BigInt);
  return (ms << 64n) | sequence;
}

/** Returns the commands that recreate a stream. `info` is the reply to XINFO STREAM FULL. */
function streamCommands(key: string, info: Reply): Words[] {
  const text = (name: string): string => member(info, name).text;
  const groups = member(info, 'groups').items;
  const entries = new Map(member(info, 'entries').items.map(({ items: [id, fields] }) => [id.text, texts(fields)]));
  // XCLAIM requires the entry to exist, so deleted entries that are still pending are added temporarily, and removed
  // after the groups are restored.
  const pending = groups.flatMap((group) => member(group, 'pending').items.map(({ items }) => items[0].text));
  const deleted = [...new Set(pending)].filter((id) => !entries.has(id));
  const ids = [...entries.keys(), ...deleted].map((id) => ({ id, value: idValue(id) }));
  ids.sort((a, b) => (a.value < b.value ? -1 : 1));
  const [firstId] = entries.keys();
  const isConfigured = text('idmp-duration') !== '';
  return [
    // Create the stream by creating and destroying a group with MKSTREAM, because the stream may have no entries.
    ['XGROUP', 'CREATE', key, '', '0', 'MKSTREAM'],
    ['XGROUP', 'DESTROY', key, ''],
    ...ids.map(({ id }) => ['XADD', key, id, ...(entries.get(id) ?? ['', ''])]),
    ...groups.flatMap((group) => groupCommands(key, group)),
    // Remove leading placeholder entries with XTRIM, which, unlike XDEL, does not raise the stream's
    // max-deleted-entry-id.
    firstId === undefined ? ['XTRIM', key, 'MAXLEN', '0'] : ['XTRIM', key, 'MINID', firstId],
    ...inBatches(['XDEL', key], deleted),
    [
      'XSETID',
      key,
      text('last-generated-id'),
      'ENTRIESADDED',
      text('entries-added'),
      'MAXDELETEDID',
      text('max-deleted-entry-id'),
    ],
    ...(isConfigured
      ? [['XCFGSET', key, 'IDMP-DURATION', text('idmp-duration'), 'IDMP-MAXSIZE', text('idmp-maxsize')]]
      : []),
  ];
}

function groupCommands(key: string, group: Reply): Words[] {
  const [name, lastId, read] = ['name', 'last-delivered-id', 'entries-read'].map((one) => member(group, one).text);
  return [
    ['XGROUP', 'CREATE', key, name, lastId, 'ENTRIESREAD', read === '' ? '-1' : read],
    ...member(group, 'consumers').items.map((one) => ['XGROUP', 'CREATECONSUMER', key, name, member(one, 'name').text]),
    ...member(group, 'pending').items.map((entry) => {
      const [id, consumer, timeMs, count] = texts(entry);
      return ['XCLAIM', key, name, consumer, '0', id, 'TIME', timeMs, 'RETRYCOUNT', count, 'FORCE', 'JUSTID'];
    }),
  ];
}
