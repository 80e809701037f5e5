/**
 * FT.HYBRID: runs a text search and a vector search, fuses their top hits, and runs the result through an aggregation
 * pipeline.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { TopK } from '../../vectors/top-k.ts';
import { rowMaker } from '../aggregate/ft-aggregate.ts';
import { planStages, SCORE_PROPERTY } from '../aggregate/plan.ts';
import { RowEncoder } from '../aggregate/row-encoder.ts';
import { copyRows } from '../aggregate/row-pages.ts';
import { compareValues, type Row } from '../aggregate/row-values.ts';
import { Pipeline, replyRangeOf } from '../aggregate/stages.ts';
import { bestHits, type HitContents, type RankedHit } from '../query/find-hits.ts';
import { fieldToLoad, KEY_FIELD } from '../query/load-fields.ts';
import { type LoadQuota, withLoadQuota } from '../query/load-quota.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { HybridRequest } from './hybrid-request.ts';

const DEFAULT_ROWS = 10;
const LACKING = ['__combined_score', 'vector_distance'];
const MERGED_BYTES = 160;
const WORK_PER_HIT = 256;

/** A document found by one or both searches, with its combined score and its score from each search. */
interface Merged {
  readonly hit: RankedHit;
  combined: number;
  text?: number;
  vector?: number;
}

/**
 * Runs FT.HYBRID in steps, parsing from the argument after the index name. Throws SearchError on invalid arguments or
 * on timeout.
 */
export function* ftHybrid(call: SearchCall): Steps {
  const { index, budget, reply } = call;
  const beganMs = call.uptimeMs();
  const request = new HybridRequest(call);
  const { aggregation, options } = request;
  const { loads, steps } = aggregation;
  const showsScore = completeRequest(request);
  const parameter = (name: string): string => options.param(name);
  const given = [SCORE_PROPERTY, ...Object.values(request.names)];
  const stages = yield* planStages(aggregation, {
    index,
    given,
    lacking: LACKING,
    budget,
    parameter,
    random32: call.ctx.random32,
  });
  const fields = [...loads]
    .filter(([, source]) => !given.includes(source))
    .map(([name, source]) => fieldToLoad(call, source, name));

  const wanted = { fields, loadsAll: aggregation.loadsAll, withScores: false, omitsDistances: true };
  const { merged } = yield* withLoadQuota(budget, replyRangeOf(stages), (quota) =>
    searchBoth(call, request, wanted, quota),
  );

  const encoder = new RowEncoder(reply.resp, budget, 'plain');
  const hidesScore = !showsScore && !steps.some(({ kind }) => kind === 'GROUPBY');
  const pipeline = new Pipeline(stages, budget, (row) => {
    if (hidesScore) row.values.delete(SCORE_PROPERTY);
    return encoder.add(row);
  });
  yield* call.timedSteps(options.timeoutMs, pipeline.feed(rowsOf(call, request, merged)));
  yield* call.timedSteps(options.timeoutMs, pipeline.finish());
  yield* replyRows(call, encoder, pipeline.total, beganMs);
}

/** Runs both searches and fuses them. Returns the merged documents worst first, and their hits best first. */
function* searchBoth(
  call: SearchCall,
  request: HybridRequest,
  wanted: HitContents,
  quota: LoadQuota,
): Steps<{ merged: Merged[]; hits: RankedHit[] }> {
  const { options, textQuery, vectorQuery, window } = request;
  const byText = yield* bestHits(call, textQuery, wanted, null, window, quota);
  const nearestFirst = { by: vectorQuery.distances[0], isDescending: false };
  const byVector = yield* bestHits(call, vectorQuery, wanted, nearestFirst, window, quota);
  const merged = yield* call.timedSteps(options.timeoutMs, merge(request, byText.hits, byVector.hits, call.budget));
  return { merged, hits: merged.map(({ hit }) => hit).reverse() };
}

/**
 * Adds the default LOAD (the key) and the default LIMIT if the request has none. Returns true if the reply's rows
 * include `__score`.
 */
