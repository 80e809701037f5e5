/**
 * The commands that modify the values at a path. A legacy path also modifies all matches, but replies only with the
 * result for the last match.
 */

import { requireMemoryToGrow } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { reservePayloadRecord } from '../../../engine/api/long-records.ts';
import type { Args } from '../../../resp/args.ts';
import { COMMA, QUOTE } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { KeyEvent } from '../../../storage/keyspace/key-events.ts';
import { JsonError } from '../json-error.ts';
import { LEGACY_ROOT } from '../path/parse-path.ts';
import { JsonValue } from '../store/json-value.ts';
import type { CheckedText } from '../text/check-text.ts';
import { decodedLength } from '../text/compact-text.ts';
import {
  add,
  formatNumber,
  isBeyond64Bits,
  type JsonNumber,
  multiply,
  numberOf,
  power,
} from '../text/exact-numbers.ts';
import { TextBuffer } from '../text/text-buffer.ts';
import {
  checkFormat,
  checkMaxArguments,
  DocumentChange,
  distinctMatches,
  documentEntry,
  formatArgument,
  indexArgument,
  JSON_EVENT,
  pathArgument,
  replyIntegers,
  replyResults,
  valueArgument,
  wrongKind,
} from './document-access.ts';

const NOT_AN_ARRAY = ' or not an array';
/** The first major version of Redis in which JSON.DEL deletes the key when the document becomes empty. */
const REDIS_WITHOUT_EMPTIED_KEYS = 8;
const isArray = (value: JsonValue): boolean => value.isArray;

function plainText(text: string): CheckedText {
  return { buf: Buffer.from(text, 'latin1'), start: 0, end: text.length, depth: 0 };
}

export function jsonDel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 3);
  const path = pathArgument(ctx, 2);
  const entry = documentEntry(ctx, ctx.findWrite(1));
  if (entry === 0) return reply.integer(0);
  if (path.segments.length === 0) {
    deleteKey(ctx, entry);
    return reply.integer(1);
  }
  const change = new DocumentChange(ctx, entry);
  const values = outermost(distinctMatches(change.root, path));
  // Replay must match the server that wrote the record. Skein journals DEL when it deletes the key, and its earlier
  // versions kept the key.
  const deletesEmptied = !ctx.isRecord || ctx.origin.redisVersion >= REDIS_WITHOUT_EMPTIED_KEYS;
  if (deletesEmptied && areAllChildrenOf(change.root, values)) {
    ctx.effectDelete(1);
    deleteKey(ctx, entry);
  } else {
    for (const value of values) change.plan.remove(value);
    change.commit(JSON_EVENT['json.del']);
  }
  reply.integer(values.length);
}

function deleteKey(ctx: CommandContext, entry: Handle): void {
  ctx.ks.remove(ctx.db, entry);
  ctx.signalModified(1, JSON_EVENT['json.del']);
}

/** Returns true if `values`, which must be distinct, are all the direct children of a non-empty root. */
function areAllChildrenOf(root: JsonValue, values: readonly JsonValue[]): boolean {
  return values.length > 0 && values.every(({ depth }) => depth === 1) && values.length === root.length();
}

/** Removes every value that is nested inside another value of the list. */
function outermost(values: JsonValue[]): JsonValue[] {
  if (values.every(({ depth }) => depth === values[0].depth)) return values;
  const addresses = new Set(values.map(({ address }) => address));
  return values.filter((value) => {
    let ancestor = value.parent;
    while (ancestor !== null && !addresses.has(ancestor.address)) ancestor = ancestor.parent;
    return ancestor === null;
  });
}

export function jsonClear(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 3);
  const path = pathArgument(ctx, 2);
  const change = new DocumentChange(ctx);
  const isFull = (value: JsonValue): boolean =>
    value.isNumber ? Number(numberOf(value)) !== 0 : (value.isArray || value.isObject) && value.length() > 0;
  const values = outermost(distinctMatches(change.root, path).filter(isFull));
  for (const value of values) change.plan.replace(value, plainText(value.isNumber ? '0' : value.isArray ? '[]' : '{}'));
  change.commit(JSON_EVENT['json.clear']);
  reply.integer(values.length);
}

