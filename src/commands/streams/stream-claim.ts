/** XCLAIM and XAUTOCLAIM. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { StreamGroups } from '../../storage/types/streams/stream-group.ts';
import { ID_FORM, StreamId, ZERO_ID } from '../../storage/types/streams/stream-id.ts';
import { recount } from '../../storage/types/streams/stream-lag.ts';
import { endArgument, idArgument, quoted, replyEntry, replyId } from './stream-arguments.ts';
import { effectAcknowledged, effectClaim, effectGroup } from './stream-effects.ts';
import { GroupAccess, nameLengthError } from './stream-group-lookup.ts';

const KEY = 1;
const GROUP = 2;
const CONSUMER = 3;
const FIRST_ID = 5;
const DEFAULT_COUNT = 100;
/** XAUTOCLAIM examines at most COUNT times this many pending entries. */
const ATTEMPTS_PER_ENTRY = 10;
const MAX_COUNT = 2 ** 59;

const access = reused(new GroupAccess());
const id = new StreamId();
const lastId = new StreamId();
const present = new StreamId();

/** The options of the running XCLAIM or XAUTOCLAIM. */
class ClaimOptions {
  minIdleMs = 0;
  deliveredMs = -1;
  times = -1;
  force = false;
  justId = false;
  count = 0;

  parseMinIdle(args: Args, command: string, reply: ReplyWriter): boolean {
    this.minIdleMs = Math.max(longArgument(args, 4, reply, `ERR Invalid min-idle-time argument for ${command}`), 0);
    return !Number.isNaN(this.minIdleMs);
  }

  /** Parses the options of XCLAIM from argument `at` on. Returns false after an error reply. */
  parseClaim(ctx: CommandContext, args: Args, at: number, reply: ReplyWriter): boolean {
    this.deliveredMs = this.times = -1;
    this.force = this.justId = false;
    lastId.setZero();
    for (; at < args.count; at++) {
      const more = at + 1 < args.count;
      if (args.equalsIgnoreCase(at, 'force')) {
        this.force = true;
      } else if (args.equalsIgnoreCase(at, 'justid')) {
        this.justId = true;
      } else if (more && args.equalsIgnoreCase(at, 'idle')) {
        this.deliveredMs = ctx.nowMs - longArgument(args, ++at, reply, 'ERR Invalid IDLE option argument for XCLAIM');
        if (Number.isNaN(this.deliveredMs)) return false;
      } else if (more && args.equalsIgnoreCase(at, 'time')) {
        this.deliveredMs = longArgument(args, ++at, reply, 'ERR Invalid TIME option argument for XCLAIM');
        if (Number.isNaN(this.deliveredMs)) return false;
      } else if (more && args.equalsIgnoreCase(at, 'retrycount')) {
        this.times = longArgument(args, ++at, reply, 'ERR Invalid RETRYCOUNT option argument for XCLAIM');
        if (Number.isNaN(this.times)) return false;
      } else if (more && args.equalsIgnoreCase(at, 'lastid')) {
        if (!idArgument(args, ++at, lastId, reply)) return false;
      } else {
        return reply.reject(`ERR Unrecognized XCLAIM option '${quoted(args, at)}'`, false);
      }
    }
    return true;
  }

  /** Parses the options of XAUTOCLAIM. Returns false after an error reply. */
  parseAutoClaim(args: Args, reply: ReplyWriter): boolean {
    if (!this.parseMinIdle(args, 'XAUTOCLAIM', reply) || !endArgument(args, 5, id, true, reply)) return false;
    this.count = DEFAULT_COUNT;
    this.justId = this.force = false;
    this.times = -1;
    for (let at = 6; at < args.count; at++) {
      if (at + 1 < args.count && args.equalsIgnoreCase(at, 'count')) {
        this.count = longArgument(args, ++at, reply, 'ERR COUNT must be > 0');
        if (Number.isNaN(this.count)) return false;
        if (this.count >= 1 && this.count < MAX_COUNT) continue;
        return reply.reject('ERR COUNT must be > 0', false);
      }
      if (!args.equalsIgnoreCase(at, 'justid')) return reply.reject(ERR.SYNTAX, false);
      this.justId = true;
    }
    return true;
  }
}

const options = new ClaimOptions();

/** Reserves memory for a new consumer and `entries` claimed entries. Returns false after an error reply. */
function hasCapacity(ctx: CommandContext, args: Args, entries: number, reply: ReplyWriter): boolean {
  const { groups } = access.streams;
  const { pending } = groups;
  const refusal = nameLengthError(args, CONSUMER);
  if (refusal !== null) return reply.reject(refusal, false);
  const known = access.consumer(args, CONSUMER);
  const own = known === 0 ? 0 : groups.ownOf(known);
  const bytes = StreamGroups.CREATION_BYTES + args.length(CONSUMER) + pending.growthBytes(entries, access.group, own);
  if (ctx.reserve(bytes)) return true;
  return reply.reject(ERR.OOM, false);
}

/**
 * Removes an entry that has been deleted from the stream from the group's pending entries list (PEL), and journals
 * XACK.
 */
function removeDeletedFromPending(ctx: CommandContext, args: Args, entry: Handle, entryId: StreamId): void {
  access.streams.groups.acknowledge(access.group, entry);
  effectAcknowledged(ctx, args, KEY, GROUP, entryId);
  ctx.countChanges();
}

