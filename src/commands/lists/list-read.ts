/** LLEN, LINDEX, LRANGE and LPOS. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument, signedCountArgument } from '../../engine/api/integer-arguments.ts';
import { replyListpack } from '../../engine/api/listpack-replies.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_LIST } from '../../storage/keyspace/entry.ts';
import type { Lists } from '../../storage/types/lists/list-value.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';

const RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

/** Replies with the element at the cursor. */
export function replyElement(lists: Lists, reply: ReplyWriter): void {
  lists.load();
  const { vBuf, vStart, vEnd } = lists.list;
  reply.bulk(vBuf, vStart, vEnd);
}

export function llen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  reply.integer(entry === 0 ? 0 : ks.values.lists.count(ks.structure(entry), ks.encodingOf(entry)));
}

export function lindex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.null();
  const index = longArgument(args, 2, reply);
  if (Number.isNaN(index)) return;
  const { lists } = ks.values;
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const count = lists.length();
  if (index >= count || index < -count || !lists.seek(index)) return reply.null();
  replyElement(lists, reply);
}

export function lrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const from = longArgument(args, 2, reply);
  if (Number.isNaN(from)) return;
  const to = longArgument(args, 3, reply);
  if (Number.isNaN(to) || !typedRead(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.emptyArray();
  const { lists } = ks.values;
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const count = lists.length();
  const first = Math.max(from < 0 ? from + count : from, 0);
  const last = Math.min(to < 0 ? to + count : to, count - 1);
  if (first > last || first >= count) return reply.emptyArray();
  reply.array(last - first + 1);
  lists.seek(first);
  replyElements(lists, last - first + 1, reply);
}

/** Replies with `left` elements starting at the cursor. The list must contain at least that many from there. */
function replyElements(lists: Lists, left: number, reply: ReplyWriter): void {
  for (;;) {
    left = replyListpack(lists.list, lists.node, lists.at, left, reply);
    if (left === 0) return;
    if (!lists.nextNode()) throw new Error('the list contains fewer elements than its recorded length');
  }
}

/** Options of LPOS. */
class PositionOptions {
  rank = 1;
  /** The value of COUNT, or -1 if the option is absent, in which case the reply is only the first match. */
  count = -1;
  /** The max number of elements to compare, or 0 for all. */
  maxCompared = 0;

  /** Parses the options. Returns false after an error reply. */
  read(args: Args, reply: ReplyWriter): boolean {
    for (let i = 3; i < args.count; i += 2) {
      const hasValue = i + 1 < args.count;
      if (hasValue && args.equalsIgnoreCase(i, 'rank')) {
        this.rank = signedCountArgument(args, i + 1, reply);
        if (Number.isNaN(this.rank)) return false;
        if (this.rank !== 0) continue;
        reply.error(RANK_ZERO);
      } else if (hasValue && args.equalsIgnoreCase(i, 'count')) {
        this.count = atLeastArgument(args, i + 1, 0, reply, "ERR COUNT can't be negative");
        if (!Number.isNaN(this.count)) continue;
      } else if (hasValue && args.equalsIgnoreCase(i, 'maxlen')) {
        this.maxCompared = atLeastArgument(args, i + 1, 0, reply, "ERR MAXLEN can't be negative");
        if (!Number.isNaN(this.maxCompared)) continue;
      } else {
        reply.error(ERR.SYNTAX);
      }
      return false;
    }
    return true;
  }
}

export function lpos(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = new PositionOptions();
  if (!options.read(args, reply) || !typedRead(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  const single = options.count < 0;
  if (entry === 0) {
    if (single) reply.null();
    else reply.emptyArray();
    return;
  }
  const { lists } = ks.values;
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const backwards = options.rank < 0;
  const wanted = single ? 1 : options.count === 0 ? Number.POSITIVE_INFINITY : options.count;
  const { buf, starts, ends } = args;
  const length = lists.length();
  const max = options.maxCompared === 0 ? length : Math.min(options.maxCompared, length);
  const mark = reply.mark();
  let found = 0;
  let skip = Math.abs(options.rank) - 1;
  let more = lists.seek(backwards ? -1 : 0);
  for (let compared = 0; more && compared < max && found < wanted; compared++) {
    const skipped = lists.search(backwards, max - compared, buf, starts[2], ends[2]);
    if (skipped < 0) break;
    compared += skipped;
    if (skip-- <= 0) {
      reply.integer(backwards ? length - 1 - compared : compared);
      found++;
    }
    more = backwards ? lists.prev() : lists.next();
  }
  if (!single) reply.arrayBefore(mark, found);
  else if (found === 0) reply.null();
}
