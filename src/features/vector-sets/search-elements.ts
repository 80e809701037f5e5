/** The arguments and replies of VSIM and VLINKS. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { Prepared } from '../../engine/api/command-steps.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { rowOfLink } from '../vectors/graph-layout.ts';
import type { OpenGraph } from '../vectors/open-graph.ts';
import { EXACT } from '../vectors/vector-search.ts';
import { Filter, MAX_FILTER_BYTES } from './filter.ts';
import { finishedSearch, peekSet, searchSteps } from './search-steps.ts';
import {
  dimensionMismatch,
  findElement,
  inputMismatch,
  integerIn,
  MAX_EF,
  type OpenSet,
  openSet,
  VectorSetError,
  vectorArgument,
  wrongArity,
} from './set-access.ts';
import { distanceTo, type SearchRequest, type SimilaritySearch } from './similarity-search.ts';
import { DEFAULT_EF, embedding, encode, project, type Shape } from './stored-vector.ts';
import { ELEMENT } from './vector-sets.ts';

const DEFAULT_COUNT = 10;
const ANY = Number.POSITIVE_INFINITY;
/** The heap memory that a search needs for each byte of its FILTER expression. */
const HEAP_PER_FILTER_BYTE = 32;
const WORK_PER_FILTER_BYTE = 64;

/**
 * Parses the query vector of VSIM, and projects it to the dimensions of the set if necessary. Also returns the index of
 * the next argument.
 */
function queryArgument(ctx: CommandContext, set: OpenSet, shape: Shape): { vector: Float64Array; next: number } {
  if (ctx.args.equalsIgnoreCase(2, 'ele')) {
    const element = findElement(set, ctx.args, 3);
    if (element === 0) throw new VectorSetError('ERR element not found in set');
    return { vector: embedding(shape, set.sets.stored(set.root, element)), next: 4 };
  }
  const { vector, next } = vectorArgument(ctx, 2);
  if (vector.length === shape.dimensions) return { vector, next };
  if (shape.inputDimensions === 0) throw dimensionMismatch(vector.length, shape.dimensions);
  if (vector.length !== shape.inputDimensions) throw inputMismatch(vector.length, shape.inputDimensions);
  return { vector: project(vector, shape.dimensions), next };
}

function filterArgument({ args, budget }: CommandContext, arg: number): Filter {
  if (args.length(arg) > MAX_FILTER_BYTES)
    throw new VectorSetError(`ERR FILTER is longer than ${MAX_FILTER_BYTES} bytes`);
  budget.hold(args.length(arg) * HEAP_PER_FILTER_BYTE);
  budget.spend(args.length(arg) * WORK_PER_FILTER_BYTE);
  return new Filter(args.text(arg), budget);
}

function readVsim(ctx: CommandContext, set: OpenSet): SearchRequest {
  const { args } = ctx;
  const shape = set.sets.shape(set.root);
  const { vector, next } = queryArgument(ctx, set, shape);
  const request = {
    count: DEFAULT_COUNT,
    ef: DEFAULT_EF.search as number,
    maxDistance: ANY,
    filter: null as Filter | null,
    withScores: false,
    withAttributes: false,
  };
  let isExact = false;
  for (let arg = next; arg < args.count; arg++) {
    const is = (word: string): boolean => args.equalsIgnoreCase(arg, word);
    const takes = (word: string): boolean => arg + 1 < args.count && is(word);
    if (is('withscores')) request.withScores = true;
    else if (is('withattribs')) request.withAttributes = true;
    else if (takes('count')) request.count = integerIn(args, ++arg, 1, ANY, 'ERR invalid COUNT');
    else if (takes('filter')) request.filter = filterArgument(ctx, ++arg);
    else if (takes('epsilon')) request.maxDistance = 2 * epsilonArgument(args, ++arg);
    else if (takes('ef')) request.ef = integerIn(args, ++arg, 1, MAX_EF, 'ERR invalid EF');
    else if (is('truth')) isExact = true;
    // FILTER-EF limits how long Redis searches before it returns too few results. Skein never stops early, so the value
    // is only validated.
    else if (takes('filter-ef')) integerIn(args, ++arg, 1, ANY, 'ERR invalid FILTER-EF');
    else if (!is('nothread')) throw new VectorSetError('ERR syntax error in VSIM command');
  }
  return { ...request, ef: isExact ? EXACT : request.ef, stored: encode(shape, vector) };
}

function epsilonArgument(args: Args, arg: number): number {
  const epsilon = parseFloatStrict(args.buf, args.starts[arg], args.ends[arg]);
  if (!(epsilon > 0)) throw new VectorSetError('ERR invalid EPSILON');
  return epsilon;
}