export function jsonToggle(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, 2);
  const change = new DocumentChange(ctx);
  const isBoolean = (value: JsonValue): boolean => !value.isNumber && value.kind === 'boolean';
  const results = change.each(path, ' or not a bool', isBoolean, (value) => {
    change.plan.replace(value, plainText(String(!value.isTrue)));
    return !value.isTrue;
  });
  change.commit(JSON_EVENT['json.toggle']);
  replyResults(reply, path, results, (is) => (path.isLegacy ? reply.bulkText(String(is)) : reply.integer(Number(is))));
}

export function jsonNumincrby(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  calculate(ctx, reply, add, JSON_EVENT['json.numincrby']);
}

export function jsonNummultby(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  calculate(ctx, reply, multiply, JSON_EVENT['json.nummultby']);
}

export function jsonNumpowby(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  calculate(ctx, reply, power, JSON_EVENT['json.numpowby']);
}

function calculate(ctx: CommandContext, reply: ReplyWriter, operation: typeof add, event: KeyEvent): void {
  const path = pathArgument(ctx, 2);
  const text = valueArgument(ctx, 3);
  const change = new DocumentChange(ctx);
  const operand = JsonValue.ofText(change.root.place.docs, text, change.root.place.budget);
  if (!operand.isNumber) throw new JsonError('ERR bad input number');
  const by = numberOf(operand);
  const isNumber = (value: JsonValue): boolean => value.isNumber;
  let hasOverflowed = false;
  const results = change.each(path, ' or does not contains a number', isNumber, (value) => {
    let result = operation(numberOf(value), by);
    if (isBeyond64Bits(result)) [result, hasOverflowed] = [afterOverflow(ctx, result, operation), true];
    change.plan.replace(value, plainText(formatNumber(result)));
    return result;
  });
  // Journal the resulting value instead of the command if replay could differ: a later replay would not know that Redis
  // wrote an overflowing command, and the last digit of a power can depend on the platform.
  const recordsValue =
    (hasOverflowed && ctx.origin.redisVersion > 0) || (operation === power && results.some((one) => one !== null));
  if (recordsValue && !reservePayloadRecord(ctx, ctx.ks, 2 * results.length, change.documentBytes, reply)) return;
  change.commit(event);
  if (recordsValue) ctx.effectValue(1);
  if (reply.resp === 3)
    return replyResults(reply, { ...path, isLegacy: false }, results, (one) => replyNumber(reply, one));
  const texts = results.map((result) => (result === null ? 'null' : formatNumber(result)));
  reply.bulkText(path.isLegacy ? texts.at(-1)! : `[${texts.join(',')}]`);
}

/**
 * Handles a result that overflows 64 bits. A client command fails with an error. A replayed record reproduces its
 * writer's behaviour: Redis wrapped around, while Skein and Valkey rounded to a double. Only Redis writes JSON.NUMPOWBY
 * records.
 */
function afterOverflow(ctx: CommandContext, integer: bigint, operation: typeof add): JsonNumber {
  if (!ctx.isRecord) throw new JsonError('ERR numeric overflow');
  return ctx.origin.redisVersion > 0 || operation === power ? BigInt.asIntN(64, integer) : Number(integer);
}

function replyNumber(reply: ReplyWriter, number: JsonNumber): void {
  if (typeof number === 'bigint') reply.bigInteger(number);
  else reply.double(number);
}

export function jsonStrappend(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 4);
  const path = args.count === 3 ? LEGACY_ROOT : pathArgument(ctx, 2);
  const text = valueArgument(ctx, args.count - 1);
  const change = new DocumentChange(ctx);
  const { docs, budget } = change.root.place;
  if (text.buf[text.start] !== QUOTE) throw wrongKind('string', JsonValue.ofText(docs, text, budget));
  const inside = { ...text, start: text.start + 1, end: text.end - 1 };
  const added = decodedLength(inside.buf, inside.start, inside.end);
  const isString = (value: JsonValue): boolean => value.isString;
  const lengths = change.each(path, ' or not a string', isString, (value) => {
    change.plan.append(value, inside);
    return value.length() + added;
  });
  change.commit(JSON_EVENT['json.strappend']);
  replyIntegers(reply, path, lengths);
}

