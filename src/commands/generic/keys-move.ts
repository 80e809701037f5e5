/**
 * RENAME, RENAMENX, COPY and MOVE.
 *
 * Within one shard the record is the command itself. Across shards the record is `DEL source` in the source's shard,
 * and the resulting value in the destination's shard (rule "closed records").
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
/** The memory for an entry's header, expiry time and position in the expiry heap. */
const ENTRY_SLACK_BYTES = 4096;

function sameBytes(args: Args, a: number, b: number): boolean {
  const { buf, starts } = args;
  return args.length(a) === args.length(b) && equalBytes(buf, starts[a], buf, starts[b], args.length(a));
}

/**
 * Reserves memory in `to` and in its journal for a copy of entry `h` of `from` at key argument 2. Returns false after
 * an error reply. The reader of a structure also reserves what it allocates.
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
  // An estimate from samples would take one long element for the size of all.
  const bytes = (isString ? from.valueBytes(h) : from.memoryOf(h, 0)) + args.length(2) + ENTRY_SLACK_BYTES;
  if (!to.reserve(bytes)) {
    reply.error(ERR.OOM);
    return false;
  }
  if (from === to) return true;
  // A large structure is copied through one payload, and recorded as another.
  return isString ? reserveRecord(ctx, to, 1, bytes, reply) : reservePayloadRecord(ctx, to, 1, bytes, reply, 2);
}

/**
 * Copies entry `h` of `from` to key argument 2 in database `dbTo`. The entry `old` there (0 if absent) is removed: as
 * in Redis, the key is a new one. Returns false after an error reply; nothing has changed then.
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
    // The reader has freed what it allocated: nothing has changed, and the process can continue.
    reply.error(`ERR internal error: the value cannot be copied: ${value.damage?.message}`);
    return false;
  }
  if (old !== 0) to.remove(dbTo, old);
  to.createStructure(dbTo, hash, args.buf, start, end, value.type, value.root, value.encoding, expiry, 0);
  return true;
}

/** Returns a copy of `block` in the arena `to`, where its memory must be reserved. */
function copyBlock(from: Arena, block: number, to: Arena): number {
  const bytes = from.blockBytes(block);
  const copied = to.allocate(bytes);
  const source = from.buf[block >>> SEGMENT_SHIFT];
  copyInto(to.buf[copied >>> SEGMENT_SHIFT], (copied & OFFSET_MASK) << 4, source, (block & OFFSET_MASK) << 4, bytes);
  return copied;
}

/**
 * Throws if entry `h` of `from`, at key argument 1, can never fit the memory rule of key argument `arg` in database
 * `dbTo`.
 */
function checkRule(ctx: CommandContext, from: Keyspace, h: number, arg: number, dbTo: number): void {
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
  checkRule(ctx, from, h, 2, db);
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
 * Returns the database of COPY's option DB, or -1 without it. The last of several counts, as in `copy`, which reports
 * the errors.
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
  checkRule(ctx, from, h, 2, dbTo);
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
  checkRule(ctx, ctx.ks, h, 1, dbTo);
  const [oldType, type] = [replacedType(ctx.ks, old), ctx.ks.typeOf(h)];
  if (old !== 0) ctx.ks.remove(dbTo, old);
  // A key is in the same shard in every database.
  ctx.ks.rename(ctx.db, h, dbTo, ctx.hashOf(1), args.buf, args.starts[1], args.ends[1]);
  ctx.signalModified(1, GENERIC_EVENT.move_from);
  ctx.signalModified(1, GENERIC_EVENT.move_to, 0, dbTo);
  signalOverwrite(ctx, 1, oldType, type, dbTo);
  if (replaces) recordReplacingMove(ctx, args, dbTo);
  reply.integer(1);
}

/** Records MOVE … REPLACE as DEL and MOVE, because only Valkey 9.2 and later know the option. */
function recordReplacingMove(ctx: CommandContext, { buf, starts, ends }: Args, dbTo: number): void {
  const deletion = ctx.effectIn(ctx.ks, dbTo, 2);
  deletion.argText('DEL');
  deletion.arg(buf, starts[1], ends[1]);
  const effect = ctx.effect(1, 3);
  effect.argText('MOVE');
  effect.arg(buf, starts[1], ends[1]);
  effect.argNumber(dbTo);
}
