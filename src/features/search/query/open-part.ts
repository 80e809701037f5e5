/** How a call gets the part of its index in a shard. */

import type { CommandContext } from '../../../engine/api/command-context.ts';
import { catalogOf } from '../definitions/catalog.ts';
import { PHASE } from '../index/draft.ts';
import type { IndexPart } from '../index/index-part.ts';
import { PART, PART_STATE } from '../index/part-layout.ts';
import { indexesOf, type ShardIndexes, STEP_MS } from '../index/shard-indexes.ts';
import { IndexReplaced, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';

const NO_MEMORY = 'OOM the index is incomplete, because there is not enough memory for it';
/** Evictions can pause, for example during CLIENT PAUSE. */
const EVICTION_TIMEOUT_MS = 1000;

function indexesIn({ ctx }: SearchCall, shard: number): ShardIndexes {
  return indexesOf(ctx, shard);
}

/** Returns the part, under the shard's latch. Throws IndexReplaced unless it is the one of the call's earlier steps. */
function partOf(call: SearchCall, shard: number): IndexPart {
  const indexes = indexesIn(call, shard);
  indexes.follow();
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
 * Takes the shard's latch, and returns the part once it has all writes so far: it is built, the keys that have changed
 * until now are read, and what has expired is removed. The latch is held until the caller's next `yield`.
 */
export function* currentPart(call: SearchCall, shard: number): Steps<IndexPart> {
  yield shard;
  const indexes = indexesIn(call, shard);
  const { keys } = indexes;
  const { end } = keys;
  let part = partOf(call, shard);
  indexes.recordUse(part, call.uptimeMs());
  // There may be memory again.
  if (part.get(PART.state) === PART_STATE.incomplete) indexes.buildAgain(part);
  let endMs = call.uptimeMs() + STEP_MS;
  const isLate = (): boolean => indexes.mustPause() || call.uptimeMs() >= endMs;
  let awaitedDraft: number | undefined;
  // A draft that opens later is that of a write that came after the call.
  const awaitsDraft = ({ draft }: IndexPart): boolean =>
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
    part = partOf(call, shard);
    endMs = call.uptimeMs() + STEP_MS;
  }
}

/**
 * Ends a step that has indexed keys. The next one holds the same latch, and begins when evictions have caught up.
 * Throws SearchError.
 */
export function* pause(ctx: CommandContext, indexes: ShardIndexes, uptimeMs: () => number): Steps {
  const endMs = uptimeMs() + EVICTION_TIMEOUT_MS;
  yield indexes.shard;
  // No key is evicted during a transaction or script.
  while (!ctx.isBatch && indexes.tools.awaitsEviction()) {
    if (uptimeMs() > endMs) throw new SearchError(NO_MEMORY);
    yield indexes.shard;
  }
}

/** Works like `currentPart` for a later step of the same call. It does not wait for newer writes. */
export function* nextStep(call: SearchCall, shard: number): Steps<IndexPart> {
  yield shard;
  const part = partOf(call, shard);
  checkComplete(part);
  return part;
}

/** Throws SearchError if the part has lost a document for lack of memory since `currentPart` returned it. */
export function checkComplete(part: IndexPart): void {
  if (part.get(PART.state) !== PART_STATE.ready) throw new SearchError(NO_MEMORY);
}