function replyHits({ hits, request: { withScores, withAttributes } }: SimilaritySearch, reply: ReplyWriter): void {
  const arePairs = withScores && withAttributes;
  if (arePairs && reply.resp === 2) reply.array(3 * hits.length);
  else if (withScores || withAttributes) reply.map(hits.length);
  else reply.array(hits.length);
  for (const { name, distance, attributes } of hits.toReversed()) {
    reply.bulkText(name);
    if (arePairs && reply.resp === 3) reply.array(2);
    if (withScores) reply.double(1 - distance / 2);
    if (attributes !== null) reply.bulkText(attributes);
    else if (withAttributes) reply.null();
  }
}

export const vsimSteps: CommandSpec['steps'] = (ctx, _args, isLatchContended) =>
  searchSteps(ctx, isLatchContended, readVsim);

/**
 * Writes the empty reply for a missing key. As in Redis, the arguments are not validated, but WITHSCORES or WITHATTRIBS
 * makes the reply a map.
 */
function replyNoHits(args: Args, reply: ReplyWriter): void {
  for (let arg = 4; arg < args.count; arg++)
    if (args.equalsIgnoreCase(arg, 'withscores') || args.equalsIgnoreCase(arg, 'withattribs')) return reply.map(0);
  reply.emptyArray();
}

export function vsim(ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared): void {
  const set = openSet(ctx, ctx.findRead(1));
  if (set === null) replyNoHits(args, reply);
  else replyHits(finishedSearch(ctx, set, readVsim, prepared), reply);
}

/** Returns the HNSW graph of a set if the element is linked in that graph, otherwise null. */
function graphWith({ sets, root }: OpenSet, element: Handle): OpenGraph | null {
  const graph = sets.graph(root);
  return graph?.isLinked(sets.arena.word(element, ELEMENT.row)) === true ? graph : null;
}

/** Returns the request for an exact search for the M nearest neighbors of an existing element. */
function readNeighbors({ args }: CommandContext, set: OpenSet): SearchRequest {
  const element = findElement(set, args, 2);
  return {
    stored: set.sets.stored(set.root, element),
    count: set.sets.shape(set.root).m,
    ef: EXACT,
    maxDistance: ANY,
    filter: null,
    withScores: args.count > 3,
    withAttributes: false,
    without: args.text(2),
  };
}

/** Returns true if the element of VLINKS exists but is not linked, so that its neighbors must be searched. */
function isUnlinked({ args }: CommandContext, set: OpenSet | null): boolean {
  const element = findElement(set, args, 2);
  return set !== null && element !== 0 && graphWith(set, element) === null;
}

export const vlinksNeedsSteps: CommandSpec['needsSteps'] = (ctx) => isUnlinked(ctx, peekSet(ctx));

export const vlinksSteps: CommandSpec['steps'] = (ctx, _args, isLatchContended) =>
  searchSteps(ctx, isLatchContended, (_, set) => (isUnlinked(ctx, set) ? readNeighbors(ctx, set) : null));

/** Replies with the element's neighbors in each layer, highest layer first. */
function replyLinks(set: OpenSet, graph: OpenGraph, element: Handle, withScores: boolean, reply: ReplyWriter): void {
  const { sets, root } = set;
  const shape = sets.shape(root);
  const row = sets.arena.word(element, ELEMENT.row);
  const own = withScores ? new Float64Array(shape.dimensions) : null;
  if (own !== null) sets.decodeElement(root, shape, element, own);
  reply.array(graph.levelOf(row) + 1);
  for (let layer = graph.levelOf(row); layer >= 0; layer--) {
    // Removes duplicates, because two threads can add the same link concurrently.
    const links = graph.linksOf(row, layer).filter((link, i, all) => all.indexOf(link) === i);
    if (withScores) reply.map(links.length);
    else reply.array(links.length);
    for (const link of links) {
      const other = sets.elementOfRow(root, rowOfLink(link));
      sets.replyName(root, other, reply);
      if (own !== null) reply.double(1 - distanceTo(own, set, shape, other) / 2);
    }
  }
}

/**
 * VLINKS. For an element that is not linked in the graph, replies with one layer that contains its exact nearest
 * neighbors.
 */
export function vlinks(ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared): void {
  if (args.count > 4 || (args.count === 4 && !args.equalsIgnoreCase(3, 'withscores'))) throw wrongArity('VLINKS');
  const set = openSet(ctx, ctx.findRead(1));
  const element = findElement(set, args, 2);
  if (set === null || element === 0) return reply.null();
  const graph = graphWith(set, element);
  if (graph !== null) return replyLinks(set, graph, element, args.count > 3, reply);
  const search = finishedSearch(ctx, set, readNeighbors, prepared);
  reply.array(1);
  replyHits(search, reply);
}
