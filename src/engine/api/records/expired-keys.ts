/**
 * Removes expired keys and hash fields, and journals the deletion (rule "expired keys stay gone"). Lookups and shard
 * maintenance use it.
 *
 * A removal is whole and has its record, so it leaves `arena.mutations` as it was: a handler that throws after its
 * look-up has made no half change (rule "half a change ends the process").
 */

import { GENERIC_EVENT, HASH_EVENT, LIFE_EVENT } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { PROCESS, STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { RecordingOperation } from './records.ts';

/** The states in which keys do not expire, or in which their master removes them. */
const KEEPING_BITS = WAIT_BITS | STATE.replica;
/** Fields that one call removes. */
const expiredFields: number[] = [];
/**
 * A record of expired fields ends behind the name that takes it over this length, so it fits into what a command
 * reserves in the journal.
 */
const MAX_NAME_BYTES = 64 * 1024;

/** Returns true if the running operation may remove entry `h`, or fields of it, because they have expired. */
function mayRemove(ctx: RecordingOperation, ks: Keyspace, h: number): boolean {
  ctx.hasMetExpiry = true;
  if (!ctx.leads(ks.shard) || ks.arena.isReadOnly) return false;
  // Commands that write have waited for the journal at the gate, and need the key removed.
  if (ctx.writes) return true;
  if (ctx.process !== null && (ctx.process[PROCESS.state] & KEEPING_BITS) !== 0) return false;
  return !ctx.isHidden(ks, h) && !ctx.records.isBehind(ks.shard, ctx.monotonicMs);
}

/**
 * Removes the expired entry `h`. Returns false if it stays for now, because a command that only reads may not wait for
 * a full journal or for the end of CLIENT PAUSE. The caller treats it as absent in both cases.
 */
export function removeExpiredKey(ctx: RecordingOperation, ks: Keyspace, db: number, h: number): boolean {
  if (!mayRemove(ctx, ks, h)) return false;
  const { mutations } = ks.arena;
  ks.key(h);
  const record = ctx.recordOnEntry(ks, db, h, 2);
  record.argText('DEL');
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  if (ctx.listening !== 0) {
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, LIFE_EVENT.expired);
  }
  ks.remove(db, h);
  ks.arena.mutations = mutations;
  ctx.counters[COUNTER.expiredKeys]++;
  return true;
}

/**
 * Removes up to `max` expired fields from the hash of entry `h`, which must have some, and the key if no field is left.
 * Returns the number of removed fields, or 0 if they stay for now, as a key does in `removeExpiredKey`.
 */
export function removeExpiredFields(ctx: RecordingOperation, ks: Keyspace, db: number, h: number, max: number): number {
  if (!mayRemove(ctx, ks, h)) return 0;
  const { hashes } = ks.values;
  const { mutations } = ks.arena;
  ks.charge(db, h);
  hashes.open(ks.structure(h), ks.encodingOf(h), ctx.nowMs);
  hashes.collectLapsed(max, expiredFields);
  for (let i = 0, bytes = 0; i < expiredFields.length; i++) {
    hashes.loadField(expiredFields[i]);
    bytes += hashes.fEnd - hashes.fStart;
    if (bytes > MAX_NAME_BYTES) expiredFields.length = i + 1;
  }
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
  ks.setStructure(db, h, hashes.root, hashes.encoding);
  if (ctx.listening !== 0) {
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, HASH_EVENT.hexpired);
    if (hashes.allFields() === 0) ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, GENERIC_EVENT.del);
  }
  if (hashes.allFields() === 0) ks.remove(db, h);
  ks.arena.mutations = mutations;
  ctx.counters[COUNTER.expiredFields] += expiredFields.length;
  return expiredFields.length;
}
