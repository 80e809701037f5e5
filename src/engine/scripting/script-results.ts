/** Converts a script's return value to the client's reply, following Redis's conversion rules. */

import { allocate, disableClockChecks, run, spend } from '../../lua/runtime/limits.ts';
import { LuaError } from '../../lua/runtime/lua-errors.ts';
import type { LuaValue } from '../../lua/runtime/lua-values.ts';
import { untilNul } from '../../lua/runtime/number-texts.ts';
import { LuaTable, TableCursor } from '../../lua/runtime/table.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/** The maximum nesting depth of a result. Redis has a similar limit because of its Lua stack size. */
const MAX_DEPTH = 1000;
const MAX_INTEGER = 2 ** 63;
/** The maximum size of a script's reply. It is large enough for V8's longest string, with a margin. */
const MAX_RESULT_BYTES = 768 * 1024 * 1024;
/** The estimated reply size of a RESP header or of a non-string value. */
const VALUE_BYTES = 8;
const VALUE_STEPS = 4;
const TOO_DEEP = -1;
const NO_VALUES: readonly LuaValue[] = [];

/** A table that is being written. Its `values` from index `next` up to the first nil remain. */
interface OpenTable {
  readonly values: readonly LuaValue[];
  next: number;
  readonly outer: OpenTable | null;
}

/**
 * Writes a script's result to the reply. `scriptResp` is the protocol version set by redis.setresp. In version 2, true
 * becomes 1 and false becomes null.
 *
 * The same table can occur many times in a result, so the reply can be far larger than the script's memory. The size is
 * therefore computed first, and that work is charged to the script. Throws "not enough memory" if the reply is too
 * large.
 */
export function writeResult(value: LuaValue, reply: ReplyWriter, scriptResp: 2 | 3): void {
  if (value instanceof LuaTable) {
    if (addSize(value, 0, 0) === TOO_DEEP) return reply.error('ERR reached lua stack limit');
    // Disable the periodic clock checks, because they serve other clients, which must not happen while a reply is
    // partially written.
    disableClockChecks();
  }
  write(value, reply, scriptResp);
}

/** Returns `bytes` plus the size of the value's reply, or TOO_DEEP. */
function addSize(value: LuaValue, bytes: number, depth: number): number {
  if (!(value instanceof LuaTable)) return bytes + VALUE_BYTES + (typeof value === 'string' ? value.length : 0);
  if (depth === MAX_DEPTH) return TOO_DEEP;
  let sum = bytes + VALUE_BYTES;
  const parts = value.hash === null ? value.array : partsOf(value);
  for (let i = 0; i < parts.length && parts[i] !== undefined; i++) {
    spend(VALUE_STEPS);
    sum = addSize(parts[i], sum, depth + 1);
    if (sum === TOO_DEEP) break;
    if (sum > MAX_RESULT_BYTES || sum > run.maxHeapBytes) throw new LuaError('not enough memory');
  }
  return sum;
}

/** Returns the values that are written for a table, up to the first nil. */
function partsOf(table: LuaTable): readonly LuaValue[] {
  for (const name of ['err', 'ok']) if (typeof table.field(name) === 'string') return [table.field(name)];
  if (typeof table.field('double') === 'number') return [0];
  const map = table.field('map');
  if (map instanceof LuaTable) return entriesOf(map, true);
  const set = table.field('set');
  if (set instanceof LuaTable) return entriesOf(set, false);
  const number = table.field('big_number');
  if (typeof number === 'string') return [number];
  return verbatimOf(table) ?? table.array;
}

/**
 * Writes a value and all values in it. It does not recurse, because a stack overflow would leave the reply partially
 * written.
 */
