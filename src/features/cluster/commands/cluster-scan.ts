/**
 * CLUSTERSCAN of Valkey 9.1: a single iteration over the keys of all nodes.
 *
 *   cursor   fingerprint-{tag}-position      0 at the start and at the end
 *
 * The hash tag maps to the next slot to scan, so clients and redirections route the cursor to that slot's node, like a
 * key. The position is a cursor into that slot's hash table. The position is invalid on a node that hashes keys
 * differently, which the fingerprint detects: such a node restarts the slot from its beginning.
 *
 * Only cluster mode has a hash table per slot. In other modes the tag identifies the slot's shard, and the iteration
 * proceeds shard by shard.
 *
 * Invariant: slots are visited in ascending order, as in Valkey, so a cursor can be passed between Skein and Valkey
 *            nodes.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { replyKey } from '../../../commands/generic/keys-scan.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { BUCKETS_PER_KEY, ScanRequest } from '../../../engine/api/scan-request.ts';
import { SHARD_CHOICE } from '../../../engine/api/spec/spec.ts';
import { commandFamily, integer, optional, text } from '../../../engine/api/spec-parts.ts';
import type { Args } from '../../../resp/args.ts';
import { parseLong } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { numberInSlot } from '../../../storage/keyspace/own-keys.ts';
import { SLOTS, slotOf, slotOfPattern } from '../../../storage/keyspace/slot.ts';
import { hasTopology, NO_CLUSTER } from './cluster-topology.ts';

const ANY_SLOT = -1;
const CURSOR = /^([^-]*)-[^-]*-(\d{1,20})$/;
const FINGERPRINT_KEY = Buffer.from('fingerprint');
const NOT_IN_SNAPSHOT = 'SNAPSHOT CLUSTERSCAN cannot read a snapshot';

class ClusterScanRequest extends ScanRequest {
  /** The slot of the option SLOT, or ANY_SLOT. */
  slot = ANY_SLOT;

  override parseOptions(args: Args): string | null {
    this.slot = ANY_SLOT;
    return super.parseOptions(args);
  }

  protected override parseValued(args: Args, i: number): string | null {
    if (!args.equalsIgnoreCase(i, 'slot')) return super.parseValued(args, i);
    if (this.slot !== ANY_SLOT) return 'ERR SLOT option can only be specified once';
    this.slot = parseLong(args.buf, args.starts[i + 1], args.ends[i + 1]);
    return this.slot >= 0 && this.slot < SLOTS ? null : ERR.BAD_SLOT;
  }
}

const request = new ClusterScanRequest(1);

/** The point at which an iteration continues. A `slot` of SLOTS means that the iteration is complete. */
interface ScanPosition {
  slot: number;
  position: number;
}

type Found = [ks: Keyspace, entry: Handle][];

function fingerprintOf(ctx: CommandContext): string {
  return `s${(ctx.spaces[0].hasher.hash(FINGERPRINT_KEY, 0, FINGERPRINT_KEY.length) >>> 0).toString(36)}`;
}

function replyPage(ctx: CommandContext, { slot, position }: ScanPosition, found: Found, reply: ReplyWriter): void {
  reply.array(2);
  reply.bulkText(
    slot === SLOTS ? '0' : `${position === 0 ? 0 : fingerprintOf(ctx)}-{${numberInSlot(slot)}}-${position}`,
  );
  reply.array(found.length);
  for (const [ks, h] of found) replyKey(reply, ks, h);
}

