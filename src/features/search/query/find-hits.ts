/**
 * Turns the matches of a query into hits with loaded fields: either all matches, or the top matches in a given order.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { isSingular } from '../../json/path/path-syntax.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { Nearest } from '../../vectors/nearest.ts';
import { numberOf } from '../argument-cursor.ts';
import { type Field, jsonPathOf, lowerCase } from '../definitions/schema.ts';
import { KeyReader } from '../index/key-reader.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { KEY_FIELD, type LoadedField, loadField, numberText } from './load-fields.ts';
import { type LoadQuota, QuotaExceeded, type ReplyRange, withLoadQuota } from './load-quota.ts';
import { type MatchSink, ShardWalk } from './shard-walk.ts';
import type { Query, VectorQuery } from './syntax.ts';

/** The estimated heap overhead of a hit and of each of its fields, excluding string contents. */
const HIT_BYTES = 320;
const FIELD_BYTES = 96;
/**
 * A step ends once about this many hits are waiting for their fields to be loaded. That loading cannot be interrupted,
 * so it is deferred to the end of the step only if few fields with singular paths are requested.
 */
const LOADS_PER_STEP = 64;
const FEW_FIELDS = 16;
const WHOLE_DOCUMENT = jsonPathOf('$', null);

export interface HitContents {
  readonly fields: readonly LoadedField[];
  /** True for all fields of a hash, or the whole document as `$`. */
  readonly loadsAll: boolean;
  readonly withScores: boolean;
  /** If true, a hit contains only the vector distances that `fields` names, rather than all of them. */
  readonly omitsDistances?: boolean;
}

export interface Hit {
  readonly key: string;
  readonly score: number;
  /** The loaded fields by name. Fields that the document lacks are omitted. */
  readonly fields: Map<string, string>;
}

/**
 * A sort order: a schema field or a vector distance, and a direction. Hits without a value come last. Ties are broken
 * by key in the same direction, because LangGraph sorts its checkpoints by a millisecond timestamp, and their keys
 * ascend within one millisecond.
 */
export interface HitOrder {
  readonly by: Field | VectorQuery;
  readonly isDescending: boolean;
}

export interface RankedHit extends Hit {
  /** The value to sort by. Null if there is no sort order or the document lacks the value. */
  readonly sortKey: number | string | null;
  /** False if the hit's fields were not loaded because they did not fit in the LoadQuota. */
  isLoaded: boolean;
}

interface Candidate extends RankedHit {
  /**
   * The heap's primary sort key, where lower is better: the vector distance, the negated score, or the rank of the sort
   * key.
   */
  distance: number;
  /** The document's block. Valid only during the step that found the hit, in which its fields are loaded. */
  doc: Handle;
  reservedBytes: number;
  /** The bytes that this hit has charged to the LoadQuota. */
  loadedBytes: number;
}

function readerOf({ part, call }: ShardWalk, doc: Handle): KeyReader {
  return new KeyReader(part.tools.ks, part.entryOf(doc), call.ctx.nowMs, call.budget);
}

/**
 * Loads a document's fields into `hit`, and returns the total length of their names and values. `reserve` is called
 * with the heap usage of each field. Throws the errors of `quota`.
 */
function load(
  walk: ShardWalk,
  doc: Handle,
  query: Query,
  wanted: HitContents,
  hit: Hit | Candidate,
  reserve: (bytes: number) => void,
  quota: LoadQuota | null,
): number {
  const { index } = walk.call;
  let bytes = 0;
  const set = (name: string, value: string | null): void => {
    if (value === null) return;
    const replaced = hit.fields.get(name);
    const growth = value.length + (replaced === undefined ? name.length : -replaced.length);
    bytes += growth;
    quota?.check(hit.key, bytes);
    reserve(FIELD_BYTES + growth);
    hit.fields.set(name, value);
  };
  const distanceText = (vector: VectorQuery): string | null => {
    const distance = vector === query.nearest && 'distance' in hit ? hit.distance : walk.binder.distanceOf(doc, vector);
    return Number.isNaN(distance) ? null : numberText(distance);
  };
  if (wanted.omitsDistances !== true)
    for (const vector of query.distances) set(vector.distanceName!, distanceText(vector));
  if (wanted.fields.length === 0 && !wanted.loadsAll) return bytes;
  const reader = readerOf(walk, doc);
  // Check only the value's own size, not the running total, because it may replace a field of the same name.
  reader.beforeLongCopy = (valueBytes) => {
    quota?.check(hit.key, valueBytes);
    walk.call.budget.hold(valueBytes);
    walk.call.budget.release(valueBytes);
  };
  for (const field of wanted.fields) {
    const vector = query.distances[query.distanceNames.indexOf(field.source)];
    if (vector !== undefined) set(field.name, distanceText(vector));
    else set(field.name, field.source === KEY_FIELD ? hit.key : loadField(index, reader, field));
  }
  if (wanted.loadsAll && index.isJson) set('$', reader.text('$', WHOLE_DOCUMENT));
  else if (wanted.loadsAll) reader.eachHashField((name, value) => hit.fields.has(name) || set(name, value));
  return bytes;
}

