/**
 * The slot-level commands that Redis and Valkey masters send to their replicas: TRIMSLOTS, CLUSTER FLUSHSLOT and
 * CLUSTER SYNCSLOTS. They also appear in append-only files. Clients may send only FLUSHSLOT, because a Skein node
 * deletes the keys of lost slots automatically.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { forEachEntry } from '../../../commands/generic/keys-scan.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { CommandSpec } from '../../../engine/api/command-spec.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import { IDLE_RECORDS } from '../../../engine/api/records/idle-records.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import {
  block,
  commandFamily,
  integer,
  NONDETERMINISTIC,
  oneOf,
  optional,
  several,
  text,
  token,
} from '../../../engine/api/spec-parts.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { GENERIC_EVENT, type KeyEvent } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { SLOTS, slotOf } from '../../../storage/keyspace/slot.ts';
import { hasTopology, NO_CLUSTER } from './cluster-topology.ts';
import { shardOfSlotArgument } from './slot-keys.ts';

const ONLY_FROM_MASTERS = 'ERR Only the master of this server can send this command';
const MOVING = 'TRYAGAIN The slot is being moved to another node';
/** A DEL record needs at most this many bytes besides its key. */
const RECORD_BYTES = 64;

/** Runs TRIMSLOTS RANGES count first last [first last …]. */
function trimSlots(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!ctx.isRecord) return reply.error(ONLY_FROM_MASTERS);
  if (!args.equalsIgnoreCase(1, 'ranges') || args.count !== 3 + 2 * longAt(args, 2)) return reply.error(ERR.SYNTAX);
  const chosen = new Uint8Array(SLOTS);
  for (let at = 3; at < args.count; at += 2) {
    const [first, last] = [longAt(args, at), longAt(args, at + 1)];
    if (!(first >= 0 && first <= last && last < SLOTS)) return reply.error(ERR.BAD_SLOT);
    chosen.fill(1, first, last + 1);
  }
  deleteSlots(ctx, chosen, null, reply);
}

/** Runs CLUSTER FLUSHSLOT slot [ASYNC | SYNC]. */
function flushSlot(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { isRecord, session } = ctx;
  if (!isRecord && (session === null || !hasTopology(session))) return reply.error(NO_CLUSTER);
  const slot = longAt(args, 2);
  if (!(slot >= 0 && slot < SLOTS)) return reply.error(ERR.BAD_SLOT);
  const hasMode = args.count === 4 && (args.equalsIgnoreCase(3, 'async') || args.equalsIgnoreCase(3, 'sync'));
  if (args.count > 3 && !hasMode) return reply.error(ERR.SYNTAX);
  // Fail while the slot is held for an ownership change: the other node may already have received the final changes,
  // and would keep the keys (rule "one node serves a moving slot").
  if (!isRecord && session!.server.features.cluster?.view.held.has(slot)) return reply.error(MOVING);
  deleteSlots(ctx, new Uint8Array(SLOTS).fill(1, slot, slot + 1), GENERIC_EVENT.del, reply);
}

function isFromMaster({ server, user }: Session): boolean {
  return server.replication.follows && user === server.users.server;
}

/** Makes a replica ignore a subcommand of CLUSTER that its master sends, if it is one of IDLE_RECORDS. */
export function ignoredFromMaster(spec: CommandSpec): CommandSpec {
  if (!IDLE_RECORDS.has(`cluster|${spec.name}`)) return spec;
  const handler = spec.session!;
  return {
    ...spec,
    session: (session, args, reply) => (isFromMaster(session) ? reply.ok() : handler(session, args, reply)),
  };
}

/**
 * Deletes the keys of the chosen slots in all databases. Each key is journaled as a DEL, which every version of Redis
 * can read.
 */