function completeRequest({ aggregation: { loads, loadsAll, steps }, names }: HybridRequest): boolean {
  const hasLoad = loadsAll || loads.size > 0;
  if (!hasLoad) loads.set(KEY_FIELD, KEY_FIELD);
  if (!steps.some((step) => step.kind === 'LIMIT' || (step.kind === 'SORTBY' && step.max !== null)))
    steps.push({ kind: 'LIMIT', offset: 0, count: DEFAULT_ROWS });
  const isApplied = steps.some((step) => step.kind === 'APPLY' && step.name === SCORE_PROPERTY);
  const isNamed = loads.has(SCORE_PROPERTY) || isApplied || Object.values(names).includes(SCORE_PROPERTY);
  return isNamed || (!hasLoad && names.combined === undefined);
}

/**
 * Fuses both rankings with reciprocal rank fusion or a linear combination, and returns the documents worst first. A
 * document in both lists keeps the fields loaded by the text search.
 */
function* merge(
  { combination, vectorQuery }: HybridRequest,
  byText: readonly RankedHit[],
  byVector: readonly RankedHit[],
  budget: Budget,
): Steps<Merged[]> {
  const { metric } = vectorQuery.distances[0].field.vector!;
  const similarityOf = (distance: number): number => (metric === 'L2' ? 1 / (1 + distance) : 1 - distance / 2);
  const byKey = new Map<string, Merged>();
  budget.hold((byText.length + byVector.length) * MERGED_BYTES);
  for (const [side, hits] of [byText, byVector].entries())
    for (const [i, hit] of hits.entries()) {
      const score = side === 0 ? hit.score : similarityOf(hit.sortKey as number);
      const merged = byKey.get(hit.key) ?? { hit, combined: 0 };
      merged[side === 0 ? 'text' : 'vector'] = score;
      merged.combined +=
        combination.method === 'RRF' ? 1 / (combination.constant + i + 1) : combination.weights[side] * score;
      byKey.set(hit.key, merged);
      if (budget.needsPause(WORK_PER_HIT)) yield NO_LATCH;
    }
  const heap = new TopK<Merged>(
    byKey.size,
    (a, b) => compareValues(b.combined, a.combined) || compareValues(a.hit.key, b.hit.key),
  );
  for (const merged of byKey.values()) {
    heap.offer(merged);
    if (budget.needsPause(WORK_PER_HIT)) yield NO_LATCH;
  }
  const worstFirst: Merged[] = [];
  while (heap.size > 0) {
    worstFirst.push(heap.takeLast());
    if (budget.needsPause(WORK_PER_HIT)) yield NO_LATCH;
  }
  return worstFirst;
}

/**
 * Drains `worstFirst` and yields its documents as rows, best first. A row omits the score of a search that did not find
 * its document.
 */
function* rowsOf(call: SearchCall, { aggregation, names }: HybridRequest, worstFirst: Merged[]): Iterable<Row> {
  const toRow = rowMaker(call, aggregation, []);
  const scores = new Map<string, keyof typeof names>([[SCORE_PROPERTY, 'combined']]);
  for (const score of ['text', 'vector', 'combined'] as const)
    if (names[score] !== undefined) scores.set(names[score], score);
  for (const [name, source] of aggregation.loads) if (scores.has(source)) scores.set(name, scores.get(source)!);
  for (let merged = worstFirst.pop(); merged !== undefined; merged = worstFirst.pop()) {
    const row = toRow(merged.hit);
    for (const [name, score] of scores) if (merged[score] !== undefined) row.values.set(name, merged[score]);
    call.budget.spend(row.values.size * WORK_PER_HIT);
    yield row;
  }
}

function* replyRows(call: SearchCall, encoder: RowEncoder, total: number, beganMs: number): Steps {
  const { reply } = call;
  reply.map(4);
  reply.simple('total_results');
  reply.integer(total);
  reply.simple('results');
  reply.array(encoder.rows);
  for (const page of encoder.finish()) {
    copyRows(page, encoder.rows, reply);
    yield NO_LATCH;
  }
  reply.simple('warnings');
  reply.emptyArray();
  reply.simple('execution_time');
  reply.double(call.uptimeMs() - beganMs);
}
