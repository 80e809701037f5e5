/**
 * Removes expired keys and hash fields, and journals the deletion (rule "expired keys stay gone"). Used by lookups and
 * by shard maintenance.
 *
 * A removal is complete in itself and has its own record, so it restores `arena.mutations`. A handler that throws after
 * a lookup is therefore not considered to have made a partial change (rule "half a change ends the process").
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { GENERIC_EVENT, HASH_EVENT, LIFECYCLE_EVENT } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { PROCESS, STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { RecordWriter } from './record-writer.ts';
import type { RecordingOperation } from './records.ts';
import { recordDeletion } from './value-record.ts';

/**
 * The server states in which reads must not remove expired keys, either because expiry is suspended or because the
 * master removes them.
 */
const KEEPING_BITS = WAIT_BITS | STATE.replica;
/** Scratch list of the fields that the current `removeExpiredFields` call removes. */
const expiredFields: number[] = [];
/**
 * An HDEL record of expired fields stops after the field name that takes its total over this length, so that the record
 * fits into the journal space that a command reserves.
 */
const MAX_NAME_BYTES = 64 * 1024;

/** Returns true if the running operation may remove entry `h`, or fields of it, because they have expired. */
function mayRemove(ctx: RecordingOperation, ks: Keyspace, h: Handle): boolean {
  ctx.signalExpired();
  if (!ctx.leads(ks.shard) || ks.arena.isReadOnly) return false;
  // Write commands may always remove the key: they have already waited for journal capacity at the gate, and they need
  // the key to be gone.
  if (ctx.writes) return true;
  if ((ctx.process[PROCESS.state] & KEEPING_BITS) !== 0) return false;
  return !ctx.isHidden(ks, h) && !ctx.records.isBehind(ks.shard, ctx.monotonicMs);
}

/**
 * Starts the record of a removal. As in Redis, it also goes to the sinks that a script has muted, because a replica
 * does not remove expired data by itself.
 */
function startRemoval(ctx: RecordingOperation, ks: Keyspace, db: number, h: Handle, argc: number): RecordWriter {
  const { records } = ctx;
  const { muted } = records;
  records.mute(0);
  const record = ctx.recordOnEntry(ks, db, h, argc);
  records.mute(muted);
  return record;
}

/**
 * Removes the expired entry `h` and returns true. Returns false if the removal is postponed, for example because a
 * read-only command must not wait for a full journal or for the end of CLIENT PAUSE. In both cases the caller treats
 * the key as absent.
 */
export function removeExpiredKey(ctx: RecordingOperation, ks: Keyspace, db: number, h: Handle): boolean {
  if (!mayRemove(ctx, ks, h)) return false;
  const { mutations } = ks.arena;
  ks.key(h);
  recordDeletion(startRemoval(ctx, ks, db, h, 2), ks.kBuf, ks.kStart, ks.kEnd);
  if (ctx.listening !== 0) {
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, LIFECYCLE_EVENT.expired);
  }
  ks.remove(db, h);
  ks.arena.mutations = mutations;
  ctx.counters[COUNTER.expiredKeys]++;
  return true;
}

/**
 * Removes up to `max` expired fields from the hash in entry `h`, which must contain at least one, and removes the key
 * if no field remains. Returns the number of fields removed, or 0 if the removal is postponed as in `removeExpiredKey`.
 */
export function removeExpiredFields(ctx: RecordingOperation, ks: Keyspace, db: number, h: Handle, max: number): number {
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
  const record = startRemoval(ctx, ks, db, h, 2 + expiredFields.length);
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