function clusterScan(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.session === null || !hasTopology(ctx.session)) return reply.error(NO_CLUSTER);
  const error = request.parseOptions(args);
  if (error !== null) return reply.error(error);
  const patternSlot = request.patternAt === 0 ? ANY_SLOT : slotOfPattern(args.textPrefix(request.patternAt));
  const only = request.slot === ANY_SLOT ? patternSlot : request.slot;
  const goTo = (slot: number): void => replyPage(ctx, { slot, position: 0 }, [], reply);
  if (patternSlot !== ANY_SLOT && patternSlot !== only) return goTo(SLOTS);
  // The first call is routed to the node that owns the key `0`, so it scans nothing and only returns the cursor of the
  // first slot.
  if (args.equalsIgnoreCase(1, '0')) return goTo(Math.max(only, 0));
  const cursor = CURSOR.exec(args.textPrefix(1));
  if (cursor === null) return reply.error('ERR Invalid cursor');
  const slot = slotOf(args.buf, args.starts[1], args.ends[1]);
  if (request.slot !== ANY_SLOT && slot !== only) return reply.error('ERR Cursor slot mismatch with SLOT argument');
  if (only !== ANY_SLOT && slot !== only) return goTo(slot < only ? only : SLOTS);
  const place = { slot, position: cursor[1] === fingerprintOf(ctx) ? Number(cursor[2]) >>> 0 : 0 };
  const found = scanFrom(ctx, args, place, only);
  replyPage(ctx, place, found, reply);
}

/**
 * Scans about COUNT keys starting at `place`, advances `place` past them, and returns the keys that match the filters.
 * `only` is the single slot to visit, or ANY_SLOT.
 */
function scanFrom(ctx: CommandContext, args: Args, place: ScanPosition, only: number): Found {
  const found: Found = [];
  const local = ctx.placement?.localSlots() ?? null;
  let ks = ctx.ks;
  let seen = 0;
  const visit = (h: Handle): void => {
    seen++;
    if (ctx.isExpired(ks, h) || ctx.isHidden(ks, h) || !request.wants(ks, h, args)) return;
    ks.key(h);
    if (only === ANY_SLOT || slotOf(ks.kBuf, ks.kStart, ks.kEnd) === only) found.push([ks, h]);
  };
  for (let buckets = request.count * BUCKETS_PER_KEY; buckets > 0 && seen < request.count;) {
    ks = ctx.spaceOf(ctx.shardOfSlot[place.slot]);
    const { slots } = ks;
    // Empty slots do not count against the bucket limit: they cost almost nothing, and most slots are empty in a small
    // cluster.
    if (slots?.root(ctx.db, place.slot) !== 0) buckets--;
    place.position = slots?.scan(ctx.db, place.slot, place.position, visit) ?? ks.scan(ctx.db, place.position, visit);
    if (place.position !== 0) continue;
    place.slot = only === ANY_SLOT ? nextSlot(ctx, ks, place.slot) : SLOTS;
    // The slot gate has admitted only the cursor's slot. Stop before any slot whose keys are not all on this node, so
    // that the gate checks that slot on the next call.
    if (place.slot === SLOTS || local?.hasAllKeys(place.slot) !== true) break;
  }
  return found;
}

function nextSlot(ctx: CommandContext, ks: Keyspace, slot: number): number {
  if (ks.slots !== null) return slot + 1;
  return ks.shard + 1 === ctx.shards ? SLOTS : ctx.shardOfSlot.indexOf(ks.shard + 1);
}

export const CLUSTERSCAN = commandFamily('cluster')(
  'clusterscan',
  '9.1.0',
  -2,
  ['readonly'],
  [{ flags: ['not_key'], begin: 1, find: { kind: 'range', last: 0, step: 1, limit: 0 } }],
  {
    acl: ['keyspace'],
    needsWorker: true,
    summary: 'Iterates over the keys of the whole cluster, a few at a time.',
    complexity: 'O(1) for each call, O(N) for an iteration over N keys',
    arguments: [
      text('cursor'),
      optional({ name: 'pattern', type: 'pattern', token: 'MATCH' }),
      optional({ ...integer('count'), token: 'COUNT' }),
      optional({ ...text('type'), token: 'TYPE' }),
      optional({ ...integer('slot'), token: 'SLOT' }),
    ],
    tips: ['nondeterministic_output', 'request_policy:special', 'response_policy:special'],
    reach: 'chosen',
    // In cluster mode, adjacent slots are in different shards, so the command needs all shards.
    shardChoice: (_args, spaces) => (spaces[0].slots === null ? SHARD_CHOICE.keys : SHARD_CHOICE.all),
    runsOnClientThread: true,
    run: clusterScan,
    runInView: (_ctx, _args, reply) => reply.error(NOT_IN_SNAPSHOT),
  },
);
