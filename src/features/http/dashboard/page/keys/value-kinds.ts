/**
 * Defines how the elements of each data type are read in pages, and which commands change them. To show another type,
 * add it to VALUE_KINDS. (Strings have no elements: string-value.tsx.)
 */
import type { Bytes } from '../byte-string.ts';
import { type Command, pairsOf, type Reply } from '../server-api.ts';

export interface ValueRow {
  /** The cells, one for each column. */
  readonly cells: readonly Bytes[];
  /** The element's own time to live in milliseconds. It is negative or absent if there is none. */
  readonly ttlMs?: number;
}

export interface ValuePage {
  readonly rows: readonly ValueRow[];
  /** The start of the next page, or null if this is the last one. */
  readonly next: Bytes | null;
}

export interface ValueKind {
  readonly columns: readonly string[];
  /** What an element is called. */
  readonly element: string;
  /** Returns the command that counts the elements. */
  readonly count: (key: Bytes) => Command;
  /** The start of the first page. */
  readonly first: Bytes;
  readonly read: (key: Bytes, from: Bytes, max: number) => Command;
  readonly parse: (reply: Reply, from: Bytes, max: number) => ValuePage;
  /**
   * Describes the editable column. `read` returns the command that fetches the current value, which is used to detect
   * concurrent changes.
   */
  readonly edit?: {
    readonly column: number;
    readonly read: (key: Bytes, row: ValueRow) => Command;
    readonly write: (key: Bytes, row: ValueRow, value: Bytes) => Command;
  };
  readonly remove?: (key: Bytes, row: ValueRow) => Command;
  readonly add?: {
    /** The columns that a new element needs. */
    readonly columns: readonly number[];
    /** Returns a command that changes nothing and replies 0 if the element exists, unless there is a `read`. */
    readonly write: (key: Bytes, values: Bytes[]) => Command;
    /** For a `write` that would overwrite: returns the command that replies nil if the element does not exist. */
    readonly read?: (key: Bytes, values: Bytes[]) => Command;
  };
  /** Returns the command that replies with the time to live of each row. */
  readonly expiries?: (key: Bytes, rows: readonly ValueRow[]) => Command;
  /** True if the key still exists after its last element is removed. */
  readonly canBeEmpty?: boolean;
}

const rowsOf = (cells: Bytes[][]): ValueRow[] => cells.map((row) => ({ cells: row }));

/** Returns a page of a type that is read by index or rank. `from` is the index of the first element. */
function ranked(cells: Bytes[][], from: Bytes, max: number): ValuePage {
  return { rows: rowsOf(cells), next: cells.length < max ? null : String(Number(from) + max) };
}

/** Returns a page of a type that is read with HSCAN or SSCAN. The returned cursor is the start of the next page. */
function scanned(cursor: Reply, cells: Bytes[][]): ValuePage {
  return { rows: rowsOf(cells), next: cursor === '0' ? null : String(cursor) };
}

const lastOf = (from: Bytes, max: number) => Number(from) + max - 1;

const list: ValueKind = {
  columns: ['Index', 'Value'],
  element: 'element',
  count: (key) => ['LLEN', key],
  first: '0',
  read: (key, from, max) => ['LRANGE', key, from, lastOf(from, max)],
  parse: (reply, from, max) =>
    ranked(
      (reply as Bytes[]).map((value, i) => [String(Number(from) + i), value]),
      from,
      max,
    ),
  edit: {
    column: 1,
    read: (key, { cells }) => ['LINDEX', key, cells[0]],
    write: (key, { cells }, value) => ['LSET', key, cells[0], value],
  },
  add: { columns: [1], write: (key, [value]) => ['RPUSH', key, value] },
};

/** Indexes of an array can exceed 2^53, so they are kept as text. */
const array: ValueKind = {
  columns: ['Index', 'Value'],
  element: 'element',
  count: (key) => ['ARCOUNT', key],
  first: '0',
  // The additional element is the start of the next page.
  read: (key, from, max) => ['ARSCAN', key, from, '18446744073709551614', 'LIMIT', max + 1],
  parse: (reply, _from, max) => {
    const cells = (reply as [Reply, Bytes][]).map(([index, value]) => [String(index), value]);
    return { rows: rowsOf(cells.slice(0, max)), next: cells[max]?.[0] ?? null };
  },
  edit: {
    column: 1,
    read: (key, { cells }) => ['ARGET', key, cells[0]],
    write: (key, { cells }, value) => ['ARSET', key, cells[0], value],
  },
  remove: (key, { cells }) => ['ARDEL', key, cells[0]],
  add: {
    columns: [0, 1],
    read: (key, [index]) => ['ARGET', key, index],
    write: (key, [index, value]) => ['ARSET', key, index, value],
  },
};

