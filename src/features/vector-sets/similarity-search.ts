/**
 * One nearest neighbor search in a vector set. It runs in steps and stores copies of its hits, so the set may change
 * between the steps.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../engine/api/budget.ts';
import { product } from '../vectors/distances.ts';
import { Nearest } from '../vectors/nearest.ts';
import type { TimeSlice } from '../vectors/time-slice.ts';
import { type SearchVisitor, VectorSearch } from '../vectors/vector-search.ts';
import type { Filter } from './filter.ts';
import type { OpenSet } from './set-access.ts';
import { decode, type Shape, scratchVector } from './stored-vector.ts';
import { ROOT } from './vector-sets.ts';

/** The distance of opposite vectors. */
const MAX_DISTANCE = 2;
/** The heap memory of one hit, excluding its name and attributes. */
const HIT_BYTES = 200;
const NANOS = { filter: 500, hit: 1000 } as const;
/** The time to remove one hit from a binary heap of a million hits. */
const MICROS_PER_SORTED_HIT = 4;

export interface SearchRequest {
  /**
   * The query as a stored vector (stored-vector.ts): as in Redis, the query is quantized like the elements. Only the
   * constructor of SimilaritySearch reads the buffer.
   */
  readonly stored: Buffer;
  readonly count: number;
  /** HNSW's ef (the option EF), or EXACT for a scan of all elements. */
  readonly ef: number;
  /** The maximum distance of a hit. A distance is 2 × (1 - score). */
  readonly maxDistance: number;
  readonly filter: Filter | null;
  readonly withScores: boolean;
  readonly withAttributes: boolean;
  /** The name of an element to exclude from the result. */
  readonly without?: string;
}

/** One hit. The strings are latin1, with one character per byte. */
export interface Similar {
  readonly name: string;
  readonly distance: number;
  readonly attributes: string | null;
}

const bytesOf = ({ name, attributes }: Similar): number => HIT_BYTES + name.length + (attributes?.length ?? 0);

/**
 * Returns the cosine distance between a decoded query and an element. The result is rounded to float32, as in
 * Redis, so that the order of summation does not break ties between equal vectors.
 */
export function distanceTo(query: Float64Array, { sets, root }: OpenSet, shape: Shape, element: Handle): number {
  const unit = scratchVector(query.length);
  sets.decodeElement(root, shape, element, unit);
  return Math.min(MAX_DISTANCE, Math.max(0, Math.fround(1 - Math.fround(product(query, unit)))));
}

/**
 * Call `searchStep` under the latch until it returns true, then `sortStep` until it returns true. The heap memory of
 * the hits is charged to `budget`.
 */
export class SimilaritySearch implements SearchVisitor {
  readonly request: SearchRequest;
  /** The result, farthest hit first. */
  readonly hits: Similar[] = [];
  private readonly shape: Shape;
  private readonly budget: Budget;
  private readonly query: Float64Array;
  private readonly search: VectorSearch;
  private readonly best: Nearest<Similar>;
  /**
   * The names in `best`, to prevent duplicates: an element that is removed and added again between steps can be visited
   * in a second row.
   */
  private readonly names = new Set<string>();
  /** The set as the current step has looked it up. */
  private set: OpenSet;

  constructor(set: OpenSet, request: SearchRequest, budget: Budget) {
    this.set = set;
    this.request = request;
    this.budget = budget;
    this.shape = set.sets.shape(set.root);
    this.query = new Float64Array(this.shape.dimensions);
    decode(this.shape, request.stored, 0, this.query);
    this.search = new VectorSearch('IP', this.query, { ef: request.ef, budget });
    this.best = new Nearest(request.count, (a, b) => (a.name < b.name ? -1 : 1), request.maxDistance);
  }

  /** Returns true after the last step. Throws a CommandError if the hits or the filter exceed a limit of the budget. */
  searchStep(set: OpenSet, timeSlice: TimeSlice): boolean {
    this.set = set;
    return this.search.step(set.sets.rows, set.sets.arena.word(set.root, ROOT.rows), timeSlice, this);
  }

  /**
   * Moves hits to `hits` in sorted order for about `micros` microseconds. Call it after the search; it needs no latch.
   * Returns true when `hits` is complete.
   */
  sortStep(micros: number): boolean {
    for (let left = micros / MICROS_PER_SORTED_HIT; left > 0 && this.best.size > 0; left--)
      this.hits.push(this.best.takeFarthest() as Similar);
    return this.best.size === 0;
  }

  /**
   * The distance limit for the scan. Distances of quantized vectors can slightly exceed MAX_DISTANCE and are then
   * clamped, so a limit of MAX_DISTANCE must exclude no row.
   */
  get limit(): number {
    return this.best.limit < MAX_DISTANCE ? this.best.limit : Number.POSITIVE_INFINITY;
  }

  /**
   * Applies the filter to a candidate row and computes its exact distance. The filter runs only on candidates, because
   * reading the attributes costs ten times as much as scanning a row. Returns the estimated extra nanoseconds.
   */
  visit(row: number): number {
    const { sets, root } = this.set;
    const { filter, withAttributes, without } = this.request;
    const element = sets.elementOfRow(root, row);
    const attributes =
      filter !== null || withAttributes ? (sets.attributes(element)?.toString('latin1') ?? null) : null;
    if (filter !== null && attributes === null) return 0;
    const isWanted = filter === null || filter.matches(attributes as string);
    const nanos = filter === null ? (attributes?.length ?? 0) : NANOS.filter + filter.work;
    if (!isWanted) return nanos;
    const distance = distanceTo(this.query, this.set, this.shape, element);
    if (distance > this.best.limit) return nanos;
    const name = sets.nameText(root, element);
    if (name !== without) this.keep({ name, distance, attributes: withAttributes ? attributes : null });
    return nanos + NANOS.hit + name.length;
  }

  private keep(hit: Similar): void {
    if (this.names.has(hit.name)) return;
    this.budget.hold(bytesOf(hit));
    this.names.add(hit.name);
    const dropped = this.best.add(hit);
    if (dropped === null) return;
    this.names.delete(dropped.name);
    this.budget.release(bytesOf(dropped));
  }
}
