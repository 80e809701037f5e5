/** The arguments and replies of VSIM and VLINKS. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Steps } from '../../engine/api/command-steps.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { Filter, MAX_FILTER_BYTES } from './filter.ts';
import { finishedSearch, searchSteps } from './search-steps.ts';
import {
  dimensionMismatch,
  findElement,
  inputMismatch,
  integerIn,
  MAX_EFFORT,
  type OpenSet,
  VectorSetError,
  vectorArgument,
  wrongArity,
} from './set-access.ts';
import type { SearchRequest, SimilaritySearch } from './similarity-search.ts';
import { embedding, encode, project, type Shape } from './stored-vector.ts';

const USUAL_COUNT = 10;
const ANY = Number.POSITIVE_INFINITY;
/** The heap that a search takes for each byte of its filter. */
const HEAP_PER_FILTER_BYTE = 32;
const WORK_PER_FILTER_BYTE = 64;

/** Returns the query of VSIM with the dimensions of the set, and the index of the next argument. */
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
    count: USUAL_COUNT,
    maxDistance: ANY,
    filter: null as Filter | null,
    withScores: false,
    withAttributes: false,
  };
  for (let arg = next; arg < args.count; arg++) {
    const is = (word: string): boolean => args.equalsIgnoreCase(arg, word);
    const takes = (word: string): boolean => arg + 1 < args.count && is(word);
    if (is('withscores')) request.withScores = true;
    else if (is('withattribs')) request.withAttributes = true;
    else if (takes('count')) request.count = integerIn(args, ++arg, 1, ANY, 'ERR invalid COUNT');
    else if (takes('filter')) request.filter = filterArgument(ctx, ++arg);
    else if (takes('epsilon')) request.maxDistance = 2 * epsilonArgument(args, ++arg);
    // The other options say how hard Redis tries to come near the result that is always found here.
    else if (takes('ef')) integerIn(args, ++arg, 1, MAX_EFFORT, 'ERR invalid EF');
    else if (takes('filter-ef')) integerIn(args, ++arg, 1, ANY, 'ERR invalid FILTER-EF');
    else if (!is('truth') && !is('nothread')) throw new VectorSetError('ERR syntax error in VSIM command');
  }
  return { ...request, stored: encode(shape, vector) };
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
  for (const { name, distance, attributes } of hits.reverse()) {
    reply.bulkText(name);
    if (arePairs && reply.resp === 3) reply.array(2);
    if (withScores) reply.double(1 - distance / 2);
    if (attributes !== null) reply.bulkText(attributes);
    else if (withAttributes) reply.null();
  }
}

export const vsimSteps = (ctx: CommandContext): Steps<unknown> => searchSteps(ctx, readVsim);

/** Without a set the arguments are not checked, as in Redis. But the empty reply has the type that they ask for. */
function replyNoHits(args: Args, reply: ReplyWriter): void {
  for (let arg = 4; arg < args.count; arg++)
    if (args.equalsIgnoreCase(arg, 'withscores') || args.equalsIgnoreCase(arg, 'withattribs')) return reply.map(0);
  reply.emptyArray();
}

export function vsim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const search = finishedSearch(ctx, readVsim);
  if (search === null) replyNoHits(args, reply);
  else replyHits(search, reply);
}

function readVlinks({ args }: CommandContext, set: OpenSet): SearchRequest | null {
  const element = findElement(set, args, 2);
  if (element === 0) return null;
  return {
    stored: set.sets.stored(set.root, element),
    count: set.sets.shape(set.root).links,
    maxDistance: ANY,
    filter: null,
    withScores: args.count > 3,
    withAttributes: false,
    without: args.text(2),
  };
}

export const vlinksSteps = (ctx: CommandContext): Steps<unknown> => searchSteps(ctx, readVlinks);

/** There is no graph, so the reply has one layer with the true nearest neighbours. */
export function vlinks(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 4 || (args.count === 4 && !args.equalsIgnoreCase(3, 'withscores'))) throw wrongArity('VLINKS');
  const search = finishedSearch(ctx, readVlinks);
  if (search === null) return reply.null();
  reply.array(1);
  replyHits(search, reply);
}