/**
 * Calls `take` for each hit, in unspecified order, except that KNN hits come nearest first. `take` may run under a
 * latch, so it must be fast, and it must charge the budget for what it retains. Hits outside `range` may lack their
 * fields.
 */
export function* eachHit(
  call: SearchCall,
  query: Query,
  wanted: HitContents,
  range: ReplyRange | null,
  take: (hit: Hit) => void,
): Steps {
  if (query.nearest !== null) {
    const { count } = query.nearest;
    const { hits } = yield* withLoadQuota(call.budget, range, (quota) =>
      bestHits(call, query, wanted, null, count, quota),
    );
    for (const [i, hit] of hits.entries()) {
      take(hit);
      if (i % FEATURE_THRESHOLDS.sortedHitsPerStep === FEATURE_THRESHOLDS.sortedHitsPerStep - 1) yield NO_LATCH;
    }
    return;
  }
  let stepBytes = 0;
  const sink: MatchSink = {
    limit: Number.POSITIVE_INFINITY,
    get isFull() {
      return stepBytes >= FEATURE_THRESHOLDS.loadedHitBytesPerStep;
    },
    add(walk, doc) {
      const hit = { key: walk.part.tools.docs.keyText(doc), score: walk.scoreOf(doc), fields: new Map() };
      let reserved = 0;
      const reserve = (bytes: number): void => {
        call.budget.hold(bytes);
        reserved += bytes;
      };
      stepBytes += load(walk, doc, query, wanted, hit, reserve, null);
      call.budget.release(reserved);
      take(hit);
    },
    endStep() {
      stepBytes = 0;
    },
  };
  yield* new ShardWalk(call, query, sink, wanted.withScores).run();
}

/**
 * Returns the total number of matches and the top `count` hits. Without an `order`, KNN hits are ranked by distance and
 * other hits by descending score.
 */
export function* bestHits(
  call: SearchCall,
  query: Query,
  wanted: HitContents,
  order: HitOrder | null,
  count: number,
  quota: LoadQuota,
): Steps<{ total: number; hits: RankedHit[] }> {
  const { nearest } = query;
  const best = new BestHits(call, query, wanted, order, nearest?.count ?? count, quota);
  yield* new ShardWalk(call, query, best, wanted.withScores || (order === null && nearest === null && count > 0)).run();
  let hits = yield* drain(best.heap);
  if (nearest === null) return { total: best.total, hits };
  const total = hits.length;
  if (order !== null && (order.by !== nearest || order.isDescending)) {
    const heap = new Nearest<Candidate>(count, tieBreak(order));
    for (const [i, hit] of hits.entries()) {
      hit.distance = rankOf(hit.sortKey, order);
      heap.add(hit);
      if (i % FEATURE_THRESHOLDS.sortedHitsPerStep === FEATURE_THRESHOLDS.sortedHitsPerStep - 1) yield NO_LATCH;
    }
    hits = yield* drain(heap);
  }
  return { total, hits: hits.slice(0, count) };
}

/**
 * Empties the heap and returns its hits, best first. Removes duplicates, which arise if a key is deleted and recreated
 * during the query.
 */
function* drain(heap: Nearest<Candidate>): Steps<Candidate[]> {
  const hits: Candidate[] = [];
  const keys = new Set<string>();
  while (heap.size > 0) {
    if (hits.length % FEATURE_THRESHOLDS.sortedHitsPerStep === 0) yield NO_LATCH;
    const hit = heap.takeFarthest()!;
    if (keys.size < keys.add(hit.key).size) hits.push(hit);
  }
  return hits.reverse();
}

function rankOf(sortKey: RankedHit['sortKey'], { isDescending }: HitOrder): number {
  if (typeof sortKey === 'number') return isDescending ? -sortKey : sortKey;
  return sortKey === null ? Number.POSITIVE_INFINITY : 0;
}

function tieBreak(order: HitOrder | null): (a: RankedHit, b: RankedHit) => number {
  const direction = order?.isDescending === true ? -1 : 1;
  return (a, b) => {
    if (order === null || a.sortKey === b.sortKey) return direction * (a.key < b.key ? -1 : +(a.key > b.key));
    if (a.sortKey === null || b.sortKey === null) return a.sortKey === null ? 1 : -1;
    return a.sortKey < b.sortKey === order.isDescending ? 1 : -1;
  };
}