/** Writes the entry at the cursor, or with JUSTID only its id. */
function replyClaimed(reply: ReplyWriter): void {
  const cursor = access.streams.cursor;
  if (options.justId) replyId(reply, cursor.id);
  else replyEntry(reply, cursor);
}

export function xclaim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!access.require(ctx, args, KEY, GROUP, true, reply) || !options.parseMinIdle(args, 'XCLAIM', reply)) return;
  let end = FIRST_ID;
  while (end < args.count && id.parse(args.buf, args.starts[end], args.ends[end], false) === ID_FORM.whole) end++;
  if (!options.parseClaim(ctx, args, end, reply) || !hasCapacity(ctx, args, end - FIRST_ID, reply)) return;
  const { groups } = access.streams;
  groups.loadLastId(access.group, present);
  let isAhead = lastId.compare(present) > 0;
  if (isAhead) {
    groups.setLastId(access.group, lastId);
    recount(access.streams, access.root, access.group, lastId);
  }
  // Clamp an invalid or future delivery time to now. A delivery time in a record is kept as it is.
  const isReplay = ctx.isRecord && options.deliveredMs >= 0;
  if (!isReplay && (options.deliveredMs < 0 || options.deliveredMs > ctx.nowMs)) options.deliveredMs = ctx.nowMs;
  const consumer = access.openConsumer(ctx, args, KEY, GROUP);
  const mark = reply.mark();
  let claimed = 0;
  for (let i = FIRST_ID; i < end; i++) {
    id.parse(args.buf, args.starts[i], args.ends[i], false);
    if (!claim(ctx, args, consumer)) continue;
    replyClaimed(reply);
    claimed++;
    // The journaled XCLAIM already carries the group's last ID, so no separate XGROUP SETID is needed.
    isAhead = false;
  }
  reply.arrayBefore(mark, claimed);
  if (!isAhead) return;
  effectGroup(ctx, args, KEY, GROUP, access.streams, access.group);
  ctx.countChanges();
}

/**
 * Claims the entry `id` for the consumer if the options allow it. Returns true if it did; the cursor is then at the
 * entry.
 */
function claim(ctx: CommandContext, args: Args, consumer: Handle): boolean {
  const { streams, group, root } = access;
  const { groups } = streams;
  const { pending } = groups;
  const { minIdleMs, times, force } = options;
  let entry = pending.find(groups.pendingOf(group), id);
  if (!streams.find(root, id)) {
    if (entry !== 0) removeDeletedFromPending(ctx, args, entry, id);
    return false;
  }
  if (entry === 0 && !force) return false;
  if (entry !== 0 && minIdleMs > 0 && !pending.entries.isIdle(entry, ctx.nowMs, minIdleMs)) return false;
  const before = entry === 0 ? 1 : pending.entries.times(entry);
  const after = times >= 0 ? times : options.justId ? before : before + 1;
  entry = groups.deliver(group, entry, consumer, id, options.deliveredMs, after);
  groups.setActiveMs(consumer, ctx.usedMs);
  effectClaim(ctx, args, KEY, GROUP, streams, group, entry);
  ctx.countChanges();
  return true;
}

export function xautoclaim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.parseAutoClaim(args, reply) || !access.require(ctx, args, KEY, GROUP, true, reply)) return;
  const { groups } = access.streams;
  const { pending } = groups;
  const tree = groups.pendingOf(access.group);
  if (!hasCapacity(ctx, args, Math.min(options.count, pending.tree.count(tree)), reply)) return;
  const consumer = access.openConsumer(ctx, args, KEY, GROUP);
  options.deliveredMs = ctx.nowMs;
  const deleted: StreamId[] = [];
  let attempts = options.count * ATTEMPTS_PER_ENTRY;
  let claimed = 0;
  const mark = reply.mark();
  let isMore = pending.seek(tree, id);
  while (isMore && attempts-- > 0 && claimed + deleted.length < options.count) {
    pending.entries.loadId(pending.tree.entry(), id);
    if (!access.streams.find(access.root, id)) {
      removeDeletedFromPending(ctx, args, pending.tree.entry(), id);
      const deletedId = new StreamId();
      deletedId.copy(id);
      deleted.push(deletedId);
    } else if (claim(ctx, args, consumer)) {
      replyClaimed(reply);
      claimed++;
    }
    // Seek to the next ID again, because the lookups above have moved the PEL cursor.
    isMore = id.increment() && pending.seek(tree, id);
  }
  reply.arrayBefore(mark, claimed);
  finishAutoClaimReply(reply, mark, isMore ? pending.tree.entry() : 0, deleted);
}

/**
 * Completes the reply of XAUTOCLAIM, whose array of claimed entries starts at `mark`. Inserts the next cursor before
 * that array (the ID of pending entry `next`, or 0-0 if `next` is 0), and appends the deleted IDs.
 */
function finishAutoClaimReply(reply: ReplyWriter, mark: number, next: Handle, deleted: readonly StreamId[]): void {
  reply.array(deleted.length);
  for (const deletedId of deleted) replyId(reply, deletedId);
  id.copy(ZERO_ID);
  if (next !== 0) access.streams.groups.pending.entries.loadId(next, id);
  const text = Buffer.from(id.toString(), 'latin1');
  reply.insertBulks(1, [mark], [text], [0], [text.length]);
  reply.arrayBefore(mark, 3);
}
