/**
 * Finds the matches of a query, one shard at a time and in steps. The position within a shard is a doc id.
 *
 * The index may lag behind writes that arrived after the query started. A document that matches throughout the query
 * also matches in its indexed version. If its key has changed since it was indexed, it is reindexed and tested again
 * before it is reported, so each hit is one consistent version that matched.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { TimeSlice } from '../../vectors/time-slice.ts';
import { VectorSearch } from '../../vectors/vector-search.ts';
import { PHASE } from '../index/draft.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { PART } from '../index/part-layout.ts';
import { STEP_MS } from '../index/shard-indexes.ts';
import type { SearchCall, Steps } from '../search-call.ts';
import { Binder, type Matcher } from './matchers.ts';
import { checkComplete, currentPartition, nextStep } from './open-part.ts';
import { Scorer } from './scores.ts';
import type { Node, Query, VectorQuery, VectorRangeNode } from './syntax.ts';
import { efOf } from './vector-options.ts';

/** Each step aims for this many candidates, from a window of at most MAX_WINDOW doc ids. */
const CANDIDATES = 1024;
const MAX_WINDOW = 2 ** 20;
const MAX_CANDIDATES = 16_384;
/** A step ends once it has found this many stale documents to reindex. */
const MAX_STALE = 8;
/** Computing one exact distance takes as long as scanning this many quantized vectors. */
const ROWS_PER_DISTANCE = 16;
/**
 * The estimated costs of reindexing a document and of processing a hit, in nanoseconds, as reported to VectorSearch.
 */
const REINDEX_NANOS = 50_000;
const HIT_NANOS = 2000;
const MIN_SCAN_MICROS = 25;

/**
 * The time slice, in estimated microseconds, for one step of a vector search. It adapts to the measured time, because
 * code that V8 has not yet optimized takes ten times its estimate. Each thread has its own value, keyed by its view of
 * the first shard.
 */
const scanMicrosOf = new WeakMap<Keyspace, number>();

/** Receives the matches of a query, while the latch of their shard is held. */
export interface MatchSink {
  /** The maximum distance of a KNN match that the sink still wants. */
  readonly limit: number;
  /** Adds a match. The block `doc` is up to date with its key, and stays valid until `endStep` returns. */
  add(walk: ShardWalk, doc: Handle): void;
  /** True if the current step should end, because the sink has accumulated enough work or data. */
  readonly isFull: boolean;
  endStep(walk: ShardWalk): void;
}

/** Returns a VECTOR_RANGE node that every match must satisfy, or null. */
function requiredRange(node: Node): VectorRangeNode | null {
  if (node.kind === 'weighted') return requiredRange(node.child);
  if (node.kind === 'and') return node.children.map(requiredRange).find((range) => range !== null) ?? null;
  return node.kind === 'vectorRange' ? node : null;
}

/** Returns the highest score that BM25STD gives to a match of the query's filter. */
function* highestScore(call: SearchCall, query: Query): Steps<number> {
  let highest = 0;
  const sink: MatchSink = {
    limit: Number.POSITIVE_INFINITY,
    isFull: false,
    add(walk, doc) {
      highest = Math.max(highest, walk.scoreOf(doc));
    },
    endStep() {},
  };
  const scoring = { ...query.scoring, name: 'BM25STD' } as const;
  yield* new ShardWalk(call, { ...query, nearest: null, scoring }, sink, true).run();
  return highest;
}

/** Runs one query over all shards, and passes its matches to `sink`. */
export class ShardWalk {
  readonly call: SearchCall;
  part!: IndexPartition;
  binder!: Binder;
  private readonly query: Query;
  private readonly sink: MatchSink;
  private readonly scorer: Scorer | null;
  private readonly range: VectorRangeNode | null;
  /** The vector query whose vector index can supply the candidates, or null. */
  private readonly scanned: VectorQuery | null;
  private search: VectorSearch | null = null;
  /**
   * True if candidates in this shard come from the vector index rather than from the filter. Null until the shard's
   * first step decides.
   */
  private scans: boolean | null = null;
  private matcher!: Matcher;
  /** PART.changes when `matcher` was bound. */
  private boundChanges = Number.NaN;
  /**
   * The doc ids of matches whose keys have changed since they were indexed. They are reindexed and tested again before
   * the walk continues.
   */
  private readonly stale: number[] = [];

