/**
 * RENAME, RENAMENX, COPY and MOVE.
 *
 * Within one shard, the command itself is journaled. Across shards, the destination's shard journals the resulting
 * value and, for a rename, the source's shard journals `DEL source` (rule "closed records").
 */

import { copyInto, equalBytes } from '../../../native-free-shm/bytes.ts';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../../../native-free-shm/memory/arena-layout.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { databaseArgument } from '../../engine/api/integer-arguments.ts';
import { reservePayloadRecord, reserveRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { dataTypeOf } from '../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { EXACT_DIALECT } from '../../storage/keyspace/rdb/dialects.ts';
import { PAYLOAD_TAIL_BYTES, payloadOf } from '../../storage/keyspace/rdb/rdb-payload.ts';
import { RdbValueReader, READ } from '../../storage/keyspace/rdb/rdb-value-reader.ts';
import { RdbReader } from '../../storage/types/encodings/rdb-reader.ts';

const SAME_OBJECT = 'ERR source and destination objects are the same';
/** Extra memory to reserve for an entry's header, expiry time and slot in the expiry heap. */
const ENTRY_SLACK_BYTES = 4096;

function sameBytes(args: Args, a: number, b: number): boolean {
  const { buf, starts } = args;
  return args.length(a) === args.length(b) && equalBytes(buf, starts[a], buf, starts[b], args.length(a));
}

/**
 * Reserves memory in keyspace `to`, and space in its journal, for copying entry `h` of `from` to key argument 2.
 * Returns false after an error reply. For a collection, RdbValueReader later reserves its own allocations in addition.
 */
function reserveCopy(
  ctx: CommandContext,
  to: Keyspace,
  from: Keyspace,
  h: number,
  args: Args,
  reply: ReplyWriter,
): boolean {
  const isString = from.typeOf(h) === TYPE_STRING;
  // Measure all elements (0 samples): with sampling, one long element would inflate the estimate for all of them.
  const bytes = (isString ? from.valueBytes(h) : from.memoryOf(h, 0)) + args.length(2) + ENTRY_SLACK_BYTES;
  if (!to.reserve(bytes)) {
    reply.error(ERR.OOM);
    return false;
  }
  if (from === to) return true;
  // A large collection needs two serialized payloads: one for the copy and one for the journal record.
  return isString ? reserveRecord(ctx, to, 1, bytes, reply) : reservePayloadRecord(ctx, to, 1, bytes, reply, 2);
}

/**
 * Copies entry `h` of `from` to key argument 2 in database `dbTo`. The existing destination entry `old` (0 if absent)
 * is removed first, so that the destination counts as a new key, as in Redis. Returns false after an error reply, in
 * which case nothing has changed.
 */
function writeCopy(
  ctx: CommandContext,
  args: Args,
  from: Keyspace,
  h: number,
  dbTo: number,
  old: number,
  reply: ReplyWriter,
): boolean {
  const to = ctx.space(2, dbTo);
  const expiry = from.expiryOf(h);
  const hash = ctx.hashOf(2);
  const start = args.starts[2];
  const end = args.ends[2];
  if (from.typeOf(h) === TYPE_STRING) {
    if (old !== 0) to.remove(dbTo, old);
    const raw = from.isRaw(h);
    from.value(h);
    to.setString(dbTo, hash, args.buf, start, end, from.vBuf, from.vStart, from.vEnd, expiry, 0, raw);
    return true;
  }
  const type = from.typeOf(h);
  const encoding = from.encodingOf(h);
  if (dataTypeOf(type).copy(encoding) === 'block') {
    const root = copyBlock(from.arena, from.structure(h), to.arena);
    if (old !== 0) to.remove(dbTo, old);
    to.createStructure(dbTo, hash, args.buf, start, end, type, root, encoding, expiry, 0);
    return true;
  }
  const payload = payloadOf(from, h, false, EXACT_DIALECT);
  const value = new RdbValueReader(to);
  value.keepsForm = true;
  const outcome = value.read(payload.buf[0], new RdbReader(payload.buf, 1, payload.pos - PAYLOAD_TAIL_BYTES));
  if (outcome === READ.outOfMemory) {
    reply.error(ERR.OOM);
    return false;
  }
  if (outcome !== READ.ok) {
    // The reader has freed its allocations and nothing has changed, so an error reply is safe and the process need not
    // exit.
    reply.error(`ERR internal error: the value cannot be copied: ${value.damage?.message}`);
    return false;
  }
  if (old !== 0) to.remove(dbTo, old);
  to.createStructure(dbTo, hash, args.buf, start, end, value.type, value.root, value.encoding, expiry, 0);
  return true;
}

/**
 * Copies `block` from arena `from` to arena `to` and returns the new handle. The caller must have reserved the memory.
 */
function copyBlock(from: Arena, block: number, to: Arena): number {
  const bytes = from.blockBytes(block);
  const copied = to.allocate(bytes);
  const source = from.buf[block >>> SEGMENT_SHIFT];
  copyInto(to.buf[copied >>> SEGMENT_SHIFT], (copied & OFFSET_MASK) << 4, source, (block & OFFSET_MASK) << 4, bytes);
  return copied;
}

/**
 * Throws if the destination (key argument `arg` in database `dbTo`) falls under a different memory rule than key
 * argument 1, and entry `h` of `from` is too large to ever fit that rule.
 */
function checkMemoryRule(ctx: CommandContext, from: Keyspace, h: number, arg: number, dbTo: number): void {
  const { memoryRules: rules, args } = ctx;
  if (rules === null) return;
  const ruleOf = (db: number, at: number): number => rules.ruleOf(db, args.buf, args.starts[at], args.ends[at]);
  if (ruleOf(ctx.db, 1) !== ruleOf(dbTo, arg)) ctx.budget.checkValue(ctx.space(arg, dbTo), from.memoryOf(h, 0));
}

/** Runs RENAME and RENAMENX. */
export function rename(ctx: CommandContext, args: Args, onlyNew: boolean, reply: ReplyWriter): void {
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
    if (!reserveCopy(ctx, to, from, h, args, reply)) return;
    if (!writeCopy(ctx, args, from, h, db, old, reply)) return;
    from.remove(db, h);
    ctx.effectDelete(1);
    ctx.effectValue(2);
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

export function copy(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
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
  if (!reserveCopy(ctx, ctx.ks, from, h, args, reply)) return;
  if (!writeCopy(ctx, args, from, h, dbTo, old, reply)) return;
  if (ctx.heldCount > 1) ctx.effectValue(2, dbTo);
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
  const deletion = ctx.effectIn(ctx.ks, dbTo, 2);
  deletion.argText('DEL');
  deletion.arg(buf, starts[1], ends[1]);
  const effect = ctx.effect(1, 3);
  effect.argText('MOVE');
  effect.arg(buf, starts[1], ends[1]);
  effect.argNumber(dbTo);
}