function deleteSlots(ctx: CommandContext, chosen: Uint8Array, event: KeyEvent | null, reply: ReplyWriter): void {
  const found: { ks: Keyspace; db: number; entries: Handle[] }[] = [];
  for (const ks of ctx.spaces) {
    if (!chosen.some((isChosen, slot) => isChosen === 1 && ctx.shardOfSlot[slot] === ks.shard)) continue;
    let bytes = 0;
    for (let db = 0; db < ks.databases; db++) {
      // Clients must not delete hidden keys: they belong to an unfinished slot import, which removes them itself when
      // it ends.
      const entries = entriesIn(ks, db, chosen).filter((h) => ctx.isRecord || !ctx.isHidden(ks, h));
      for (const h of entries) {
        ks.key(h);
        bytes += RECORD_BYTES + ks.kEnd - ks.kStart;
      }
      found.push({ ks, db, entries });
    }
    if (!ctx.records.hasCapacity(ks.shard, bytes, ctx.isCompound)) return reply.error(ERR.JOURNAL_FULL);
  }
  for (const { ks, db, entries } of found) for (const h of entries) deleteEntry(ctx, ks, db, h, event);
  reply.ok();
}

/**
 * Returns the entries in the chosen slots. Without cluster mode there is no per-slot index, so the whole database is
 * scanned; such a server can still replicate a cluster node.
 */
function entriesIn(ks: Keyspace, db: number, chosen: Uint8Array): Handle[] {
  const entries: Handle[] = [];
  if (ks.count(db) === 0) return entries;
  if (ks.slots === null) {
    forEachEntry([ks], db, (_, h) => {
      ks.key(h);
      if (chosen[slotOf(ks.kBuf, ks.kStart, ks.kEnd)] === 1) entries.push(h);
    });
  } else {
    for (let slot = chosen.indexOf(1); slot >= 0; slot = chosen.indexOf(1, slot + 1))
      for (const h of ks.slots.entries(db, slot, Number.POSITIVE_INFINITY, 0)) entries.push(h);
  }
  return entries;
}

function deleteEntry(ctx: CommandContext, ks: Keyspace, db: number, h: Handle, event: KeyEvent | null): void {
  ctx.changes?.addKey(ks.shard, ks.hashOf(h));
  ctx.versions?.shards[ks.shard].gaps.markReplaced(db, ctx.usedMs);
  const record = ctx.effectIn(ks, db, 2);
  record.argText('DEL');
  ks.key(h);
  ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, event);
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  ks.remove(db, h);
  ctx.countChanges();
}

const DETAILS: Partial<CommandSpec> = { acl: ['keyspace', 'dangerous'], reach: 'all', freesOnly: true };
const COMPLEXITY = 'O(N) for N keys in the slots; without cluster mode, in their shards';

export const TRIMSLOTS = commandFamily('server')('trimslots', '8.4.0', -5, ['write'], [], {
  ...DETAILS,
  summary: 'Internal: sent by a Redis master to make its replicas delete the keys of slots.',
  complexity: COMPLEXITY,
  arguments: [
    {
      ...block('ranges', integer('numranges'), several(block('slots', integer('startslot'), integer('endslot')))),
      token: 'RANGES',
    },
  ],
  run: trimSlots,
});

export const FLUSHSLOT = commandFamily('cluster')(
  'flushslot',
  '9.0.0',
  -3,
  ['write', 'admin', 'no_async_loading'],
  [],
  {
    ...DETAILS,
    reach: 'chosen',
    shardChoice: shardOfSlotArgument,
    runsOnClientThread: true,
    summary: 'Deletes the keys of a slot on this node.',
    complexity: COMPLEXITY,
    arguments: [integer('slot'), optional(oneOf('flush-type', token('ASYNC'), token('SYNC')))],
    databases: 'all',
    run: flushSlot,
  },
);

export const SYNCSLOTS = commandFamily('cluster')(
  'syncslots',
  '8.4.0',
  -3,
  ['admin', 'stale', 'no_async_loading'],
  [],
  {
    tips: NONDETERMINISTIC,
    summary: 'Internal: sent by a Redis or Valkey master to report a slot migration to its replicas.',
    complexity: 'O(1)',
    docFlags: ['syscmd'],
    arguments: [several(text('argument'))],
    session: (_session, _args, reply) => reply.error(ONLY_FROM_MASTERS),
  },
);
