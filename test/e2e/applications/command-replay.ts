/** Sends recorded commands to two servers, and compares all replies and the data sets that they lead to. */

import type { Command } from '../../support/resp-client.ts';
import { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import type { RecordedCommand } from './command-recorder.ts';

/** These commands concern the connection or the server, so they are not replayed. */
const NOT_DATA = /^(info|hello|client|auth|quit|ping|config|command|p?subscribe|p?unsubscribe|xread|cluster|debug)$/i;
/** Blocking commands are replayed without blocking, because the write that they waited for has already run. */
const WITHOUT_WAITING: Readonly<Record<string, (words: Command) => Command>> = {
  BZPOPMIN: ([, key]) => ['ZPOPMIN', key],
  BRPOPLPUSH: ([, from, to]) => ['RPOPLPUSH', from, to],
  BRPOP: ([, key]) => ['RPOP', key],
};
/** TTLs may differ by this much, because the two servers get a command at different times on a busy machine. */
const TOLERANCE_MS = 3000;

type Pair = readonly [stock: RespClient, tested: RespClient];

/** Integer replies above this value are treated as TTLs. */
const MIN_TIME_MS = 5000;

/** Returns the lines of a reply without lengths, and masks the numbers and stream ids that may be timestamps. */
function withoutTimes(reply: string): string[] {
  const lines = reply.split('\r\n').filter((line) => !line.startsWith('$'));
  return lines.map((line) => withSortedKeys(line).replace(/\d{13,}(-\d+)?/g, 'time'));
}

/** Sorts the keys of JSON objects, because scripts encode Lua tables, whose keys have no order. */
function withSortedKeys(line: string): string {
  if (!line.startsWith('{')) return line;
  const sorted = (_: string, value: unknown) =>
    value !== null && typeof value === 'object' && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  try {
    return JSON.stringify(JSON.parse(line), sorted);
  } catch {
    return line;
  }
}

function sameLines(stock: readonly string[], tested: readonly string[]): boolean {
  return stock.length === tested.length && stock.every((line, at) => line === tested[at] || sameTime(line, tested[at]));
}

function sameTime(...lines: [string, string]): boolean {
  const [left, right] = lines.map((line) => Number(/^:(\d+)$/.exec(line)?.[1]));
  return left > MIN_TIME_MS && Math.abs(left - right) < TOLERANCE_MS;
}

/** Compares two replies. Order is ignored only for sets and hashes. */
function agree(stock: string, tested: string, hasOrder: boolean): boolean {
  if (stock === tested) return true;
  const [left, right] = [stock, tested].map(withoutTimes);
  return sameLines(left, right) || (!hasOrder && sameLines(left.sort(), right.sort()));
}

async function compared([stock, tested]: Pair, command: Command, hasOrder = false): Promise<string[]> {
  const replies = await Promise.all([stock.callRaw(command), tested.callRaw(command)]);
  const [expected, actual] = replies.map((reply) => reply.toString('latin1'));
  if (agree(expected, actual, hasOrder)) return [];
  const words = command.map((word) => String(word).slice(0, 300));
  return [`${words.join(' ')}\nstock:  ${JSON.stringify(expected)}\ntested: ${JSON.stringify(actual)}`];
}

/** Returns the differences between the two servers, or an empty list. */
export async function replay(
  recorded: readonly RecordedCommand[],
  stock: ServerProcess,
  tested: ServerProcess,
): Promise<string[]> {
  const pairs = new Map<number, Pair>();
  const pairOf = async (connection: number): Promise<Pair> => {
    const known = pairs.get(connection);
    if (known !== undefined) return known;
    const made: Pair = [await RespClient.connect(stock.port), await RespClient.connect(tested.port)];
    pairs.set(connection, made);
    return made;
  };
  const differences: string[] = [];
  for (const { connection, command } of recorded) {
    const name = String(command[0]).toUpperCase();
    if (NOT_DATA.test(name)) continue;
    const pair = await pairOf(connection);
    differences.push(...(await compared(pair, WITHOUT_WAITING[name]?.(command) ?? command)));
  }
  differences.push(...(await dataDifferences(await pairOf(-1))));
  for (const client of [...pairs.values()].flat()) client.close();
  return differences;
}

const READS: Readonly<Record<string, (key: string) => Command>> = {
  string: (key) => ['GET', key],
  list: (key) => ['LRANGE', key, 0, -1],
  hash: (key) => ['HGETALL', key],
  set: (key) => ['SMEMBERS', key],
  zset: (key) => ['ZRANGE', key, 0, -1, 'WITHSCORES'],
  stream: (key) => ['XRANGE', key, '-', '+'],
};

async function dataDifferences(pair: Pair): Promise<string[]> {
  const [keys, testedKeys] = await Promise.all(
    pair.map(async (client) => ((await client.call('KEYS', '*')) as string[]).sort()),
  );
  if (keys.join('\n') !== testedKeys.join('\n')) return [`keys of stock: ${keys}\nkeys tested: ${testedKeys}`];
  const differences: string[] = [];
  for (const key of keys) {
    const type = String(await pair[0].call('TYPE', key));
    const hasOrder = type !== 'hash' && type !== 'set';
    differences.push(...(await compared(pair, READS[type](key), hasOrder)), ...(await compared(pair, ['PTTL', key])));
  }
  return differences;
}
