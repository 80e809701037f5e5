/** `--scan` lists keys, `--bigkeys` finds the largest of each type. */
import { setTimeout as pause } from 'node:timers/promises';
import { quoteWord } from '../../config/settings-words.ts';
import { type ClientSession, CommandFailed } from './client-session.ts';

/** Yields the keys of each SCAN call. A key can come twice. */
async function* scannedKeys(session: ClientSession): AsyncGenerator<string[]> {
  const { pattern, count, intervalMs } = session.options;
  let cursor = '0';
  do {
    const reply = await session.ask(['SCAN', cursor, 'MATCH', pattern, 'COUNT', String(count)]);
    if (reply.kind === 'error') throw new CommandFailed(`SCAN error: ${reply.text}`);
    const [next, keys] = reply.items;
    cursor = next.text;
    yield keys.items.map((key) => key.text);
    if (intervalMs > 0) await pause(intervalMs);
  } while (cursor !== '0');
}

/** Prints one key per line, quoted if the output format is `text`. As with SCAN, a key may appear twice. */
export async function listKeys(session: ClientSession): Promise<void> {
  const isQuoted = session.options.format === 'text';
  for await (const keys of scannedKeys(session))
    session.console.print(keys.map((key) => `${isQuoted ? quoteWord(key) : key}\n`).join(''));
}

/** The command that measures a key of each type, and the unit that it counts. */
const MEASURES: Readonly<Record<string, readonly [command: string, unit: string]>> = {
  string: ['STRLEN', 'bytes'],
  list: ['LLEN', 'items'],
  hash: ['HLEN', 'fields'],
  set: ['SCARD', 'members'],
  zset: ['ZCARD', 'members'],
  stream: ['XLEN', 'entries'],
  array: ['ARCOUNT', 'elements'],
  'ReJSON-RL': ['MEMORY USAGE', 'bytes'],
  'MBbloom--': ['BF.CARD', 'items'],
  MBbloomCF: ['MEMORY USAGE', 'bytes'],
  'CMSk-TYPE': ['MEMORY USAGE', 'bytes'],
  'TopK-TYPE': ['MEMORY USAGE', 'bytes'],
  'TDIS-TYPE': ['MEMORY USAGE', 'bytes'],
  trietype0: ['FT.SUGLEN', 'suggestions'],
  'TSDB-TYPE': ['MEMORY USAGE', 'bytes'],
  vectorset: ['VCARD', 'elements'],
};

interface Found {
  keys: number;
  total: number;
  largest: string;
  size: number;
}

/** Scans the keys and prints the summary at the end. Keys of types that it cannot measure are left out. */
export async function findBigKeys(session: ClientSession): Promise<void> {
  const found = new Map<string, Found>();
  for await (const keys of scannedKeys(session)) {
    const types = await session.askAll(keys.map((key) => ['TYPE', key]));
    const known = keys.map((key, i) => ({ key, type: types[i].text })).filter(({ type }) => type in MEASURES);
    const sizes = await session.askAll(known.map(({ key, type }) => [...MEASURES[type][0].split(' '), key]));
    for (const [i, { key, type }] of known.entries()) {
      // A non-integer reply means that the key was deleted or changed its type since TYPE ran.
      if (sizes[i].kind === 'integer') record(found, type, key, Number(sizes[i].text));
    }
  }
  session.console.print(summary(found));
}

function record(found: Map<string, Found>, type: string, key: string, size: number): void {
  const one = found.get(type) ?? { keys: 0, total: 0, largest: key, size };
  found.set(type, one);
  one.keys++;
  one.total += size;
  if (size > one.size) Object.assign(one, { largest: key, size });
}

function summary(found: ReadonlyMap<string, Found>): string {
  const lines = ['type          keys           size   largest\n'];
  for (const [type, { keys, total, largest, size }] of found) {
    const unit = MEASURES[type][1];
    const sum = `${total} ${unit}`;
    lines.push(
      `${type.padEnd(9)}${String(keys).padStart(9)}${sum.padStart(15)}   ${quoteWord(largest)} (${size} ${unit})\n`,
    );
  }
  return lines.join('');
}