const hash: ValueKind = {
  columns: ['Field', 'Value'],
  element: 'field',
  count: (key) => ['HLEN', key],
  first: '0',
  read: (key, from, max) => ['HSCAN', key, from, 'COUNT', max],
  parse: (reply) => {
    const [cursor, fields] = reply as Reply[];
    return scanned(cursor, pairsOf(fields) as [Bytes, Bytes][]);
  },
  edit: {
    column: 1,
    read: (key, { cells }) => ['HGET', key, cells[0]],
    // HSET would remove the time to live of the field.
    write: (key, { cells }, value) => ['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, cells[0], value],
  },
  remove: (key, { cells }) => ['HDEL', key, cells[0]],
  add: { columns: [0, 1], write: (key, [field, value]) => ['HSETNX', key, field, value] },
  expiries: (key, rows) => ['HPTTL', key, 'FIELDS', rows.length, ...rows.map(({ cells }) => cells[0])],
};

const set: ValueKind = {
  columns: ['Member'],
  element: 'member',
  count: (key) => ['SCARD', key],
  first: '0',
  read: (key, from, max) => ['SSCAN', key, from, 'COUNT', max],
  parse: (reply) => {
    const [cursor, members] = reply as [Bytes, Bytes[]];
    return scanned(
      cursor,
      members.map((member) => [member]),
    );
  },
  remove: (key, { cells }) => ['SREM', key, cells[0]],
  add: { columns: [0], write: (key, [member]) => ['SADD', key, member] },
};

const sortedSet: ValueKind = {
  columns: ['Member', 'Score'],
  element: 'member',
  count: (key) => ['ZCARD', key],
  first: '0',
  read: (key, from, max) => ['ZRANGE', key, from, lastOf(from, max), 'WITHSCORES'],
  parse: (reply, from, max) => ranked(pairsOf(reply) as [Bytes, Bytes][], from, max),
  edit: {
    column: 1,
    read: (key, { cells }) => ['ZSCORE', key, cells[0]],
    write: (key, { cells }, score) => ['ZADD', key, 'XX', score, cells[0]],
  },
  remove: (key, { cells }) => ['ZREM', key, cells[0]],
  add: { columns: [0, 1], write: (key, [member, score]) => ['ZADD', key, 'NX', score, member] },
};

/** A stream is shown newest first. The fields of an entry are joined to one text for the screen. */
const stream: ValueKind = {
  columns: ['Entry', 'Fields'],
  element: 'entry',
  count: (key) => ['XLEN', key],
  first: '+',
  read: (key, from, max) => ['XREVRANGE', key, from, '-', 'COUNT', max],
  parse: (reply, _from, max) => {
    const entries = reply as [Bytes, Reply][];
    const cells = entries.map(([id, fields]) => [id, fieldsText(fields)]);
    // The "(" excludes this entry itself.
    return { rows: rowsOf(cells), next: cells.length < max ? null : `(${cells[cells.length - 1][0]}` };
  },
  remove: (key, { cells }) => ['XDEL', key, cells[0]],
  canBeEmpty: true,
};

function fieldsText(fields: Reply): Bytes {
  return pairsOf(fields)
    .map(([field, value]) => `${field}: ${value}`)
    .join('\n');
}

/** A vector set is shown by the names of its elements. */
const vectorSet: ValueKind = {
  columns: ['Element'],
  element: 'element',
  count: (key) => ['VCARD', key],
  first: '-',
  read: (key, from, max) => ['VRANGE', key, from, '+', max],
  parse: (reply, _from, max) => {
    const names = reply as Bytes[];
    return { rows: rowsOf(names.map((name) => [name])), next: names.length < max ? null : `(${names.at(-1)}` };
  },
  remove: (key, { cells }) => ['VREM', key, cells[0]],
};

/**
 * No command lists a suggestion dictionary, so a page is read as the tail of the top suggestions for the empty prefix.
 */
const suggestions: ValueKind = {
  columns: ['Suggestion', 'Payload'],
  element: 'suggestion',
  count: (key) => ['FT.SUGLEN', key],
  first: '0',
  read: (key, from, max) => ['FT.SUGGET', key, '', 'WITHPAYLOADS', 'MAX', Number(from) + max],
  parse: (reply, from, max) =>
    ranked(
      pairsOf(reply)
        .slice(Number(from))
        .map(([text, payload]) => [text, String(payload ?? '')]),
      from,
      max,
    ),
  remove: (key, { cells }) => ['FT.SUGDEL', key, cells[0]],
};

/** The supported data types, keyed by the reply to TYPE. */
export const VALUE_KINDS: Readonly<Record<string, ValueKind>> = {
  list,
  hash,
  set,
  zset: sortedSet,
  stream,
  array,
  vectorset: vectorSet,
  trietype0: suggestions,
};
