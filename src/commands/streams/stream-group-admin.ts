/** XGROUP. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, wrongFormError } from '../../engine/api/errors.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../storage/keyspace/key-events.ts';
import { StreamGroups } from '../../storage/types/streams/stream-group.ts';
import { ID_FORM, StreamId } from '../../storage/types/streams/stream-id.ts';
import { DETACHED_GROUP, STREAM_LAST_ID } from '../../storage/types/streams/stream-value.ts';
import { putStream } from './stream-add.ts';
import { exactArgument, INVALID_ID, idArgument, isCharacterArgument } from './stream-arguments.ts';
import { effectGroup } from './stream-effects.ts';
import { GroupAccess, nameLengthError, noGroupError } from './stream-group-lookup.ts';

const KEY = 2;
const GROUP = 3;

const access = reused(new GroupAccess());
const id = new StreamId();

/** Parses the options after the id. Returns ENTRIESREAD, -1 if it is unknown, or null after an error reply. */
function parseOptions(ctx: CommandContext, args: Args, isCreate: boolean, reply: ReplyWriter): bigint | null {
  let entriesRead = -1n;
  for (let i = 5; i < args.count; i++) {
    if (isCreate && args.equalsIgnoreCase(i, 'mkstream')) continue;
    if (i + 1 < args.count && args.equalsIgnoreCase(i, 'entriesread')) {
      const count = exactArgument(args, ++i, reply);
      if (count === null) return null;
      // Accept any negative count in a record. Redis propagates one after its counter has overflowed, and the group's
      // last ID must still be updated.
      if (count < -1n && !ctx.isRecord) return reply.reject('ERR value for ENTRIESREAD must be positive or -1', null);
      entriesRead = count < 0n ? -1n : count;
    } else {
      return reply.reject(wrongFormError(args, 'XGROUP'), null);
    }
  }
  return entriesRead;
}

/**
 * Looks up the key, which must exist, and the group, which must exist if `needsGroup`. Returns false after an error
 * reply.
 */
function open(ctx: CommandContext, args: Args, reply: ReplyWriter, needsGroup: boolean): boolean {
  if (!access.open(ctx, args, KEY, GROUP, true, reply)) return false;
  if (access.root === 0) return reply.reject(ERR.NO_SUCH_STREAM, false);
  if (access.group !== 0 || !needsGroup) return true;
  return reply.reject(noGroupError(args, KEY, GROUP), false);
}

/**
 * Returns the ENTRIESREAD option, capped at the number of entries ever added to the stream, because a group cannot have
 * read more.
 */
function cappedEntriesRead(root: Handle, entriesRead: bigint): bigint {
  const added = access.streams.exactEntriesAdded(root);
  // A negative entries-added counter has overflowed, and is not used as a cap.
  return added >= 0n && entriesRead > added ? added : entriesRead;
}

export function xgroupCreate(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const entriesRead = parseOptions(ctx, args, true, reply);
  if (entriesRead === null) return;
  let makesStream = false;
  for (let i = 5; i < args.count; i++) makesStream ||= args.equalsIgnoreCase(i, 'mkstream');
  if (makesStream ? !access.open(ctx, args, KEY, GROUP, true, reply) : !open(ctx, args, reply, false)) return;
  if (args.count > 8) return reply.error(wrongFormError(args, 'XGROUP'));
  const { streams } = access;
  if (!isCharacterArgument(args, 4, '$')) {
    if (!idArgument(args, 4, id, reply)) return;
  } else if (access.root === 0) {
    id.setZero();
  } else {
    streams.loadId(access.root, STREAM_LAST_ID, id);
  }
  if (access.group !== 0) return reply.error('BUSYGROUP Consumer Group name already exists');
  const refusal = nameLengthError(args, GROUP);
  if (refusal !== null) return reply.error(refusal);
  if (!ctx.reserve(StreamGroups.CREATION_BYTES * 2 + args.length(KEY) + args.length(GROUP)))
    return reply.error(ERR.OOM);
  let root = access.root;
  if (root === 0) {
    root = streams.create();
    putStream(ctx, args, KEY, root);
  }
  const table = streams.openGroups(root);
  const count = cappedEntriesRead(root, entriesRead);
  streams.groups.createGroup(table, args.buf, args.starts[GROUP], args.ends[GROUP], id, count);
  reply.ok();
  ctx.signalModified(KEY, STREAM_EVENT['xgroup-create']);
}

export function xgroupSetid(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const entriesRead = parseOptions(ctx, args, false, reply);
  if (entriesRead === null || !open(ctx, args, reply, true)) return;
  if (args.count > 7) return reply.error(wrongFormError(args, 'XGROUP'));
  const { streams, group, root } = access;
  if (isCharacterArgument(args, 4, '$')) streams.loadId(root, STREAM_LAST_ID, id);
  else if (isCharacterArgument(args, 4, '-')) id.setZero();
  else if (isCharacterArgument(args, 4, '+')) id.setMax();
  else if (id.parse(args.buf, args.starts[4], args.ends[4], false) !== ID_FORM.whole) return reply.error(INVALID_ID);
  streams.groups.setLastId(group, id);
  // Do not cap the counter in a record, which must restore it exactly. XSETID, or reading after SETID, can leave it
  // above the number of entries added.
  const count = ctx.isRecord ? entriesRead : cappedEntriesRead(root, entriesRead);
  streams.groups.setEntriesRead(group, count);
  if (count !== entriesRead) effectGroup(ctx, args, KEY, GROUP, streams, group);
  reply.ok();
  ctx.signalModified(KEY, STREAM_EVENT['xgroup-setid']);
}

export function xgroupDestroy(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(ctx, args, reply, false)) return;
  const { streams, group, root } = access;
  if (group === 0) return reply.integer(0);
  streams.groups.unlinkGroup(streams.groupsOf(root), group);
  ctx.ks.values.drop(TYPE_STREAM, group, DETACHED_GROUP);
  reply.integer(1);
  ctx.signalModified(KEY, STREAM_EVENT['xgroup-destroy']);
}

export function xgroupCreateConsumer(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(ctx, args, reply, true)) return;
  const refusal = nameLengthError(args, 4);
  if (refusal !== null) return reply.error(refusal);
  const { groups } = access.streams;
  if (access.consumer(args, 4) !== 0) return reply.integer(0);
  groups.createConsumer(access.group, args.buf, args.starts[4], args.ends[4], ctx.usedMs);
  reply.integer(1);
  ctx.signalModified(KEY, STREAM_EVENT['xgroup-createconsumer']);
}

export function xgroupDelConsumer(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(ctx, args, reply, true)) return;
  const consumer = access.consumer(args, 4);
  if (consumer === 0) return reply.integer(0);
  reply.integer(access.streams.groups.removeConsumer(access.group, consumer));
  ctx.signalModified(KEY, STREAM_EVENT['xgroup-delconsumer']);
}

export const XGROUP_HELP = [
  'CREATE <key> <groupname> <id|$> [option]',
  '    Create a consumer group that starts reading after an ID. Options:',
  '    * MKSTREAM',
  '      Create the stream if needed.',
  '    * ENTRIESREAD <count>',
  '      Set the entries-read counter of the group.',
  'CREATECONSUMER <key> <groupname> <consumer>',
  '    Create a consumer in a group.',
  'DELCONSUMER <key> <groupname> <consumer>',
  '    Remove a consumer and its pending entries.',
  'DESTROY <key> <groupname>',
  '    Remove a group.',
  'SETID <key> <groupname> <id|$> [ENTRIESREAD <count>]',
  '    Set the last delivered ID of a group.',
];