function write(result: LuaValue, reply: ReplyWriter, resp: 2 | 3): void {
  if (!(result instanceof LuaTable)) return writeScalar(result, reply, resp);
  let open: OpenTable | null = { values: beginTable(result, reply), next: 0, outer: null };
  // Stop writing at the client's output limit, because the client will be disconnected anyway.
  while (open !== null && reply.pos <= reply.max) {
    const value: LuaValue = open.next < open.values.length ? open.values[open.next++] : undefined;
    if (value === undefined) open = open.outer;
    else if (value instanceof LuaTable) open = { values: beginTable(value, reply), next: 0, outer: open };
    else writeScalar(value, reply, resp);
  }
}

function writeScalar(value: LuaValue, reply: ReplyWriter, resp: 2 | 3): void {
  if (typeof value === 'string') reply.bulkText(value);
  else if (typeof value === 'number') writeInteger(value, reply);
  else if (typeof value === 'boolean') writeBoolean(value, reply, resp);
  // The value is nil, or has no RESP equivalent.
  else reply.null();
}

function writeInteger(value: number, reply: ReplyWriter): void {
  const whole = Math.trunc(value);
  if (Number.isSafeInteger(whole)) reply.integer(whole + 0);
  // A number that does not fit into 64 bits becomes the minimum integer, like the C cast in Redis.
  else reply.bigInteger(BigInt(whole >= -MAX_INTEGER && whole < MAX_INTEGER ? whole : -MAX_INTEGER));
}

function writeBoolean(value: boolean, reply: ReplyWriter, resp: 2 | 3): void {
  if (resp === 3) reply.boolean(value);
  else if (value) reply.integer(1);
  else reply.null();
}

/**
 * Writes the header of a table, or its whole reply, and returns the values that must follow. A table becomes an array
 * unless it has one of the special fields (err, ok, double, map, …), which are checked in the same order as in Redis.
 */
function beginTable(table: LuaTable, reply: ReplyWriter): readonly LuaValue[] {
  if (table.hash === null) return beginArray(table, reply);
  const [error, status, double] = [table.field('err'), table.field('ok'), table.field('double')];
  const [map, set, number] = [table.field('map'), table.field('set'), table.field('big_number')];
  const verbatim = verbatimOf(table);
  // Truncate errors and statuses at the first NUL byte, because Redis copies them as C strings.
  if (typeof error === 'string') reply.error(untilNul(error));
  else if (typeof status === 'string') reply.simple(untilNul(status).replace(/[\r\n]/g, ' '));
  else if (typeof double === 'number') reply.double(double);
  else if (map instanceof LuaTable) return beginEntries(map, true, reply);
  else if (set instanceof LuaTable) return beginEntries(set, false, reply);
  else if (typeof number === 'string') reply.bigNumber(number.replace(/[\r\n]/g, ' '));
  else if (verbatim !== null) reply.verbatim(verbatim[0], verbatim[1].padEnd(3).slice(0, 3));
  else return beginArray(table, reply);
  return NO_VALUES;
}

function verbatimOf(table: LuaTable): [text: string, format: string] | null {
  const verbatim = table.field('verbatim_string');
  if (!(verbatim instanceof LuaTable)) return null;
  const [text, format] = [verbatim.field('string'), verbatim.field('format')];
  return typeof text === 'string' && typeof format === 'string' ? [text, format] : null;
}

/** An array consists of the values from index 1 up to the first nil. */
function beginArray({ array }: LuaTable, reply: ReplyWriter): readonly LuaValue[] {
  const end = array.indexOf(undefined);
  reply.array(end < 0 ? array.length : end);
  return array;
}

function beginEntries(table: LuaTable, isMap: boolean, reply: ReplyWriter): readonly LuaValue[] {
  const values = entriesOf(table, isMap);
  if (isMap) reply.map(values.length / 2);
  else reply.set(values.length);
  return values;
}

/** Returns the keys of a table, each followed by its value if `withValues`. */
function entriesOf(table: LuaTable, withValues: boolean): LuaValue[] {
  const values: LuaValue[] = [];
  const cursor = new TableCursor(table, undefined);
  while (cursor.advance()) {
    values.push(cursor.key);
    if (withValues) values.push(cursor.value);
    allocate(2 * VALUE_BYTES);
  }
  return values;
}