  constructor(call: SearchCall, query: Query, sink: MatchSink, withScores: boolean) {
    this.call = call;
    this.query = query;
    this.sink = sink;
    this.scorer = withScores ? new Scorer(query.filter, query.scoring, call.index.language, call.budget) : null;
    this.range = query.nearest === null ? requiredRange(query.filter) : null;
    const vector = query.nearest ?? this.range;
    this.scanned = vector?.field.hasSeveralMatches === false ? vector : null;
  }

  scoreOf(doc: Handle): number {
    return this.scorer?.score(this.part, this.binder, doc) ?? 0;
  }

  *run(): Steps {
    const { call, scorer } = this;
    const { shards } = call.ctx;
    if (scorer !== null && this.query.scoring.name === 'BM25STD.NORM')
      scorer.highest = yield* highestScore(call, this.query);
    if (scorer?.needsCounts)
      for (let shard = 0; shard < shards; shard++) scorer.count(yield* currentPartition(call, shard), call.budget);
    for (let shard = 0; shard < shards; shard++) {
      this.part = yield* currentPartition(call, shard);
      this.boundChanges = Number.NaN;
      this.scans = null;
      // Higher doc ids belong to documents that were added after the query started.
      const end = this.part.get(PART.end);
      const step = (from: number): number => call.timed(this.query.timeoutMs, () => this.step(from, end));
      for (let from = end === 0 ? 0 : step(0); from < end || this.stale.length > 0; from = step(from))
        this.part = yield* nextStep(call, shard);
    }
  }

  /** Runs one step over the doc ids in [from, end), and returns the id at which the next step starts. */
  private step(from: number, end: number): number {
    const { call, part, scanned, stale } = this;
    this.bind();
    this.scans ??= scanned !== null && this.matcher.size * ROWS_PER_DISTANCE > part.get(PART.documents);
    let next = from;
    if (stale.length > 0) this.refresh(stale.pop()!);
    else next = this.scans ? this.searchVectors(scanned!, end) : this.testCandidates(from, end);
    while (stale.length > 0 && !call.budget.needsPause()) this.refresh(stale.pop()!);
    this.sink.endStep(this);
    return next;
  }

  /**
   * Reindexes a stale match and reports it if it still matches. The document may have been removed since an earlier
   * step.
   */
  private refresh(number: number): void {
    const { part } = this;
    if (part.documentAt(number) === 0) return;
    part.refresh(part.documentAt(number), this.call.ctx.nowMs);
    checkComplete(part);
    this.bind();
    const doc = part.documentAt(number);
    if (doc !== 0 && this.matcher.test(doc)) this.sink.add(this, doc);
  }

  private bind(): void {
    if (this.part.get(PART.changes) === this.boundChanges) return;
    this.boundChanges = this.part.get(PART.changes);
    this.binder = new Binder(this.part, this.call.ctx.nowMs, this.call.budget);
    this.matcher = this.binder.bind(this.query.filter);
  }

  private consider(number: number): void {
    const doc = this.part.documentAt(number);
    if (doc === 0 || !this.matcher.test(doc)) return;
    if (this.isStale(doc)) this.stale.push(number);
    else this.sink.add(this, doc);
  }

