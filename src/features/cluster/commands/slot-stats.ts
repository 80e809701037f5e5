/**
 * Runs CLUSTER SLOT-STATS. Time and traffic are estimates from samples (src/engine/dispatch/account/command-timing.ts).
 * Outside cluster mode, keys are counted when the command runs.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type CleanupSteps, latchFor } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import { forEachEntry } from '../../../commands/generic/keys-scan.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR, wrongFormError } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { BlockedCommand } from '../../../engine/api/session/waiting.ts';
import { SLOT_METRICS } from '../../../engine/stats/slot-loads.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { SLOTS, slotOf } from '../../../storage/keyspace/slot.ts';
import { NO_CLUSTER } from './cluster-topology.ts';

/**
 * Above this number of keys, the client is blocked while the keys are counted incrementally, so that other clients are
 * still served.
 */
const KEYS_AT_ONCE = 2000;
const BUCKETS_PER_STEP = 32;

interface Query {
  first: number;
  last: number;
  /** The index of the metric to sort by. */
  metric: number;
  /** The sort order: 1 is ascending, -1 is descending, and 0 is by slot. */
  order: number;
  limit: number;
}

export function slotStats(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const session = ctx.session!;
  const { settings, topology, blocked, cleanup } = session.server;
  const hasLoads = settings.flag('cluster-slot-stats-enabled');
  if (!hasLoads && !topology.read()) return reply.error(NO_CLUSTER);
  const metrics = ['key-count', ...(hasLoads ? SLOT_METRICS : [])];
  const query = args.equalsIgnoreCase(2, 'orderby') ? readOrder(args, metrics) : readRange(args);
  if (typeof query === 'string') return reply.error(query);
  const slots = slotsOfNode(session, query);
  const spaces = Array.from(new Set(slots.map((slot) => ctx.shardOfSlot[slot])), (shard) => ctx.spaceOf(shard));
  const keys = new Uint32Array(SLOTS);
  const answer = (to: ReplyWriter): void => {
    const figure = (slot: number, metric: number) =>
      metric === 0 ? keys[slot] : session.server.slotLoads.sum(slot, metric - 1);
    writeStats(to, query, metrics, slots, figure);
  };
  if (ctx.ks.slots !== null) {
    for (const slot of slots) keys[slot] = ctx.spaceOf(ctx.shardOfSlot[slot]).slots!.count(ctx.db, slot);
    return answer(reply);
  }
  if (session.isExecuting || spaces.reduce((sum, ks) => sum + ks.count(ctx.db), 0) <= KEYS_AT_ONCE) {
    forEachEntry(spaces, ctx.db, (ks, h) => countKey(keys, ks, h));
    return answer(reply);
  }
  let isCounted = false;
  // Reply with a null array if CLIENT UNBLOCK ends the wait before counting is complete.
  const write = (to: ReplyWriter): void => (isCounted ? answer(to) : to.nullArray());
  blocked.blockUntil(session, args, 0, write, { positions: [], areDurable: () => isCounted }, reply);
  const done = (): void => {
    isCounted = true;
    // Wake the worker instead of replying here, because a counting step may run inside another client's quantum.
    session.server.wakeWorker(session.server.clients.workerOf(session.record));
  };
  cleanup.addDuringOperation(countInSteps(session.blocked!, spaces, keys, done));
}

function readRange(args: Args): Query | string {
  if (args.count !== 5 || !args.equalsIgnoreCase(2, 'slotsrange')) return wrongFormError(args, 'CLUSTER');
  const [first, last] = [longAt(args, 3), longAt(args, 4)];
  if (![first, last].every((slot) => slot >= 0 && slot < SLOTS)) return ERR.BAD_SLOT;
  if (first > last) return `ERR Start slot number ${first} is greater than end slot number ${last}`;
  return { first, last, metric: 0, order: 0, limit: SLOTS };
}

function readOrder(args: Args, metrics: readonly string[]): Query | string {
  const metric = metrics.findIndex((name) => args.equalsIgnoreCase(3, name));
  if (metric < 0) return 'ERR Unrecognized sort metric for ORDERBY.';
  const query = { first: 0, last: SLOTS - 1, metric, order: -1, limit: SLOTS };
  let [limits, orders] = [0, 0];
  for (let i = 4; i < args.count; i++) {
    if (args.equalsIgnoreCase(i, 'limit') && i + 1 < args.count) {
      query.limit = longAt(args, ++i);
      if (!(query.limit >= 1 && query.limit <= SLOTS))
        return `ERR Limit has to lie in between 1 and ${SLOTS} (maximum number of slots).`;
      limits++;
    } else if (args.equalsIgnoreCase(i, 'asc') || args.equalsIgnoreCase(i, 'desc')) {
      query.order = args.equalsIgnoreCase(i, 'asc') ? 1 : -1;
      orders++;
    } else {
      return ERR.SYNTAX;
    }
    if (limits > 1 || orders > 1) return 'ERR Multiple filters of the same type are disallowed.';
  }
  return query;
}

/**
 * Returns the slots to report: the node's slots on a node port of cluster-ports, and all slots on the main port. In
 * cluster mode, a master reports its own slots and a replica reports its master's.
 */
function slotsOfNode({ server, nodePort }: Session, { first, last }: Query): number[] {
  const ranges = nodePort < 0 ? [[first, last]] : (server.topology.read()?.nodes[nodePort]?.slots ?? []);
  const slots = [];
  for (const [from, to] of ranges)
    for (let slot = Math.max(from, first); slot <= Math.min(to, last); slot++) slots.push(slot);
  const owners = server.features.cluster?.view.owners;
  return owners ? slots.filter((slot) => owners.isMine(slot) || owners.isReplicated(slot)) : slots;
}

function countKey(keys: Uint32Array, ks: Keyspace, h: Handle): void {
  ks.key(h);
  keys[slotOf(ks.kBuf, ks.kStart, ks.kEnd)]++;
}

/** Counts the keys per slot incrementally, as SCAN would. Stops if the client is no longer blocked. */
function* countInSteps(
  waiting: BlockedCommand,
  spaces: readonly Keyspace[],
  keys: Uint32Array,
  done: () => void,
): CleanupSteps {
  const { session } = waiting;
  for (const ks of spaces) {
    const latch = session.server.latches[ks.shard];
    const visit = (h: Handle): void => countKey(keys, ks, h);
    let cursor = 0;
    do {
      while (!latchFor(latch)) yield false;
      let buckets = 0;
      do cursor = ks.scan(session.db, cursor, visit);
      while (cursor !== 0 && ++buckets < BUCKETS_PER_STEP);
      latch.release();
      yield true;
      if (session.blocked !== waiting) return;
    } while (cursor !== 0);
  }
  done();
}

function writeStats(
  reply: ReplyWriter,
  { metric, order, limit }: Query,
  metrics: readonly string[],
  slots: readonly number[],
  figure: (slot: number, metric: number) => number,
): void {
  // Read each sort value only once, because other threads keep adding samples.
  const rows = slots.map((slot) => ({ slot, rank: figure(slot, metric) }));
  const shown = rows.sort((a, b) => order * (a.rank - b.rank)).slice(0, limit);
  reply.array(shown.length);
  for (const { slot, rank } of shown) {
    reply.array(2);
    reply.integer(slot);
    reply.map(metrics.length);
    for (const [i, name] of metrics.entries()) {
      reply.bulkText(name);
      reply.integer(i === metric ? rank : figure(slot, i));
    }
  }
}
