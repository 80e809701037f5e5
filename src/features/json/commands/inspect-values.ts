/** The commands that report on the values at a path. With a legacy path they report on the first match. */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { JsonError } from '../json-error.ts';
import type { Path } from '../path/path-syntax.ts';
import { allMatches, firstMatch } from '../path/select-values.ts';
import { areEqual } from '../store/compare-values.ts';
import { ENCODING } from '../store/documents.ts';
import { JsonValue } from '../store/json-value.ts';
import { decodeString } from '../text/compact-text.ts';
import { formatNumber, numberOf } from '../text/exact-numbers.ts';
import {
  checkMaxArguments,
  indexArgument,
  missingPath,
  NO_KEY_ERROR,
  pathArgument,
  readDocument,
  replyResults,
  valueArgument,
  wrongKind,
} from './document-access.ts';

/** Returns all matches or, for a legacy path, only the first. Throws JsonError if a legacy path matches nothing. */
function reported(root: JsonValue, path: Path): JsonValue[] {
  if (!path.isLegacy) return allMatches(root, path.segments);
  const first = firstMatch(root, path.segments);
  if (first === null) throw missingPath(path);
  return [first];
}

/**
 * Calls `write` for each match of type `kind`, and replies null for the other matches. For a legacy path, a match of
 * another type throws WRONGTYPE.
 */
function replyForKind(
  reply: ReplyWriter,
  root: JsonValue,
  path: Path,
  kind: 'array' | 'object' | 'string',
  write: (value: JsonValue) => void,
): void {
  const values = reported(root, path);
  if (path.isLegacy && values[0].kind !== kind) throw wrongKind(kind, values[0]);
  const suitable = values.map((value) => (!value.isNumber && value.kind === kind ? value : null));
  replyResults(reply, path, suitable, write);
}

/** Runs a read command of the form `key [path]` that applies to values of type `kind`. */
function inspect(
  ctx: CommandContext,
  reply: ReplyWriter,
  kind: 'array' | 'object' | 'string',
  write: (value: JsonValue) => void,
): void {
  checkMaxArguments(ctx.args, 3);
  const path = pathArgument(ctx, 2);
  const root = readDocument(ctx);
  if (root === null && !path.isLegacy) throw new JsonError(NO_KEY_ERROR);
  // If a legacy path matches nothing, only JSON.OBJLEN and JSON.OBJKEYS reply null; the other commands fail.
  if (root === null || (kind === 'object' && path.isLegacy && firstMatch(root, path.segments) === null)) reply.null();
  else replyForKind(reply, root, path, kind, write);
}

export function jsonStrlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  inspect(ctx, reply, 'string', (value) => reply.integer(value.length()));
}

export function jsonArrlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  inspect(ctx, reply, 'array', (value) => reply.integer(value.length()));
}

export function jsonObjlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  inspect(ctx, reply, 'object', (value) => reply.integer(value.length()));
}

export function jsonObjkeys(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  inspect(ctx, reply, 'object', (value) => {
    reply.array(value.length());
    value.each((member) => replyBytes(reply, decodeString(member.name)));
  });
}

function replyBytes(reply: ReplyWriter, bytes: Buffer): void {
  reply.bulk(bytes, 0, bytes.length);
}

export function jsonType(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 3);
  const path = pathArgument(ctx, 2);
  const root = readDocument(ctx);
  if (reply.resp === 3) reply.array(1);
  if (root === null) return reply.null();
  const values = path.isLegacy ? [firstMatch(root, path.segments)] : allMatches(root, path.segments);
  replyResults(reply, path, values, (value) => reply.bulkText(value.kind));
}

export function jsonArrindex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 6);
  const path = pathArgument(ctx, 2);
  const text = valueArgument(ctx, 3);
  const [start, stop] = [indexArgument(args, 4), indexArgument(args, 5)];
  const root = readDocument(ctx);
  if (root === null) throw missingPath(path);
  const wanted = JsonValue.ofText(root.place.docs, text, root.place.budget);
  replyForKind(reply, root, path, 'array', (array) => reply.integer(indexOf(array, wanted, start, stop)));
}

/**
 * Returns the index of the first element in [start, stop) that equals `wanted`, or -1. A `stop` of 0 means the end of
 * the array. Negative indexes count from the end, and out-of-range indexes are clamped.
 */
function indexOf(array: JsonValue, wanted: JsonValue, start: number, stop: number): number {
  const length = array.length();
  const first = Math.max(start < 0 ? length + start : Math.min(start, length - 1), 0);
  const end = stop <= 0 ? length + stop : stop;
  let index = first - 1;
  const isEnded = array.each((element) => ++index >= end || areEqual(element, wanted, true), first);
  return isEnded && index < end ? index : -1;
}

export function jsonResp(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 3);
  const path = pathArgument(ctx, 2);
  const root = readDocument(ctx);
  if (root === null) reply.null();
  else replyResults(reply, path, reported(root, path), (value) => replyAsResp(reply, value));
}

function replyAsResp(reply: ReplyWriter, value: JsonValue): void {
  if (value.isString) return replyBytes(reply, value.string());
  if (value.isNull) return reply.null();
  if (value.isNumber) {
    const number = numberOf(value);
    return typeof number === 'bigint' ? reply.bigInteger(number) : reply.doubleText(formatNumber(number));
  }
  if (!value.isArray && !value.isObject) return reply.simple(String(value.isTrue));
  reply.array(1 + value.length() * (value.isObject ? 2 : 1));
  reply.simple(value.isObject ? '{' : '[');
  value.each((child) => {
    if (value.isObject) replyBytes(reply, decodeString(child.name));
    replyAsResp(reply, child);
  });
}

export function jsonDebugMemory(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  checkMaxArguments(args, 4);
  const path = pathArgument(ctx, 3);
  const root = readDocument(ctx, 2);
  if (root === null) return path.isLegacy ? reply.integer(0) : reply.emptyArray();
  replyResults(reply, path, reported(root, path), (value) => reply.integer(memoryOf(value)));
}

/**
 * Returns the memory usage of a value. For a nested value, that is the length of its text plus the nodes that the text
 * references.
 */
function memoryOf(value: JsonValue): number {
  const { docs, block, budget } = value.place;
  let bytes = value.depth === 0 ? docs.memoryBytes(block, ENCODING.document) : value.end - value.start;
  if (value.depth > 0) for (const node of value.nodes()) bytes += docs.nodeMemory(node);
  budget.spend(bytes);
  return bytes;
}
