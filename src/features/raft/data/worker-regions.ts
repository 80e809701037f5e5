/** What a worker does when a region changes its mode (region-tasks.ts). */

import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ROLE_CHANGED } from '../../../engine/dispatch/waiting/blocked-clients.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { OPEN_PARTS, SHARD } from '../../../storage/shard/shared-memory.ts';
import { waitsAcrossLeaders } from '../commands/quorum-wait.ts';
import { raftClient } from '../raft-client.ts';
import type { RegionStep } from '../region-messages.ts';
import { LINK_STATE } from '../relayed.ts';
import { type DataReplies, UNKNOWN_OUTCOME } from './data-replies.ts';

const POLL_MS = 1;

type Step = (worker: WorkerThread, shards: ShardRange) => void | Promise<void>;

export const REGION_STEPS: Record<RegionStep, Step> = {
  flush: ({ outbox }) => outbox.flushNow(),
  fail: failWaiting,
  empty: removeKeys,
};

/**
 * Ends the waits of all replies for a commit in the shards, and dispatches the commands of their blocked clients again.
 * Afterwards this worker sends no reply or push that exposes an uncommitted change to these shards.
 */
async function failWaiting(worker: WorkerThread, { first, end }: ShardRange): Promise<void> {
  const { blocked, dispatcher, clients, outbox, pushes, executor, durability } = worker;
  const isInside = (shard: number): boolean => shard >= first && shard < end;
  (executor.dependencies.ledger as DataReplies).deposals.record({ first, end });
  worker.readClock();
  clients.breakWatches(isInside);
  // A write without a reply is not resent, so later replies, and above all WAIT, must not suggest that it took effect.
  const mayBeLost = (position: number, shard: number): boolean =>
    isInside(shard) && position > durability.journals[shard].durable();
  clients.closeIf(({ states }) => states.raft?.silentWrites?.some(mayBeLost) === true);
  const isUncommitted = (shard: number): boolean =>
    isInside(shard) && durability.journals[shard].head() > durability.journals[shard].durable();
  // XREAD may have resolved `$` to an entry that is now lost, and would skip the next leader's entries up to that ID.
  // This does not apply to a relay link, whose member has resolved `$` itself (../proxy/last-id-query.ts).
  blocked.endRefused(({ session, command, requests }) => {
    const mayHaveLostId = !command.isWrite && raftClient(session).linkState === LINK_STATE.none;
    return mayHaveLostId && requests.some(({ shard }) => isUncommitted(shard)) ? ROLE_CHANGED : null;
  });
  // Keep polling: another worker may have served a blocked client of this worker, and that reply is still in transit.
  while (!blocked.retry((one) => one.requests.some(({ shard }) => isInside(shard)) || waitsAcrossLeaders(one))) {
    await worker.host.pause(POLL_MS);
    dispatcher.poll();
  }
  // Dispatch those commands now: a leader that is shutting down may close its relay links right after this step.
  dispatcher.poll();
  pushes.catchUp();
  if (durability.journals.some(({ shard }) => isUncommitted(shard))) clients.dropPushesOf(isInside);
  for (const { spliced } of clients.sessions()) spliced?.fail(UNKNOWN_OUTCOME);
  outbox.flushNow();
  outbox.release();
}

/** Empties the shards like FLUSHALL, so that client caches are invalidated, but writes no record. */
async function removeKeys(worker: WorkerThread, { first, end }: ShardRange): Promise<void> {
  const { access, executor, scripting } = worker;
  const flush = (ctx: CommandContext): void => {
    for (const ks of ctx.spaces.slice(first, end)) {
      access.versions[ks.shard].reset();
      access.headers[ks.shard].i32[SHARD.openParts] = OPEN_PARTS.none;
      if (ks.openDatabases.length > 0) ks.forgetSamples();
      for (let db = 0; db < ks.databases; db++) ctx.flush(ks, db);
    }
    if (first === 0) scripting.store.flushGlobals();
  };
  await underAllLatchesSoon(access, () => executor.runUnderAllLatches({ first, end }, flush));
  worker.dispatcher.notifyThreads();
}