  /** Returns true if the key of a document has changed or expired since it was indexed. */
  private isStale(doc: Handle): boolean {
    const { docs, ks } = this.part.tools;
    if (docs.expiryOf(doc) <= this.call.ctx.nowMs) return true;
    const { draft } = this.part;
    if (draft.phase === PHASE.splitting && draft.number === docs.numberOf(doc)) return true;
    if (ks.index!.pending === 0) return false;
    const { hash, buf, start, end } = docs.keyOf(doc);
    return ks.index!.isPending(hash, buf, start, end);
  }

  private testCandidates(from: number, end: number): number {
    const { call, matcher } = this;
    const endMs = call.uptimeMs() + STEP_MS;
    // Allow a full step of work from here on. Binding alone can cost a whole step, and under concurrent writes every
    // step must bind again.
    const endWork = call.budget.work + THRESHOLDS.workPerStep;
    let to = end;
    let candidates: Int32Array | null = null;
    if (matcher.size * 2 < end) {
      to = Math.min(end, from + Math.min(MAX_WINDOW, Math.ceil((end * CANDIDATES) / (matcher.size + 1))));
      let found: number[] = [];
      matcher.collect(from, to, found);
      // This tight loop prefetches the document blocks: the CPU overlaps its cache misses, whereas the tests would
      // incur them one at a time.
      if (found.length <= CANDIDATES) found = found.filter((number) => this.part.documentAt(number) !== 0);
      // With more than MAX_CANDIDATES candidates, testing every document in the window is cheaper than sorting them.
      if (found.length <= MAX_CANDIDATES) candidates = Int32Array.from(found).sort();
    }
    const count = candidates?.length ?? to - from;
    for (let i = 0; i < count; i++) {
      const number = candidates === null ? from + i : candidates[i];
      if (candidates !== null && number === candidates[i + 1]) continue;
      this.consider(number);
      // Read the clock at powers of two and then at every 16th candidate, because a single test can be slow.
      const isLate = ((i & 15) === 0 || (i & (i - 1)) === 0) && call.uptimeMs() >= endMs;
      if (isLate || call.budget.work >= endWork || this.stale.length >= MAX_STALE || this.sink.isFull)
        return number + 1;
    }
    return to;
  }

  /**
   * Runs one step of the vector search. The search tracks its own position, so this returns 0 until it is done, and
   * then `end`.
   */
  private searchVectors(query: VectorQuery, end: number): number {
    const { call, part, range, sink } = this;
    const { metric, graph } = query.field.vector!;
    const root = part.rowsOf(query.field.number);
    if (root === 0) return end;
    const margin = range === null ? 0 : (range.epsilon ?? graph?.epsilon);
    this.search ??= new VectorSearch(metric, query.vector, { ef: efOf(query), margin, budget: call.budget });
    const found: { row: number; bound: number }[] = [];
    const visitor = {
      get limit(): number {
        return range?.radius ?? sink.limit;
      },
      visit: (row: number, bound: number): number => {
        found.push({ row, bound: Number.isNaN(bound) ? -Number.MAX_VALUE : bound });
        return this.isStale(part.documentAt(row)) ? REINDEX_NANOS : HIT_NANOS;
      },
      // Process rows in ascending order of their distance bound. The nearest lower the limit first, so most other rows
      // need no exact distance.
      settle: (): void => {
        for (const { row, bound } of found.sort((a, b) => a.bound - b.bound))
          if (bound <= visitor.limit) this.consider(row);
        found.length = 0;
      },
    };
    const [first] = call.ctx.spaces;
    const scanMicros = scanMicrosOf.get(first) ?? MIN_SCAN_MICROS;
    const beganMs = call.uptimeMs();
    const isDone = this.search.step(part.tools.rows, root, new TimeSlice(scanMicros), visitor);
    visitor.settle();
    const factor = this.call.uptimeMs() - beganMs > 2 * STEP_MS ? 0.5 : 1.25;
    scanMicrosOf.set(first, Math.min(STEP_MS * 1000, Math.max(MIN_SCAN_MICROS, scanMicros * factor)));
    return isDone ? end : 0;
  }
}
