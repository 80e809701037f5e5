/** Finds the series whose labels match a FILTER, through the index of each shard, in steps. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { Labels, PostingCursor } from './label-index.ts';
import { ITEM_BYTES } from './range-query.ts';
import { mustPause } from './range-rows.ts';
import { seriesError } from './series-access.ts';
import { ROOT, TYPE_TIME_SERIES } from './series-root.ts';
import { seriesStoreOf } from './series-store.ts';

/** The work of one lookup in a tree or a table, and of comparing two keys. */
const WORK_PER_LOOKUP = 256;
const WORK_PER_COMPARISON = 16;

/** `name=values` or `name!=values`. Without values, it tests whether the series lacks or has the label. */
interface Matcher {
  readonly name: string;
  readonly isNegated: boolean;
  readonly values: ReadonlySet<string>;
}

function parseMatcher(text: string, budget: Budget): Matcher {
  const equals = text.indexOf('=');
  const isNegated = text[equals - 1] === '!';
  const name = text.slice(0, Math.max(equals - Number(isNegated), 0));
  const value = text.slice(equals + 1);
  const isList = value.startsWith('(');
  if (name === '' || (isList && !value.endsWith(')'))) throw seriesError('failed parsing labels');
  for (let at = value.indexOf(','); isList && at >= 0; at = value.indexOf(',', at + 1)) budget.hold(2 * ITEM_BYTES);
  return { name, isNegated, values: new Set(isList ? value.slice(1, -1).split(',') : value === '' ? [] : [value]) };
}

/** Returns the value of a series' label, or undefined. */
export function labelValue(labels: Labels, name: string): string | undefined {
  for (let i = 0; i < labels.length; i += 2) if (labels[i] === name) return labels[i + 1];
  return undefined;
}

/** The conjunction of the matchers of a FILTER. */
export class LabelFilter {
  /** The matchers that require one of some values. Only they can use the index. */
  readonly selective: readonly Matcher[];
  private readonly matchers: readonly Matcher[];

  /** Throws a CommandError if a matcher is invalid, or if none requires a value. */
  constructor(texts: readonly string[], budget: Budget) {
    this.matchers = texts.map((text) => parseMatcher(text, budget));
    this.selective = this.matchers.filter(({ isNegated, values }) => !isNegated && values.size > 0);
    if (this.selective.length === 0) throw seriesError('please provide at least one matcher');
  }

  matches(labels: Labels, budget: Budget): boolean {
    return this.matchers.every(({ name, isNegated, values }) => {
      budget.spend(WORK_PER_COMPARISON + labels.length);
      const value = labelValue(labels, name);
      return (value === undefined ? values.size === 0 : values.has(value)) !== isNegated;
    });
  }
}

/** Returns the entry of the series that owns a labels block, if it is a visible key of the selected database, or 0. */
function entryOf(ctx: CommandContext, ks: Keyspace, block: Handle): Handle {
  let found: Handle = 0;
  ks.scan(ctx.db, seriesStoreOf(ks).index.keyHashOf(block), (entry) => {
    if (ks.typeOf(entry) === TYPE_TIME_SERIES && ks.arena.word(ks.structure(entry), ROOT.labels) === block)
      found = entry;
  });
  return found === 0 || ctx.isExpired(ks, found) || ctx.isHidden(ks, found) ? 0 : found;
}

/** Returns the hashes of the labels of the matcher that has the fewest postings in a latched shard. */
function* bestHashes(ks: Keyspace, filter: LabelFilter, budget: Budget): Steps<Set<number>> {
  const { index } = seriesStoreOf(ks);
  let [best, fewest] = [new Set<number>(), Number.POSITIVE_INFINITY];
  for (const { name, values } of filter.selective) {
    const hashes = new Set<number>();
    let postings = 0;
    for (const value of values) {
      const hash = index.hashOf(name, value);
      const count = index.countOf(hash);
      if (count > 0) hashes.add(hash);
      postings += count;
      if (mustPause(budget, WORK_PER_LOOKUP + name.length + value.length)) yield ks.shard;
    }
    if (postings < fewest) [best, fewest] = [hashes, postings];
  }
  return best;
}

/**
 * Calls `visit` with the key and the labels of each series that matches the filter, or with null of each series that
 * has labels. A series whose labels change meanwhile may be visited twice, or not at all.
 */
export function* forEachMatch(
  ctx: CommandContext,
  filter: LabelFilter | null,
  budget: Budget,
  visit: (key: Buffer, labels: Labels) => void,
): Steps {
  for (const ks of ctx.spaces) {
    yield ks.shard;
    const { index } = seriesStoreOf(ks);
    for (const hash of filter === null ? [0] : yield* bestHashes(ks, filter, budget)) {
      const cursor: PostingCursor = { hash, serial: 0 };
      const lastHash = filter === null ? Number.POSITIVE_INFINITY : hash;
      for (let block = index.nextPosting(cursor, lastHash); block !== 0; block = index.nextPosting(cursor, lastHash)) {
        const bytes = ks.arena.blockBytes(block);
        budget.allowFor(-1 - (cursor.serial * ctx.shards + ks.shard), bytes + ITEM_BYTES);
        const entry = filter !== null || index.isFirstPosting(cursor, block) ? entryOf(ctx, ks, block) : 0;
        const labels = entry === 0 ? null : index.labelsOf(block);
        if (labels !== null && filter?.matches(labels, budget) !== false) {
          ks.key(entry);
          visit(ks.kBuf.subarray(ks.kStart, ks.kEnd), labels);
        }
        if (mustPause(budget, WORK_PER_LOOKUP + (entry === 0 ? 0 : WORK_PER_LOOKUP + 4 * bytes))) yield ks.shard;
      }
    }
  }
}

/** Returns the strings in ascending order. It is a merge sort in steps without a latch. */
export function* sortedInSteps(texts: ReadonlySet<string>, budget: Budget): Steps<string[]> {
  yield NO_LATCH;
  let from = [...texts];
  let to = from.slice();
  for (let width = 1; width < from.length; width *= 2, [from, to] = [to, from]) {
    for (let start = 0; start < from.length; start += 2 * width) {
      const [middle, end] = [Math.min(start + width, from.length), Math.min(start + 2 * width, from.length)];
      for (let at = start, left = start, right = middle; at < end; at++) {
        to[at] = right === end || (left < middle && from[left] <= from[right]) ? from[left++] : from[right++];
        if (budget.needsPause(WORK_PER_COMPARISON)) yield NO_LATCH;
      }
    }
  }
  return from;
}