/** Validates the JSON values in the arguments from index `first` on, and returns them joined with commas. */
function valueArguments(ctx: CommandContext, first: number): CheckedText {
  if (first === ctx.args.count - 1) return valueArgument(ctx, first);
  const out = new TextBuffer();
  let depth = 0;
  for (let arg = first; arg < ctx.args.count; arg++) {
    const text = valueArgument(ctx, arg);
    if (arg > first) out.byte(COMMA);
    out.add(text);
    depth = Math.max(depth, text.depth);
  }
  return { buf: out.buf, start: 0, end: out.end, depth };
}

export function jsonArrappend(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, 2);
  const text = valueArguments(ctx, 3);
  const change = new DocumentChange(ctx);
  const lengths = change.each(path, NOT_AN_ARRAY, isArray, (array) => {
    change.plan.append(array, text);
    return array.length() + args.count - 3;
  });
  change.commit(JSON_EVENT['json.arrappend']);
  replyIntegers(reply, path, lengths);
}

export function jsonArrinsert(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, 2);
  const index = indexArgument(args, 3);
  const text = valueArguments(ctx, 4);
  const change = new DocumentChange(ctx);
  const lengths = change.each(path, NOT_AN_ARRAY, isArray, (array) => {
    const length = array.length();
    if (Math.abs(index) > length) throw new JsonError('ERR index out of bounds');
    if (index === length) change.plan.append(array, text);
    else change.plan.insertBefore(array.element(index)!, text);
    return length + args.count - 4;
  });
  change.commit(JSON_EVENT['json.arrinsert']);
  replyIntegers(reply, path, lengths);
}

export function jsonArrpop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const hasFormat = formatArgument(args, 3) !== undefined && args.equalsIgnoreCase(2, 'format');
  // FORMAT is not validated for a replayed record, whose reply is discarded.
  if (hasFormat && !ctx.isRecord) checkFormat(args, 3, 'strings');
  const pathArg = hasFormat ? 4 : 2;
  checkMaxArguments(args, pathArg + 2);
  const path = pathArgument(ctx, pathArg);
  const index = indexArgument(args, pathArg + 1, -1);
  const change = new DocumentChange(ctx);
  let poppedBytes = 0;
  const popped = change.each(path, NOT_AN_ARRAY, isArray, (array) => {
    const length = array.length();
    if (length === 0) return null;
    const element = array.element(index < 0 ? Math.max(length + index, 0) : Math.min(index, length - 1))!;
    change.plan.remove(element);
    // Once the reply exceeds the client's limit, the command still removes the elements but stops copying them.
    if (!path.isLegacy && poppedBytes > Math.max(ctx.budget.maxReplyBytes, 0)) return null;
    const text = element.copy();
    requireMemoryToGrow(poppedBytes, text.end);
    poppedBytes += text.end;
    return text;
  });
  change.commit(JSON_EVENT['json.arrpop']);
  if (hasFormat && ctx.dirty > 0) recordWithoutFormat(ctx);
  replyResults(reply, path, popped, ({ buf, start, end }) => reply.bulk(buf, start, end));
}

/**
 * Journals JSON.ARRPOP without its FORMAT option. Earlier versions do not support the option, and Redis accepts some
 * formats only in RESP3.
 */
function recordWithoutFormat(ctx: CommandContext): void {
  const { buf, starts, ends, count } = ctx.args;
  const effect = ctx.effect(1, count - 2);
  effect.argText('JSON.ARRPOP');
  for (let arg = 1; arg < count; arg += arg === 1 ? 3 : 1) effect.arg(buf, starts[arg], ends[arg]);
}

export function jsonArrtrim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, 2);
  const [start, stop] = [indexArgument(args, 3), indexArgument(args, 4)];
  const change = new DocumentChange(ctx);
  const lengths = change.each(path, NOT_AN_ARRAY, isArray, (array) => {
    const length = array.length();
    const first = start < 0 ? Math.max(length + start, 0) : start;
    const end = Math.min((stop < 0 ? Math.max(length + stop, 0) : stop) + 1, length);
    if (first >= end) {
      if (length > 0) change.plan.replace(array, plainText('[]'));
      return 0;
    }
    change.plan.removeRange(array, 0, first);
    change.plan.removeRange(array, end, length);
    return end - first;
  });
  change.commit(JSON_EVENT['json.arrtrim']);
  replyIntegers(reply, path, lengths);
}
