/** The handlers of the TDIGEST commands. */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { arityErrorOf } from '../../../engine/api/command-error.ts';
import type { DataHandler } from '../../../engine/api/command-spec.ts';
import { reservePayloadRecord } from '../../../engine/api/long-records.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../../storage/keyspace/key-events.ts';
import type { Sketch } from '../sketch.ts';
import { createSketch, doubleAt, fail, findSketch, integerAt, replyInfo, signalChange } from '../sketch-access.ts';
import {
  addObservations,
  capacityOf,
  centroidsOf,
  DIGEST,
  DigestDraft,
  digestShape,
  includeRange,
  MAX_COMPRESSION,
  NODE_BYTES,
  WORK_PER_NODE,
} from './centroids.ts';
import { Distribution } from './distribution.ts';
import { T_DIGEST_TYPE } from './t-digest-type.ts';

const EVENT = keyEvents(EVENT_CLASS.module, [
  'tdigest.create',
  'tdigest.add',
  'tdigest.reset',
  'tdigest.merge',
] as const);
const DEFAULT_COMPRESSION = 100;
const PREFIX = 'ERR T-Digest:';
const BAD_KEYWORD = `${PREFIX} wrong keyword`;

function find(ctx: CommandContext, use: 'read' | 'write', arg = 1): Sketch {
  return findSketch(ctx, T_DIGEST_TYPE, use, arg) ?? fail(`${PREFIX} key does not exist`);
}

function compressionAt(args: Args, arg: number): number {
  const compression = integerAt(args, arg, `${PREFIX} error parsing compression parameter`);
  if (compression <= 0) fail(`${PREFIX} compression parameter needs to be a positive integer`);
  if (compression > MAX_COMPRESSION) fail(`${PREFIX} compression must be at most ${MAX_COMPRESSION}`);
  return compression;
}

function checkWeight(weight: number): void {
  if (weight > Number.MAX_SAFE_INTEGER) fail(`${PREFIX} overflow detected`);
}

// ---- writing

export function tdigestCreate(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count !== 2 && args.count !== 4) throw arityErrorOf(args);
  if (args.count === 4 && !args.equalsIgnoreCase(2, 'compression')) fail(BAD_KEYWORD);
  const compression = args.count === 4 ? compressionAt(args, 3) : DEFAULT_COMPRESSION;
  if (findSketch(ctx, T_DIGEST_TYPE, 'write') !== null) fail(`${PREFIX} key already exists`);
  createSketch(ctx, T_DIGEST_TYPE, digestShape(compression));
  ctx.signalModified(1, EVENT['tdigest.create']);
  reply.ok();
}

export function tdigestAdd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const sketch = find(ctx, 'write');
  const count = args.count - 2;
  checkWeight(sketch.get(DIGEST.weight) + count);
  ctx.budget.hold(count * NODE_BYTES);
  const nodes = newArray(Float64Array, 2 * count).fill(1);
  for (let i = 0; i < count; i++) {
    nodes[2 * i] = doubleAt(args, 2 + i, `${PREFIX} error parsing val parameter`);
    if (!Number.isFinite(nodes[2 * i])) fail(`${PREFIX} val parameter needs to be a finite number`);
  }
  addObservations(sketch, nodes);
  signalChange(ctx, sketch, EVENT['tdigest.add'], count);
  reply.ok();
}

export function tdigestReset(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const sketch = find(ctx, 'write');
  for (const [field, value] of digestShape(sketch.get(DIGEST.compression)).fields.entries()) sketch.set(field, value);
  signalChange(ctx, sketch, EVENT['tdigest.reset']);
  reply.ok();
}

// ---- TDIGEST.MERGE

const FIRST_SOURCE = 3;
/** The fixed cost of one source, as a number of nodes. */
const NODES_PER_SOURCE = 64;

/** Returns the end of the source keys, and the options. As in Redis, arguments after OVERRIDE are ignored. */
function parseMerge(args: Args): { end: number; compression: number | null; overrides: boolean } {
  const end = FIRST_SOURCE + integerAt(args, 2, `${PREFIX} error parsing numkeys`);
  if (end <= FIRST_SOURCE) fail(`${PREFIX} numkeys needs to be a positive integer`);
  if (end > args.count) throw arityErrorOf(args);
  let compression: number | null = null;
  let overrides = false;
  for (let arg = end; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'override')) overrides = true;
    else if (args.equalsIgnoreCase(arg, 'compression')) {
      if (++arg === args.count) throw arityErrorOf(args);
      compression = compressionAt(args, arg);
    } else if (!overrides) fail(BAD_KEYWORD);
  }
  return { end, compression, overrides };
}

/** Copies what a merge needs of the digest in key argument `arg`, which may be the destination itself. */
function readSource(ctx: CommandContext, arg: number) {
  const sketch = find(ctx, arg === 1 ? 'write' : 'read', arg);
  const nodes = sketch.get(DIGEST.nodes) + NODES_PER_SOURCE;
  ctx.budget.allowFor(ctx.hashOf(arg), sketch.bytes);
  ctx.budget.spend(nodes * WORK_PER_NODE);
  ctx.budget.hold(nodes * NODE_BYTES);
  const [compression, min, max, , weight] = Object.values(DIGEST).map((field) => sketch.get(field));
  return { compression, min, max, weight, centroids: centroidsOf(sketch) };
}

