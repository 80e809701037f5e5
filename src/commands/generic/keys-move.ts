/**
 * RENAME, RENAMENX, COPY and MOVE.
 *
 * Within one shard, the command itself is journaled. Across shards, the destination's shard journals the resulting
 * value and, for a rename, the source's shard journals `DEL source` (rule "closed records"). Replicas always get the
 * command. A large value is copied in steps before the handler runs (src/engine/dispatch/waiting/stepped-copy.ts).
 */

import { equalBytes } from '../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { copyBlock } from '../../../native-free-shm/tables/table-copy.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Prepared, SteppedCopy } from '../../engine/api/command-steps.ts';
import { ERR } from '../../engine/api/errors.ts';
import { databaseArgument } from '../../engine/api/integer-arguments.ts';
import { reservePayloadRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import { SEQUENCE, writeEnd } from '../../engine/api/records/part-records.ts';
import { recordDeletion } from '../../engine/api/records/value-record.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { dataTypeOf } from '../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { PayloadBuild } from '../../storage/keyspace/rdb/payload-build.ts';
import { READ } from '../../storage/keyspace/rdb/rdb-value-reader.ts';
import { createKey } from './dump.ts';

const SAME_OBJECT = 'ERR source and destination objects are the same';
/** Extra memory to reserve for an entry's header, expiry time and slot in the expiry heap. */
const ENTRY_SLACK_BYTES = 4096;

function sameBytes(args: Args, a: number, b: number): boolean {
  const { buf, starts } = args;
  return args.length(a) === args.length(b) && equalBytes(buf, starts[a], buf, starts[b], args.length(a));
}

/** Returns true if the value of entry `h` is copied byte for byte. */
function isSingleBlock(ks: Keyspace, h: Handle): boolean {
  return ks.typeOf(h) === TYPE_STRING || dataTypeOf(ks.typeOf(h)).copy(ks.encodingOf(h)) === 'block';
}

/**
 * Copies entry `h` of `from` to key argument 2 in database `dbTo`, and journals the copy if it is in another shard. The
 * existing destination entry `old` (0 if absent) is removed first, so that the destination counts as a new key, as in
 * Redis. Returns false after an error reply, in which case nothing has changed.
 */
function writeCopy(
  ctx: CommandContext,
  from: Keyspace,
  h: Handle,
  dbTo: number,
  old: Handle,
  reply: ReplyWriter,
  { build, stepsResult }: Prepared,
): boolean {
  const to = ctx.space(2, dbTo);
  const stepped = stepsResult as SteppedCopy | undefined;
  const parts = stepped?.parts ?? 0;
  if (from !== to && parts === 0) {
    const type = from.typeOf(h);
    const bound = type === TYPE_STRING ? undefined : dataTypeOf(type).payloadBytes?.(from, from.structure(h));
    // Measure all elements (0 samples): with sampling, one long element would inflate the estimate for all of them.
    if (!reservePayloadRecord(ctx, to, 1, bound ?? stepped?.bytes ?? from.uncompressedMemoryOf(h, 0), reply, true))
      return false;
  }
  const copied =
    build === null && isSingleBlock(from, h)
      ? storeBlock(ctx, from, h, dbTo, old)
      : storeBuilt(ctx, build ?? PayloadBuild.copying(from, h, to), from.expiryOf(h), dbTo, old);
  if (typeof copied === 'string') return reply.reject(copied, false);
  if (parts > 0)
    writeEnd((argc) => ctx.records.journalInstead().start(ctx, to, dbTo, argc), SEQUENCE.stepped, parts, to, copied);
  else if (from !== to) ctx.effectValue(2, true, dbTo);
  return true;
}

/** Stores a byte-for-byte copy in `ctx.ks` for `writeCopy`. Returns the new entry, or an error message. */
function storeBlock(ctx: CommandContext, from: Keyspace, h: Handle, dbTo: number, old: Handle): Handle | string {
  const { ks: to, args } = ctx;
  const type = from.typeOf(h);
  const bytes = type === TYPE_STRING ? from.valueBytes(h) : from.memoryOf(h, 0);
  if (!to.reserve(bytes + args.length(2) + ENTRY_SLACK_BYTES)) return ERR.OOM;
  if (old !== 0) to.remove(dbTo, old);
  const expiry = from.expiryOf(h);
  const hash = ctx.hashOf(2);
  const start = args.starts[2];
  const end = args.ends[2];
  if (type === TYPE_STRING) {
    const raw = from.isRaw(h);
    // A long frame needs no dictionary, so it is valid under any key.
    if (!from.quickValue(h))
      return to.setStored(
        dbTo,
        hash,
        args.buf,
        start,
        end,
        from.vBuf.subarray(from.vStart),
        from.vEnd - from.vStart,
        true,
        expiry,
        0,
      );
    return to.setString(dbTo, hash, args.buf, start, end, from.vBuf, from.vStart, from.vEnd, expiry, 0, raw);
  }
  const root = copyBlock(from.arena, from.structure(h), to.arena);
  return to.createStructure(dbTo, hash, args.buf, start, end, type, root, from.encodingOf(h), expiry, 0);
}

/** Like `storeBlock`, for a copy that is built element by element. */
function storeBuilt(
  ctx: CommandContext,
  build: PayloadBuild,
  expiry: number,
  dbTo: number,
  old: Handle,
): Handle | string {
  const { ks: to, args } = ctx;
  const { reader, value } = build;
  const outcome = build.take();
  if (outcome !== READ.ok || !to.reserve(args.length(2) + to.table.growthBytes(to.root(dbTo), 1) + ENTRY_SLACK_BYTES)) {
    value.drop();
    return value.damage === null ? ERR.OOM : `ERR internal error: the value cannot be copied: ${value.damage.message}`;
  }
  if (old !== 0) to.remove(dbTo, old);
  return createKey(ctx, 2, dbTo, value, reader, expiry);
}

/**
 * Throws if the destination (key argument `arg` in database `dbTo`) falls under a different memory rule than key
 * argument 1, and entry `h` of `from` is too large to ever fit that rule.
 */
function checkMemoryRule(ctx: CommandContext, from: Keyspace, h: Handle, arg: number, dbTo: number): void {
  const { memoryRules: rules, args } = ctx;
  if (rules === null) return;
  const ruleOf = (db: number, at: number): number => rules.ruleOf(db, args.buf, args.starts[at], args.ends[at]);
  if (ruleOf(ctx.db, 1) !== ruleOf(dbTo, arg)) ctx.budget.checkValue(ctx.space(arg, dbTo), from.memoryOf(h, 0));
}

/** Runs RENAME and RENAMENX. */
export function rename(
  ctx: CommandContext,
  args: Args,
  onlyNew: boolean,
  reply: ReplyWriter,
  prepared: Prepared,
): void {
  const db = ctx.db;
  const h = ctx.findWrite(1);
  if (h === 0) return reply.error(ERR.NO_SUCH_KEY);
  if (sameBytes(args, 1, 2)) return onlyNew ? reply.integer(0) : reply.ok();
  const from = ctx.ks;
  const old = ctx.findWrite(2);
  if (old !== 0 && onlyNew) return reply.integer(0);
  checkMemoryRule(ctx, from, h, 2, db);
  const to = ctx.ks;
  const oldType = replacedType(to, old);
  const type = from.typeOf(h);
  if (from === to) {
    if (old !== 0) to.remove(db, old);
    to.rename(db, h, db, ctx.hashOf(2), args.buf, args.starts[2], args.ends[2]);
  } else {
    if (!writeCopy(ctx, from, h, db, old, reply, prepared)) return;
    from.remove(db, h);
    ctx.effectValue(1, true);
  }
  ctx.signalModified(1, GENERIC_EVENT.rename_from);
  ctx.signalModified(2, GENERIC_EVENT.rename_to, 0);
  signalOverwrite(ctx, 2, oldType, type);
  if (onlyNew) reply.integer(1);
  else reply.ok();
}

/**
 * Returns the database number of COPY's DB option, or -1 if the option is absent. If it is repeated, the last one
 * applies, as in `copy`. Does not validate the number; `copy` reports errors.
 */
export function copyDatabase(args: Args): number {
  for (let i = args.count - 2; i >= 3; i--) {
    if (args.equalsIgnoreCase(i, 'db')) return parseInteger(args.buf, args.starts[i + 1], args.ends[i + 1]);
  }
  return -1;
}

/** Returns true if COPY has the option REPLACE. */
export function copyReplaces(args: Args): boolean {
  for (let i = 3; i < args.count; i++) if (args.equalsIgnoreCase(i, 'replace')) return true;
  return false;
}

export function copy(ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared): void {
  let dbTo = ctx.db;
  let replace = false;
  for (let i = 3; i < args.count; i++) {
    if (args.equalsIgnoreCase(i, 'replace')) {
      replace = true;
    } else if (args.equalsIgnoreCase(i, 'db') && i + 1 < args.count) {
      dbTo = databaseArgument(args, ++i, ctx.ks.databases, reply);
      if (Number.isNaN(dbTo)) return;
    } else {
      return reply.error(ERR.SYNTAX);
    }
  }
  if (dbTo !== 0 && ctx.splitsBySlot) return reply.error(ERR.DB_INDEX);
  if (dbTo === ctx.db && sameBytes(args, 1, 2)) return reply.error(SAME_OBJECT);
  const h = ctx.findRead(1);
  if (h === 0) return reply.integer(0);
  const from = ctx.ks;
  const old = ctx.findWriteIn(dbTo, 2);
  if (old !== 0 && !replace) return reply.integer(0);
  checkMemoryRule(ctx, from, h, 2, dbTo);
  const oldType = replacedType(ctx.ks, old);
  if (!writeCopy(ctx, from, h, dbTo, old, reply, prepared)) return;
  ctx.signalModified(2, GENERIC_EVENT.copy_to, 1, dbTo);
  signalOverwrite(ctx, 2, oldType, from.typeOf(h), dbTo);
  reply.integer(1);
}

export function move(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const replaces = args.count === 4 && args.equalsIgnoreCase(3, 'replace');
  if (args.count > 3 && !replaces) return reply.error("ERR wrong number of arguments for 'move' command");
  if (ctx.splitsBySlot) return reply.error('ERR MOVE is not allowed in cluster mode');
  const dbTo = databaseArgument(args, 2, ctx.ks.databases, reply);
  if (Number.isNaN(dbTo)) return;
  if (dbTo === ctx.db) return reply.error(SAME_OBJECT);
  const h = ctx.findWrite(1);
  if (h === 0) return reply.integer(0);
  const old = ctx.findWriteIn(dbTo, 1);
  if (old !== 0 && !replaces) return reply.integer(0);
  checkMemoryRule(ctx, ctx.ks, h, 1, dbTo);
  const [oldType, type] = [replacedType(ctx.ks, old), ctx.ks.typeOf(h)];
  if (old !== 0) ctx.ks.remove(dbTo, old);
  // A key name maps to the same shard in every database, so MOVE is a rename within one keyspace.
  ctx.ks.rename(ctx.db, h, dbTo, ctx.hashOf(1), args.buf, args.starts[1], args.ends[1]);
  ctx.signalModified(1, GENERIC_EVENT.move_from);
  ctx.signalModified(1, GENERIC_EVENT.move_to, 0, dbTo);
  signalOverwrite(ctx, 1, oldType, type, dbTo);
  if (replaces) recordReplacingMove(ctx, args, dbTo);
  reply.integer(1);
}

/** Journals MOVE … REPLACE as DEL followed by MOVE, because only Valkey 9.2 and later support the option. */
function recordReplacingMove(ctx: CommandContext, { buf, starts, ends }: Args, dbTo: number): void {
  recordDeletion(ctx.effectIn(ctx.ks, dbTo, 2), buf, starts[1], ends[1]);
  const effect = ctx.effect(1, 3);
  effect.argText('MOVE');
  effect.arg(buf, starts[1], ends[1]);
  effect.argNumber(dbTo);
}
