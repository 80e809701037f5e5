/** Gives a running command access to its index's partition in a shard, after bringing the partition up to date. */

import type { CommandContext } from '../../../engine/api/command-context.ts';
import { catalogOf } from '../definitions/catalog.ts';
import { PHASE } from '../index/draft.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { PART, PART_STATE } from '../index/part-layout.ts';
import { indexesOf, type ShardIndexes, STEP_MS } from '../index/shard-indexes.ts';
import { IndexReplaced, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';

const NO_MEMORY = 'OOM the index is incomplete, because there is not enough memory for it';
/** The maximum time to wait for evictions, which can be suspended, for example during CLIENT PAUSE. */
const EVICTION_TIMEOUT_MS = 1000;

function indexesIn({ ctx }: SearchCall, shard: number): ShardIndexes {
  return indexesOf(ctx, shard);
}

/**
 * Returns the call's partition in a shard whose latch is held. Throws IndexReplaced if it is not the partition that the
 * call's earlier steps used, and SearchError if it could not be allocated.
 */
function partitionOf(call: SearchCall, shard: number): IndexPartition {
  const indexes = indexesIn(call, shard);
  indexes.syncWithCatalog();
  const part = indexes.part(call.id);
  if (part === undefined) {
    const isDefined = catalogOf(call.ctx.scripting!.store).entries.get(call.index.name)?.id === call.id;
    throw isDefined ? new SearchError(NO_MEMORY) : new IndexReplaced();
  }
  call.serials[shard] ??= part.serial;
  call.resets[shard] ??= indexes.keys.resets;
  if (call.serials[shard] !== part.serial || call.resets[shard] !== indexes.keys.resets) throw new IndexReplaced();
  return part;
}

/**
 * Acquires the shard's latch and returns the partition once it reflects all earlier writes: the build is complete, the
 * keys queued so far are indexed, and expired data is removed. The latch stays held until the caller's next `yield`.
 */
export function* currentPartition(call: SearchCall, shard: number): Steps<IndexPartition> {
  yield shard;
  const indexes = indexesIn(call, shard);
  const { keys } = indexes;
  const { end } = keys;
  let part = partitionOf(call, shard);
  indexes.recordUse(part, call.uptimeMs());
  // Retry the build of an incomplete partition, because memory may have become available.
  if (part.get(PART.state) === PART_STATE.incomplete) indexes.buildAgain(part);
  let endMs = call.uptimeMs() + STEP_MS;
  const isLate = (): boolean => indexes.mustPause() || call.uptimeMs() >= endMs;
  let awaitedDraft: number | undefined;
  // Wait only for the first open draft seen. A later draft belongs to a write that arrived after this call.
  const awaitsDraft = ({ draft }: IndexPartition): boolean =>
    draft.phase !== PHASE.closed && draft.serial === (awaitedDraft ??= draft.serial);
  for (;;) {
    const { nowMs } = call.ctx;
    if (part.get(PART.state) === PART_STATE.incomplete) throw new SearchError(NO_MEMORY);
    if (!keys.hasTaken(end)) indexes.takeChangedKey(nowMs);
    else if (part.get(PART.state) === PART_STATE.building) indexes.buildSome([part], nowMs, isLate);
    else if (awaitsDraft(part)) indexes.continueDraft(nowMs);
    else if (part.firstExpired(nowMs) !== 0) part.refresh(part.firstExpired(nowMs), nowMs);
    else return part;
    if (!isLate()) continue;
    yield* pause(call.ctx, indexes, call.uptimeMs);
    part = partitionOf(call, shard);
    endMs = call.uptimeMs() + STEP_MS;
  }
}

/**
 * Yields after an indexing step, and resumes with the same shard's latch once evictions have caught up. Throws
 * SearchError if they do not catch up within EVICTION_TIMEOUT_MS.
 */
export function* pause(ctx: CommandContext, indexes: ShardIndexes, uptimeMs: () => number): Steps {
  const endMs = uptimeMs() + EVICTION_TIMEOUT_MS;
  yield indexes.shard;
  // Do not wait inside a transaction or script, during which no key is evicted.
  while (!ctx.isCompound && indexes.tools.awaitsEviction()) {
    if (uptimeMs() > endMs) throw new SearchError(NO_MEMORY);
    yield indexes.shard;
  }
}

/** Like `currentPartition`, for a later step of the same call. Does not wait for newer writes to be indexed. */
export function* nextStep(call: SearchCall, shard: number): Steps<IndexPartition> {
  yield shard;
  const part = partitionOf(call, shard);
  checkComplete(part);
  return part;
}

/**
 * Throws SearchError if the partition has dropped a document for lack of memory since `currentPartition` returned it.
 */
export function checkComplete(part: IndexPartition): void {
  if (part.get(PART.state) !== PART_STATE.ready) throw new SearchError(NO_MEMORY);
}
