/**
 * SSCAN, HSCAN and ZSCAN. As in Redis, a compact value is returned whole and COUNT is ignored. Other values are scanned
 * by hash bucket (HashTable.scan).
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { GlobPattern } from '../../storage/keyspace/patterns/glob-pattern.ts';
import type { CommandContext } from './command-context.ts';
import { type NamesOnlyWord, ScanRequest } from './scan-request.ts';
import { typedRead } from './typed-entry.ts';

/**
 * The maximum number of buckets that a call visits per requested member. This bounds the work of a call on a sparse
 * table.
 */
const BUCKETS_PER_MEMBER = 10;

/** Access to the members of `ctx.entry`, for one type. A position identifies a member until the command ends. */
export interface MemberWalk {
  readonly type: number;
  /** The option that omits the values or scores from the reply (NOVALUES, NOSCORES), if the command supports one. */
  readonly namesOnlyWord?: NamesOnlyWord;
  /** Opens the value of `ctx.entry`. Returns true if it is compact. */
  open(ctx: CommandContext): boolean;
  /** Writes all members that match. Returns the number of elements written. */
  replyAll(ctx: CommandContext, pattern: GlobPattern, reply: ReplyWriter, namesOnly: boolean): number;
  /** Visits the members in the bucket of the cursor. Returns the next cursor, 0 at the end. */
  scan(ctx: CommandContext, cursor: number, visit: (position: Handle) => void): number;
  /** Writes one member, if it matches. Returns the number of elements written. */
  replyAt(ctx: CommandContext, position: number, pattern: GlobPattern, reply: ReplyWriter, namesOnly: boolean): number;
}

const request = new ScanRequest(2);
/** The positions of the members that the running call found. */
const positions: Handle[] = [];
const collect = (position: Handle): void => {
  positions.push(position);
};

/** Runs SSCAN, HSCAN or ZSCAN key cursor [option …] on the type that `walk` reads, and writes the reply. */
export function scanMembers(walk: MemberWalk, ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const cursorError = request.parseCursor(args);
  if (cursorError !== null) return reply.error(cursorError);
  if (!typedRead(ctx, 1, walk.type, reply)) return;
  const isThere = ctx.entry !== 0;
  const error = isThere ? request.parseOptions(args, walk.namesOnlyWord) : null;
  if (error !== null) return reply.error(error);
  positions.length = 0;
  const isWhole = isThere && walk.open(ctx);
  const next = isWhole || !isThere ? 0 : collectSome(walk, ctx);
  reply.array(2);
  reply.bulkText(String(next));
  const mark = reply.mark();
  const { pinned } = ctx.large;
  const { pattern, namesOnly } = request;
  let replies = isWhole ? walk.replyAll(ctx, pattern, reply, namesOnly) : 0;
  for (const position of positions) replies += walk.replyAt(ctx, position, pattern, reply, namesOnly);
  const end = reply.pos;
  reply.arrayBefore(mark, replies);
  ctx.large.shiftReplies(pinned, reply.pos - end);
}

function collectSome(walk: MemberWalk, ctx: CommandContext): number {
  let cursor = request.cursor % 2 ** 32;
  let buckets = request.count * BUCKETS_PER_MEMBER;
  do cursor = walk.scan(ctx, cursor, collect);
  while (cursor !== 0 && --buckets > 0 && positions.length < request.count);
  return cursor;
}
