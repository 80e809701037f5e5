/** Helpers for the stream commands: parsing IDs in arguments, and writing IDs and entries to replies and records. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { RecordWriter } from '../../engine/api/records/record-writer.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_INT64, parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { ElementReader } from '../../storage/types/encodings/element-reader.ts';
import { MAX_DELIVERY_COUNT } from '../../storage/types/streams/pending-entry.ts';
import type { StreamCursor } from '../../storage/types/streams/stream-cursor.ts';
import { ID_FORM, ID_TEXT_BYTES, INTERVAL_END, type StreamId } from '../../storage/types/streams/stream-id.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';

export const INVALID_ID = 'ERR Invalid stream ID specified as stream command argument';

const text = Buffer.alloc(ID_TEXT_BYTES);

/** Returns the stream accessor of `ctx.ks`, the keyspace of the most recent key lookup. */
export function streamsOf(ctx: CommandContext): Streams {
  return ctx.ks.values.streams;
}

/** Parses a stream ID into `id`. A missing sequence number defaults to 0. Returns false after an error reply. */
export function idArgument(args: Args, index: number, id: StreamId, reply: ReplyWriter): boolean {
  if (id.parse(args.buf, args.starts[index], args.ends[index], false) === ID_FORM.whole) return true;
  return reply.reject(INVALID_ID, false);
}

/**
 * Parses the start or end of an ID range into `id`. An exclusive bound is incremented or decremented, so that `id` is
 * always inclusive. Returns false after an error reply.
 */
export function endArgument(args: Args, index: number, id: StreamId, isStart: boolean, reply: ReplyWriter): boolean {
  const end = id.parseEnd(args.buf, args.starts[index], args.ends[index], isStart);
  if (end === INTERVAL_END.included) return true;
  if (end === INTERVAL_END.none) reply.error(INVALID_ID);
  else if (isStart ? id.increment() : id.decrement()) return true;
  else reply.error(`ERR invalid ${isStart ? 'start' : 'end'} ID for the interval`);
  return false;
}

/** Parses a 64-bit integer. Returns null after an error reply. */
export function exactArgument(args: Args, index: number, reply: ReplyWriter): bigint | null {
  const value = parseInt64(args.buf, args.starts[index], args.ends[index]);
  if (value === null) reply.error(ERR.NOT_INTEGER);
  return value;
}

/** Returns true if argument `index` is this single ASCII character. As in Redis, a zero byte ends the argument. */
export function isCharacterArgument(args: Args, index: number, character: string): boolean {
  return args.equalsIgnoreCase(index, character);
}

/** Returns argument `index` for use in an error message, truncated at the first NUL byte as in Redis. */
export function quoted(args: Args, index: number): string {
  const words = args.text(index);
  const nul = words.indexOf('\0');
  return nul < 0 ? words : words.slice(0, nul);
}

/** Writes an id as the bulk string `ms-seq`. */
export function replyId(reply: ReplyWriter, id: StreamId): void {
  reply.bulk(text, 0, id.write(text, 0));
}

/** Adds an id to a record, as the one argument `ms-seq`. */
export function effectId(effect: RecordWriter, id: StreamId): void {
  effect.arg(text, 0, id.write(text, 0));
}

/** Adds the command's argument `index` to a record, unchanged. */
export function effectArgument(effect: RecordWriter, args: Args, index: number): void {
  effect.arg(args.buf, args.starts[index], args.ends[index]);
}

function replyElement(reply: ReplyWriter, element: ElementReader): void {
  if (!element.isInteger) reply.bulkView(element.view, element.buf, element.vStart, element.vEnd);
  else if (Number.isSafeInteger(element.integer)) reply.bulkNumber(element.integer);
  else reply.bulkText(element.integerText());
}

/** Replies with a delivery count. MAX_DELIVERY_COUNT is written as the maximum int64. */
export function replyDeliveryCount(reply: ReplyWriter, times: number): void {
  if (times === MAX_DELIVERY_COUNT) reply.bigInteger(MAX_INT64);
  else reply.integer(times);
}

/** Adds a delivery count to a record. MAX_DELIVERY_COUNT is written as the maximum int64. */
export function effectDeliveryCount(effect: RecordWriter, times: number): void {
  if (times === MAX_DELIVERY_COUNT) effect.argBig(MAX_INT64);
  else effect.argNumber(times);
}

/**
 * Replies with the entry at the cursor as [ID, [field, value, …]]. `more` is the number of further elements that the
 * caller appends to the outer array.
 */
export function replyEntry(reply: ReplyWriter, cursor: StreamCursor, more = 0): void {
  reply.array(2 + more);
  replyId(reply, cursor.id);
  const fields = cursor.fields;
  reply.array(fields * 2);
  for (let i = 0; i < fields; i++) {
    replyElement(reply, cursor.readName());
    replyElement(reply, cursor.readValue());
  }
}

/** Replies with an array of the cursor's next entries, at most `count`. */
export function replyNextEntries(reply: ReplyWriter, cursor: StreamCursor, count: number): void {
  const mark = reply.mark();
  let entries = 0;
  for (; entries < count && cursor.next(); entries++) replyEntry(reply, cursor);
  reply.arrayBefore(mark, entries);
}