export function tdigestMerge(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseMerge(args);
  const keepsTarget = findSketch(ctx, T_DIGEST_TYPE, 'write') !== null && !options.overrides;
  const sources = keepsTarget ? [readSource(ctx, 1)] : [];
  for (let arg = FIRST_SOURCE; arg < options.end; arg++) sources.push(readSource(ctx, arg));
  const highest = sources.reduce((max, source) => Math.max(max, source.compression), 0);
  const compression = options.compression ?? (keepsTarget ? sources[0].compression : highest);
  checkWeight(sources.reduce((sum, { weight }) => sum + weight, 0));
  const draft = new DigestDraft(compression);
  for (const { centroids } of sources) {
    ctx.budget.spend((draft.count + centroids.length / 2) * WORK_PER_NODE);
    draft.compress();
    draft.add(centroids);
  }
  const shape = digestShape(compression);
  ctx.entry = ctx.findWrite(1);
  if (ctx.isCrossShard && !reservePayloadRecord(ctx, ctx.ks, capacityOf(compression), shape.bytes, reply, true)) return;
  const target = createSketch(ctx, T_DIGEST_TYPE, shape);
  draft.storeIn(target);
  for (const { min, max } of sources) includeRange(target, min, max);
  ctx.signalModified(1, EVENT['tdigest.merge']);
  if (ctx.isCrossShard) ctx.effectValue(1, true);
  reply.ok();
}

// ---- reading

/** Looks up the digest, and charges the work of sorting and compressing its nodes. */
function distributionOf(ctx: CommandContext): Distribution {
  const sketch = find(ctx, 'read');
  ctx.budget.spend(sketch.get(DIGEST.nodes) * WORK_PER_NODE);
  return new Distribution(sketch);
}

/** Returns the handler of TDIGEST.MIN or TDIGEST.MAX. */
export function tdigestExtreme(field: 'min' | 'max'): DataHandler {
  return (ctx, _args, reply) => {
    const sketch = find(ctx, 'read');
    reply.double(sketch.get(DIGEST.weight) === 0 ? Number.NaN : sketch.get(DIGEST[field]));
  };
}

/** Returns a handler that replies with one estimate per argument. For an empty digest, a value is nan and a rank -2. */
function estimates(
  kind: 'values' | 'ranks',
  parse: (args: Args, arg: number) => number,
  estimate: (distribution: Distribution, input: number) => number,
): DataHandler {
  return (ctx, args, reply) => {
    const distribution = distributionOf(ctx);
    const isEmpty = distribution.total === 0;
    reply.array(args.count - 2);
    for (let arg = 2; arg < args.count; arg++) {
      const input = parse(args, arg);
      if (kind === 'ranks') reply.integer(isEmpty ? -2 : estimate(distribution, input));
      else reply.double(isEmpty ? Number.NaN : estimate(distribution, input));
    }
  };
}

function quantileAt(args: Args, arg: number): number {
  const quantile = doubleAt(args, arg, `${PREFIX} error parsing quantile`);
  return quantile >= 0 && quantile <= 1 ? quantile : fail(`${PREFIX} quantile should be in [0,1]`);
}

function rankAt(args: Args, arg: number): number {
  const rank = integerAt(args, arg, `${PREFIX} error parsing rank`);
  return rank >= 0 ? rank : fail(`${PREFIX} rank needs to be non negative`);
}

const valueAt = (args: Args, arg: number): number => doubleAt(args, arg, `${PREFIX} error parsing value`);
const cdf = (digest: Distribution, value: number): number => digest.rankOf(value) / digest.total;
/** Ranks are derived from the fraction, whose rounding error decides about halves as it does in Redis. */
const roundHalfDown = (rank: number): number => Math.max(Math.ceil(rank - 0.5), 0);

export const tdigestQuantile = estimates('values', quantileAt, (digest, q) => digest.valueAt(q * digest.total));
export const tdigestCdf = estimates('values', (args, arg) => doubleAt(args, arg, `${PREFIX} error parsing cdf`), cdf);
export const tdigestRank = estimates('ranks', valueAt, (digest, value) =>
  value < digest.min ? -1 : roundHalfDown(cdf(digest, value) * digest.total),
);
export const tdigestRevrank = estimates('ranks', valueAt, (digest, value) =>
  value > digest.max ? -1 : roundHalfDown(digest.total - cdf(digest, value) * digest.total),
);
export const tdigestByrank = estimates('values', rankAt, (digest, rank) =>
  rank < digest.total ? digest.valueAt(rank) : Number.POSITIVE_INFINITY,
);
export const tdigestByrevrank = estimates('values', rankAt, (digest, rank) =>
  rank < digest.total ? digest.valueAt(digest.total - 1 - rank) : Number.NEGATIVE_INFINITY,
);

export function tdigestTrimmedMean(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const distribution = distributionOf(ctx);
  const low = doubleAt(args, 2, `${PREFIX} error parsing low_cut_percentile`);
  const high = doubleAt(args, 3, `${PREFIX} error parsing high_cut_percentile`);
  if (Math.min(low, high) < 0 || Math.max(low, high) > 1)
    fail(`${PREFIX} low_cut_percentile and high_cut_percentile should be in [0,1]`);
  if (low >= high) fail(`${PREFIX} low_cut_percentile should be lower than high_cut_percentile`);
  reply.double(distribution.total === 0 ? Number.NaN : distribution.trimmedMean(low, high));
}

/** All nodes count as merged, because a copy of the digest could not tell which were buffered. */
export function tdigestInfo(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const sketch = find(ctx, 'read');
  replyInfo(reply, {
    Compression: sketch.get(DIGEST.compression),
    Capacity: capacityOf(sketch.get(DIGEST.compression)),
    'Merged nodes': sketch.get(DIGEST.nodes),
    'Unmerged nodes': 0,
    'Merged weight': sketch.get(DIGEST.weight),
    'Unmerged weight': 0,
    Observations: sketch.get(DIGEST.weight),
    'Total compressions': sketch.get(DIGEST.compressions),
    'Memory usage': sketch.memoryBytes,
  });
}
