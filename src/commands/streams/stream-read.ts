/**
 * XREAD. For a blocked client, the command is re-executed when one of its streams gets a new entry. `$` is resolved to
 * an ID in the first execution, whereas `+` means the last entry at the time when the client is served.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { WAITER_KIND } from '../../storage/shard/waiter-queues.ts';
import { MAX_ID, StreamId } from '../../storage/types/streams/stream-id.ts';
import { STREAM_LAST_ID } from '../../storage/types/streams/stream-value.ts';
import { mayWait, waitForKeys } from '../blocking/blocking.ts';
import { idArgument, isCharacterArgument, replyEntry, streamsOf } from './stream-arguments.ts';
import { StreamReadRequest } from './stream-read-request.ts';

const request = new StreamReadRequest();
/** The id after which to read, for each key. */
const after: StreamId[] = [];
/** For each key, true if its ID argument is `+`, which requests only the last entry. `after` is then 0-0. */
const lastOnly: boolean[] = [];
const start = new StreamId();
const greatest = new StreamId();

/** Extends the array to at least `count` ids. */
export function reserveForIds(ids: StreamId[], count: number): void {
  while (ids.length < count) ids.push(new StreamId());
}

export function xread(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = request.parse(args, false);
  if (error !== null) return reply.error(error);
  reserveForIds(after, request.keys);
  for (let i = 0; i < request.keys; i++) if (!resolve(ctx, args, i, reply)) return;
  if (serveRead(ctx, args, reply)) return;
  const { firstKey, keys, blockMs } = request;
  if (blockMs < 0 || !mayWait(ctx)) reply.nullArray();
  else waitForKeys(ctx, withIds(args), firstKey, keys, WAITER_KIND.stream, blockMs, reply);
}

/** Returns the arguments, with each `$` replaced by the last id of its stream. */
function withIds(args: Args): Args {
  const firstId = request.firstKey + request.keys;
  return args.rewritten((i) => (i < firstId || lastOnly[i - firstId] ? null : after[i - firstId].toString()));
}

/** Returns true if a stream in a held shard has new entries for a blocked client. */
export function isReadReady(ctx: CommandContext, args: Args): boolean {
  if (request.parse(args, false) !== null) return false;
  for (let i = 0; i < request.keys; i++) {
    const key = request.firstKey + i;
    if (!ctx.commandShards.has(ctx.shardOfArg[key])) continue;
    const h = ctx.findWrite(key);
    if (h === 0 || ctx.ks.typeOf(h) !== TYPE_STREAM) continue;
    const id = key + request.keys;
    if (isCharacterArgument(args, id, '+')) start.setZero();
    else start.parse(args.buf, args.starts[id], args.ends[id], false);
    const streams = streamsOf(ctx);
    const root = ctx.ks.structure(h);
    streams.greatestId(root, greatest);
    if (streams.length(root) > 0 && greatest.compare(start) > 0) return true;
  }
  return false;
}

/** Finds the id after which to read key number `i`. Returns false after an error reply. */
function resolve(ctx: CommandContext, args: Args, i: number, reply: ReplyWriter): boolean {
  if (!ctx.servesWaiter && !typedRead(ctx, request.firstKey + i, TYPE_STREAM, reply)) return false;
  const at = request.firstKey + request.keys + i;
  lastOnly[i] = isCharacterArgument(args, at, '+');
  if (lastOnly[i]) {
    after[i].setZero();
    return true;
  }
  if (isCharacterArgument(args, at, '$')) {
    if (ctx.entry === 0) after[i].setZero();
    else streamsOf(ctx).loadId(ctx.ks.structure(ctx.entry), STREAM_LAST_ID, after[i]);
    return true;
  }
  if (!isCharacterArgument(args, at, '>')) return idArgument(args, at, after[i], reply);
  return reply.reject(
    'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    false,
  );
}

/** Replies with each stream's entries after its ID in `after`. Returns false, without a reply, if there are none. */
function serveRead(ctx: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const mark = reply.mark();
  let served = 0;
  for (let i = 0; i < request.keys && !(served > 0 && reply.isTruncated); i++) {
    const key = request.firstKey + i;
    if (ctx.servesWaiter && !ctx.commandShards.has(ctx.shardOfArg[key])) continue;
    const h = ctx.findPeek(key);
    if (h === 0 || (ctx.servesWaiter && ctx.ks.typeOf(h) !== TYPE_STREAM)) continue;
    const streams = streamsOf(ctx);
    const root = ctx.ks.structure(h);
    streams.greatestId(root, greatest);
    if (streams.length(root) === 0 || greatest.compare(after[i]) <= 0) continue;
    served++;
    replyStreamName(reply, args, key);
    start.copy(after[i]);
    start.increment();
    const entriesMark = reply.mark();
    const max = lastOnly[i] ? 1 : request.count === 0 ? Number.POSITIVE_INFINITY : request.count;
    let entries = 0;
    const cursor = streams.cursor;
    cursor.begin(streams.nodesOf(root), start, MAX_ID, lastOnly[i]);
    while (entries < max && cursor.next()) {
      replyEntry(reply, cursor);
      entries++;
    }
    reply.arrayBefore(entriesMark, entries);
  }
  if (served > 0) finishStreams(reply, mark, served);
  return served > 0;
}

/** Writes the name of a stream before its entries: the key of a map in RESP3, the first of a pair in RESP2. */
export function replyStreamName(reply: ReplyWriter, args: Args, key: number): void {
  if (reply.resp === 2) reply.array(2);
  reply.bulk(args.buf, args.starts[key], args.ends[key]);
}

/** Inserts the header of a reply with `streams` streams at `mark`: an array in RESP2, a map in RESP3. */
export function finishStreams(reply: ReplyWriter, mark: number, streams: number): void {
  if (reply.resp === 2) reply.arrayBefore(mark, streams);
  else reply.mapBefore(mark, streams);
}
