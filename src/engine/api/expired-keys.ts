/**
 * Removes expired keys and hash fields, and journals the deletion (rule "expired keys stay gone"). Lookups and shard maintenance use it.
 */

import { GENERIC_EVENT, HASH_EVENT, LIFE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { PROCESS, STATE, WAIT_BITS } from '../../storage/shard/shared-memory.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { CommandContext } from './command-context.ts';

/** The states in which keys do not expire, or in which their master removes them. */
const KEEPING_BITS = WAIT_BITS | STATE.replica;
/** Fields that one call removes. */
const expiredFields: number[] = [];

/**
 * Removes the expired entry `h`. Returns false if it stays for now, because a command that only reads may not wait for a full journal or for the end
 * of CLIENT PAUSE. The caller treats it as absent in both cases.
 */
export function removeExpiredKey(ctx: CommandContext, ks: Keyspace, db: number, h: number): boolean {
  if (!ctx.writes && ctx.process !== null && (ctx.process[PROCESS.state] & KEEPING_BITS) !== 0) return false;
  if (!ctx.leads(ks.shard)) return false;
  if (!ctx.writes && ctx.isHidden(ks, h)) return false;
  // Commands that write have waited for the journal at the gate, and need the key removed.
  if (!ctx.writes && ctx.records.isBehind(ks.shard, ctx.monotonicMs)) return false;
  ks.key(h);
  const record = ctx.recordOnEntry(ks, db, h, 2);
  record.argText('DEL');
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  if (ctx.listening !== 0) {
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, LIFE_EVENT.expired);
  }
  ks.remove(db, h);
  ctx.counters[COUNTER.expiredKeys]++;
  return true;
}

/**
 * Removes up to `max` expired fields from the hash whose field expires first in this database, and the hash if no field is left. Returns
 * the number of removed fields, or 0 if they stay for now, because the journal is full and the running command only reads.
 */
export function removeExpiredFields(ctx: CommandContext, ks: Keyspace, db: number, max: number): number {
  if (!ctx.writes && ctx.records.isBehind(ks.shard, ctx.monotonicMs)) return 0;
  if (!ctx.leads(ks.shard)) return 0;
  const h = ks.fieldExpiries.firstEntry(db);
  const { hashes } = ks.values;
  ks.charge(db, h);
  hashes.open(ks.structure(h), ks.encodingOf(h), ctx.nowMs);
  hashes.collectLapsed(max, expiredFields);
  ks.key(h);
  const record = ctx.recordOnEntry(ks, db, h, 2 + expiredFields.length);
  record.argText('HDEL');
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  for (const field of expiredFields) {
    hashes.loadField(field);
    record.arg(hashes.fBuf, hashes.fStart, hashes.fEnd);
    hashes.remove(field);
  }
  ks.fieldExpiries.settle(db, h);
  ks.setStructure(h, hashes.root, hashes.encoding);
  if (ctx.listening !== 0) {
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, HASH_EVENT.hexpired);
    if (hashes.allFields() === 0) ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, GENERIC_EVENT.del);
  }
  if (hashes.allFields() === 0) ks.remove(db, h);
  ctx.counters[COUNTER.expiredFields] += expiredFields.length;
  return expiredFields.length;
}
