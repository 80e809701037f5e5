/**
 * Finds the matches of a query in one shard after the other, in steps. Its place in a shard is a document number.
 *
 * The index may lag behind writes that came after the query. A document that matches all the time also matches in the
 * version that the index has. If its key has changed since, it is reindexed and tested again before it is reported, so
 * each hit is one whole version that matched.
 */

import { WORK_PER_STEP } from '../../../engine/api/budget.ts';
import { Pace } from '../../vectors/pace.ts';
import { VectorSearch } from '../../vectors/vector-search.ts';
import { PHASE } from '../index/draft.ts';
import type { IndexPart } from '../index/index-part.ts';
import { PART } from '../index/part-layout.ts';
import { STEP_MS } from '../index/shard-indexes.ts';
import type { SearchCall, Steps } from '../search-call.ts';
import { Binder, type Matcher } from './matchers.ts';
import { checkComplete, currentPart, nextStep } from './open-part.ts';
import { Scorer } from './scores.ts';
import type { Node, Query, VectorQuery, VectorRangeNode } from './syntax.ts';
import { effortOf } from './vector-options.ts';

/** A step aims at this many candidates, from at most MAX_WINDOW numbers. */
const CANDIDATES = 1024;
const MAX_WINDOW = 2 ** 20;
const MAX_CANDIDATES = 16_384;
/** A step ends when it has this many documents to reindex. */
const MAX_STALE = 8;
/** A true distance takes as long as the scan of this many rounded vectors. */
const ROWS_PER_DISTANCE = 16;
/** Estimates for VectorSearch, in nanoseconds. */
const REINDEX_NANOS = 50_000;
const HIT_NANOS = 2000;
const MIN_SCAN_MICROS = 25;

/**
 * The estimated time that a step of a scan gets. Code that is not yet optimized takes ten times its estimate, so this
 * follows the clock.
 */
let scanMicros = MIN_SCAN_MICROS;

/** Gets the matches, under the latch of their shard. */
export interface MatchSink {
  /** No match of a KNN query with a greater distance is wanted. */
  readonly limit: number;
  /** `doc` agrees with its key, and is valid until `endStep` has returned. */
  add(walk: ShardWalk, doc: number): void;
  /** True if `endStep` has enough to do. */
  readonly isFull: boolean;
  endStep(walk: ShardWalk): void;
}

/** Returns a range of vectors in which all matches lie, or null. */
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

/** The walk of one query, which passes its matches to `sink`. */
export class ShardWalk {
  readonly call: SearchCall;
  part!: IndexPart;
  binder!: Binder;
  private readonly query: Query;
  private readonly sink: MatchSink;
  private readonly scorer: Scorer | null;
  private readonly range: VectorRangeNode | null;
  /** The vector query whose scan can say where to look. */
  private readonly scanned: VectorQuery | null;
  private search: VectorSearch | null = null;
  /** True if the vectors lead the way in this shard. Its first step decides. */
  private scans: boolean | null = null;
  private matcher!: Matcher;
  /** PART.changes when `matcher` was bound. */
  private boundChanges = Number.NaN;
  /** The numbers of the matches whose keys have changed. They are reindexed and tested before the walk goes on. */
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

  scoreOf(doc: number): number {
    return this.scorer?.score(this.part, this.binder, doc) ?? 0;
  }

  *run(): Steps {
    const { call, scorer } = this;
    const { shards } = call.ctx;
    if (scorer !== null && this.query.scoring.name === 'BM25STD.NORM')
      scorer.highest = yield* highestScore(call, this.query);
    if (scorer?.needsCounts)
      for (let shard = 0; shard < shards; shard++) scorer.count(yield* currentPart(call, shard), call.budget);
    for (let shard = 0; shard < shards; shard++) {
      this.part = yield* currentPart(call, shard);
      this.boundChanges = Number.NaN;
      this.scans = null;
      // Later numbers belong to documents that came after the query.
      const end = this.part.get(PART.end);
      const step = (from: number): number => call.timed(this.query.timeoutMs, () => this.step(from, end));
      for (let from = end === 0 ? 0 : step(0); from < end || this.stale.length > 0; from = step(from))
        this.part = yield* nextStep(call, shard);
    }
  }

  /** Returns the number with which the next step begins. */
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

  /** The document may have been removed since an earlier step. */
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
  private isStale(doc: number): boolean {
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
    // Binding may be the work of a whole step, and under writes each step has to do it.
    const endWork = call.budget.work + WORK_PER_STEP;
    let to = end;
    let candidates: Int32Array | null = null;
    if (matcher.size * 2 < end) {
      to = Math.min(end, from + Math.min(MAX_WINDOW, Math.ceil((end * CANDIDATES) / (matcher.size + 1))));
      let found: number[] = [];
      matcher.collect(from, to, found);
      // This short loop lets the processor fetch many blocks at once. The tests would wait for one after the other.
      if (found.length <= CANDIDATES) found = found.filter((number) => this.part.documentAt(number) !== 0);
      // Where candidates lie this densely, testing all documents is cheaper than sorting them.
      if (found.length <= MAX_CANDIDATES) candidates = Int32Array.from(found).sort();
    }
    const count = candidates?.length ?? to - from;
    for (let i = 0; i < count; i++) {
      const number = candidates === null ? from + i : candidates[i];
      if (candidates !== null && number === candidates[i + 1]) continue;
      this.consider(number);
      // A test can take long, so the clock is read more often at first.
      const isLate = ((i & 15) === 0 || (i & (i - 1)) === 0) && call.uptimeMs() >= endMs;
      if (isLate || call.budget.work >= endWork || this.stale.length >= MAX_STALE || this.sink.isFull)
        return number + 1;
    }
    return to;
  }

  /** The search has its own place, so this returns 0 until it is done. */
  private searchVectors(query: VectorQuery, end: number): number {
    const { call, part, range, sink } = this;
    const { metric, graph } = query.field.vector!;
    const root = part.rowsOf(query.field.number);
    if (root === 0) return end;
    const margin = range === null ? 0 : (range.margin ?? graph?.margin);
    this.search ??= new VectorSearch(metric, query.vector, { effort: effortOf(query), margin, budget: call.budget });
    const found: { row: number; bound: number }[] = [];
    const visitor = {
      get limit(): number {
        return range?.radius ?? sink.limit;
      },
      visit: (row: number, bound: number): number => {
        found.push({ row, bound: Number.isNaN(bound) ? -Number.MAX_VALUE : bound });
        return this.isStale(part.documentAt(row)) ? REINDEX_NANOS : HIT_NANOS;
      },
      // The most promising rows come first and lower the limit, so most of the others need no true distance.
      settle: (): void => {
        for (const { row, bound } of found.sort((a, b) => a.bound - b.bound))
          if (bound <= visitor.limit) this.consider(row);
        found.length = 0;
      },
    };
    const beganMs = call.uptimeMs();
    const isDone = this.search.step(part.tools.rows, root, new Pace(scanMicros), visitor);
    visitor.settle();
    const factor = this.call.uptimeMs() - beganMs > 2 * STEP_MS ? 0.5 : 1.25;
    scanMicros = Math.min(STEP_MS * 1000, Math.max(MIN_SCAN_MICROS, scanMicros * factor));
    return isDone ? end : 0;
  }
}
