/** The work that FT.CREATE and FT.DROPINDEX do on the per-shard partitions of an index. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { recordDeletion } from '../../../engine/api/records/value-record.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Args } from '../../../resp/args.ts';
import { GENERIC_EVENT } from '../../../storage/keyspace/key-events.ts';
import { ArgumentCursor } from '../argument-cursor.ts';
import { catalogOf } from '../definitions/catalog.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { typeOfKeys } from '../index/key-reader.ts';
import { PART, PART_STATE } from '../index/part-layout.ts';
import { indexesOf, STEP_MS } from '../index/shard-indexes.ts';
import { checkRights } from '../index-rights.ts';
import { currentPartition, nextStep, pause } from '../query/open-part.ts';
import { checkAllShards, IndexReplaced, SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';

const DELETED_PER_STEP = 128;
const RECORD_BYTES = 64;

/** Indexes, in steps, the keys that are waiting in each shard's queue of changed keys. */
export function* takeChangedKeys(ctx: CommandContext): Steps {
  const { server } = ctx.session!;
  const uptimeMs = (): number => server.uptimeMs();
  for (const { shard } of ctx.spaces) {
    const indexes = indexesOf(ctx, shard);
    for (const { end } = indexes.keys; !indexes.keys.hasTaken(end);) {
      yield* pause(ctx, indexes, uptimeMs);
      indexes.syncWithCatalog();
      const endMs = uptimeMs() + STEP_MS;
      while (!indexes.keys.hasTaken(end)) {
        indexes.takeChangedKey(ctx.nowMs);
        if (indexes.mustPause() || uptimeMs() >= endMs) break;
      }
    }
  }
}

/**
 * Implements SKIPINITIALSCAN: drains the queues of changed keys, calls `create` to store the definition, and marks the
 * new, empty partitions as ready. The caller must hold all latches.
 */
export function createEmpty(ctx: CommandContext, name: string, create: () => void): void {
  const { store } = ctx.scripting!;
  const all = ctx.spaces.map(({ shard }) => indexesOf(ctx, shard));
  for (const indexes of all) {
    indexes.syncWithCatalog();
    while (indexes.keys.pending > 0) indexes.takeChangedKey(ctx.nowMs);
  }
  create();
  for (const indexes of all) {
    indexes.syncWithCatalog();
    indexes.part(catalogOf(store).entries.get(name)!.id)?.set(PART.state, PART_STATE.ready);
  }
}

/**
 * Implements DD: deletes the key of every document in the index named in `args`, journaling one DEL per key. Does
 * nothing if the index does not exist. Throws SearchError.
 */
export function* deleteDocuments(ctx: CommandContext, args: Args): Steps {
  const { server } = ctx.session!;
  checkAllShards(ctx);
  const entry = catalogOf(ctx.scripting!.store).find(args.textPrefix(1));
  if (entry === undefined) return;
  for (const use of ['read', 'write'] as const) checkRights(ctx.session!, args, entry.index, use);
  if (ctx.db !== 0) throw new SearchError('ERR DD works only in database 0');
  const call = new SearchCall(ctx, new ArgumentCursor([]), entry.index, entry.id, () => server.uptimeMs());
  try {
    for (let shard = 0; shard < ctx.shards; shard++) {
      let part = yield* currentPartition(call, shard);
      for (let number = 0, end = part.get(PART.end); number < end; number++) {
        if (number % DELETED_PER_STEP === 0) part = yield* nextStep(call, shard);
        if (part.documentAt(number) !== 0) deleteKey(ctx, part, part.documentAt(number));
      }
    }
  } catch (error) {
    throw error instanceof IndexReplaced
      ? new SearchError('TRYAGAIN The index was changed while it was dropped')
      : error;
  }
}

function deleteKey(ctx: CommandContext, part: IndexPartition, doc: Handle): void {
  const { ks, docs } = part.tools;
  const entry = part.entryOf(doc);
  if (entry === 0 || ks.typeOf(entry) !== typeOfKeys(part.index)) return;
  const { buf, start, end } = docs.keyOf(doc);
  if (!ctx.records.hasCapacity(ks.shard, end - start + RECORD_BYTES, true)) throw new SearchError(ERR.JOURNAL_FULL);
  recordDeletion(ctx.recordOnEntry(ks, 0, entry, 2), buf, start, end);
  ctx.signalKeyEvent(ks, 0, buf, start, end, GENERIC_EVENT.del);
  ks.remove(0, entry);
  ctx.counters[COUNTER.changes]++;
}
