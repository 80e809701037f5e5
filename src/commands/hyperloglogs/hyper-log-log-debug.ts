/** PFDEBUG and PFSELFTEST. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import {
  denseRegister,
  ElementRegister,
  HeightHistogram,
  isDense,
  REGISTERS,
  setDenseRegister,
} from '../../storage/types/hyper-log-log/hyper-log-log.ts';
import { HyperLogLogScratch } from '../../storage/types/hyper-log-log/hyper-log-log-scratch.ts';
import { RunWalk } from '../../storage/types/hyper-log-log/hyper-log-log-sparse.ts';
import { storeBytes } from '../strings/string-value.ts';
import { DAMAGED, openHyperLogLog } from './hyper-log-log-update.ts';

const scratch = new HyperLogLogScratch();
const walk = reused(new RunWalk());

export function pfdebug(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(2);
  const { ks } = ctx;
  if (h === 0) return reply.error('ERR The specified key does not exist');
  if (!openHyperLogLog(ks, h, reply)) return;
  if (args.equalsIgnoreCase(1, 'getreg')) return replyRegisters(ctx, h, reply);
  if (args.equalsIgnoreCase(1, 'decode')) return replyRuns(ks, reply);
  if (args.equalsIgnoreCase(1, 'encoding')) return reply.simple(isDense(ks.vBuf, ks.vStart) ? 'dense' : 'sparse');
  if (args.equalsIgnoreCase(1, 'todense')) {
    const isSparse = !isDense(ks.vBuf, ks.vStart);
    if (isSparse && !makeDense(ctx, h, reply)) return;
    return reply.integer(isSparse ? 1 : 0);
  }
  reply.error(`ERR Unknown PFDEBUG subcommand '${args.text(1)}'`);
}

/** Converts the value to the dense encoding. Returns false after an error reply. */
function makeDense(ctx: CommandContext, h: Handle, reply: ReplyWriter): boolean {
  const { ks } = ctx;
  if (!scratch.load(ks.vBuf, ks.vStart, ks.vEnd) || !scratch.makeDense()) return reply.reject(DAMAGED, false);
  storeBytes(ctx, 2, scratch.buf, scratch.length, KEEP_EXPIRY, h, true);
  // Count the conversion as a change, but emit no keyspace event, because Redis has none for it.
  ctx.countChanges();
  const { args } = ctx;
  ctx.signalKeyEvent(ks, ctx.db, args.buf, args.starts[2], args.ends[2], null);
  return true;
}

function replyRegisters(ctx: CommandContext, h: Handle, reply: ReplyWriter): void {
  const { ks } = ctx;
  if (isDense(ks.vBuf, ks.vStart)) scratch.load(ks.vBuf, ks.vStart, ks.vEnd);
  else if (!makeDense(ctx, h, reply)) return;
  reply.array(REGISTERS);
  for (let i = 0; i < REGISTERS; i++) reply.integer(denseRegister(scratch.buf, 0, i));
}

function replyRuns(ks: Keyspace, reply: ReplyWriter): void {
  if (isDense(ks.vBuf, ks.vStart)) return reply.error('ERR HLL encoding is not sparse');
  const runs: string[] = [];
  walk.start(ks.vBuf, ks.vStart, ks.vEnd);
  while (walk.next()) {
    if (walk.height > 0) runs.push(`v:${walk.height},${walk.length}`);
    else runs.push(`${walk.bytes === 1 ? 'z' : 'Z'}:${walk.length}`);
  }
  reply.bulkText(runs.join(' '));
}

const TESTED_REGISTERS = 20_000;
const TESTED_ELEMENTS = 100_000;
/** The allowed relative error of an estimate: five standard errors. */
const TOLERANCE = (5 * 1.04) / Math.sqrt(REGISTERS);

/**
 * Runs PFSELFTEST. Checks dense register access against a plain array, and checks estimates against known
 * cardinalities.
 */
export function pfselftest(_session: Session, _args: Args, reply: ReplyWriter): void {
  const model = new Uint8Array(REGISTERS);
  scratch.clear();
  scratch.makeDense();
  let seed = 1;
  for (let i = 0; i < TESTED_REGISTERS; i++) {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    const index = seed >>> 18;
    model[index] = (seed >>> 4) & 63;
    setDenseRegister(scratch.buf, 0, index, model[index]);
  }
  for (let i = 0; i < REGISTERS; i++) {
    const height = denseRegister(scratch.buf, 0, i);
    if (height !== model[i]) return reply.error(`TESTFAILED Register ${i} should be ${model[i]} but is ${height}`);
  }
  const error = wrongEstimate();
  if (error === null) reply.ok();
  else reply.error(error);
}

function wrongEstimate(): string | null {
  const element = Buffer.alloc(8);
  const register = new ElementRegister();
  const histogram = new HeightHistogram();
  scratch.clear();
  for (let i = 1; i <= TESTED_ELEMENTS; i++) {
    element.writeUInt32LE(i, 0);
    register.locate(element, 0, element.length);
    scratch.raise(register.index, register.height, 0);
    if (i % (TESTED_ELEMENTS / 10) !== 0) continue;
    histogram.clear();
    histogram.addDense(new DataView(scratch.buf.buffer), scratch.buf.byteOffset);
    const estimate = histogram.cardinality();
    if (Math.abs(estimate - i) > TOLERANCE * i) return `TESTFAILED ${i} elements are estimated as ${estimate}`;
  }
  return null;
}