const NO_FIELDS = new Map<string, string>();

/**
 * Collects the top `count` matches. It loads the fields of the matches that are still in the top when their step ends.
 */
class BestHits implements MatchSink {
  readonly heap: Nearest<Candidate>;
  total = 0;
  private readonly call: SearchCall;
  private readonly query: Query;
  private readonly wanted: HitContents;
  private readonly order: HitOrder | null;
  private readonly count: number;
  private readonly quota: LoadQuota;
  private readonly defersLoads: boolean;
  private readonly unloaded = new Set<Candidate>();

  constructor(
    call: SearchCall,
    query: Query,
    wanted: HitContents,
    order: HitOrder | null,
    count: number,
    quota: LoadQuota,
  ) {
    this.call = call;
    this.query = query;
    this.wanted = wanted;
    this.order = order;
    this.count = count;
    this.quota = quota;
    this.defersLoads =
      wanted.fields.length <= FEW_FIELDS &&
      wanted.fields.every(({ jsonPath }) => jsonPath?.segments.every(isSingular) ?? true);
    this.heap = new Nearest<Candidate>(count, tieBreak(query.nearest === null ? order : null));
  }

  get limit(): number {
    return this.heap.limit;
  }

  get isFull(): boolean {
    return this.unloaded.size >= LOADS_PER_STEP;
  }

  add(walk: ShardWalk, doc: Handle): void {
    const { order, heap } = this;
    const { nearest } = this.query;
    this.total++;
    if (this.count === 0) return;
    let distance = nearest === null ? 0 : walk.binder.distanceOf(doc, nearest);
    if (nearest !== null && !(distance <= heap.limit)) return;
    const sortKey = order === null ? null : order.by === nearest ? distance : sortKeyOf(walk, doc, order.by);
    const score = walk.scoreOf(doc);
    if (nearest === null) distance = order === null ? -score : rankOf(sortKey, order);
    if (distance > heap.limit) return;
    const key = walk.part.tools.docs.keyText(doc);
    const hit: Candidate = {
      key,
      score,
      sortKey,
      distance,
      doc,
      fields: NO_FIELDS,
      isLoaded: false,
      reservedBytes: 0,
      loadedBytes: 0,
    };
    const dropped = heap.add(hit);
    if (dropped === hit) return;
    this.reserve(hit, HIT_BYTES + key.length + (typeof sortKey === 'string' ? sortKey.length : 0));
    if (this.quota.mayLoad(key)) this.unloaded.add(hit);
    if (dropped !== null) {
      this.unloaded.delete(dropped);
      this.call.budget.release(dropped.reservedBytes);
      this.quota.remove(dropped.key, dropped.loadedBytes);
    }
    if (!this.defersLoads) this.endStep(walk);
  }

  endStep(walk: ShardWalk): void {
    for (const hit of this.unloaded) if (this.quota.mayLoad(hit.key)) this.load(walk, hit);
    this.unloaded.clear();
  }

  private load(walk: ShardWalk, hit: Candidate): void {
    const reserve = (bytes: number): void => this.reserve(hit, bytes);
    Object.assign(hit, { fields: new Map() });
    try {
      hit.loadedBytes = load(walk, hit.doc, this.query, this.wanted, hit, reserve, this.quota);
      hit.isLoaded = true;
      this.quota.add(hit.key, hit.loadedBytes);
    } catch (error) {
      // Leave the hit unloaded. If the reply needs it, `withLoadQuota` reruns the query.
      if (!(error instanceof QuotaExceeded)) throw error;
    }
  }

  private reserve(hit: Candidate, bytes: number): void {
    this.call.budget.hold(bytes);
    hit.reservedBytes += bytes;
  }
}

function sortKeyOf(walk: ShardWalk, doc: Handle, by: HitOrder['by']): RankedHit['sortKey'] {
  if ('distanceName' in by || (by.type === 'NUMERIC' && by.isKept)) {
    const value =
      'distanceName' in by ? walk.binder.distanceOf(doc, by) : walk.part.tools.docs.firstNumber(doc, by.number);
    return Number.isNaN(value) ? null : value;
  }
  const text = readerOf(walk, doc).text(by.path, by.jsonPath);
  if (text === null) return null;
  if (by.type === 'NUMERIC') return Number.isNaN(numberOf(text)) ? null : numberOf(text);
  return by.isNormalized ? lowerCase(text) : text;
}
