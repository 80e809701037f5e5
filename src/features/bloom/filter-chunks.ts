/**
 * BF.SCANDUMP and BF.LOADCHUNK. The chunk with iterator 1 is the header. Every other chunk is a range of the bit array,
 * and its iterator is the range's end offset in bytes plus 1. All numbers are little-endian.
 *
 *   Skein's header   "SkeinBlom" | capacity | expansion | hashes | items | per Redis layer: capacity, hashes, bytes (4 each)
 *   Redis's header   items (8) | layers (4) | options (4) | expansion (4) | layer …
 *     layer          bytes (8) | bits (8) | items (8) | error rate (8) | bits per item (8) | hashes (4) | capacity (8) | 0
 *
 * Both header formats are accepted. Only Skein's is written, so that Redis rejects bits that were set with a different
 * hash function.
 */
import { joinBuffers } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { KEY_SLACK_BYTES, typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { createFilter, NOT_FOUND } from './filter-handlers.ts';
import { extentFor, MAX_LAYERS, type RedisLayer, type Shape } from './filter-shape.ts';
import { emptyBytes, filtersOf, PAGE_BYTES, pageCount, pageLength, ROOT, TYPE_BLOOM } from './filters.ts';
import { areKnownOptions, isValidFilter, shapeWithLayers } from './redis-filters.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['bf.loadchunk'] as const);
const MAGIC = Buffer.from('SkeinBlom');
const OWN_HEADER = { fixedBytes: MAGIC.length + 16, layerBytes: 12 };
const REDIS_HEADER = { fixedBytes: 20, layerBytes: 53 };
const HEADER_ITERATOR = 1;
const PAGES_PER_CHUNK = 64;
const NOT_NUMERIC = 'ERR second argument must be numeric';
const BAD_DATA = 'ERR received bad data';

interface Header {
  readonly shape: Shape;
  readonly items: number;
}

function encodeHeader({ shape, items }: Header): Buffer {
  const layers = (shape.redisLayers ?? []).flatMap(({ capacity, hashes, bytes }) => [capacity, hashes, bytes]);
  const words = [shape.capacity, shape.expansion, shape.hashes, items, ...layers];
  const header = Buffer.concat([MAGIC], MAGIC.length + 4 * words.length);
  for (const [i, word] of words.entries()) header.writeUInt32LE(word, MAGIC.length + 4 * i);
  return header;
}

/** Returns one view per layer entry of a header, or null if the header's length is invalid for this format. */
function layersIn(header: Buffer, { fixedBytes, layerBytes }: typeof OWN_HEADER): Buffer[] | null {
  const length = (header.length - fixedBytes) / layerBytes;
  if (!Number.isInteger(length) || length < 0 || length > MAX_LAYERS) return null;
  return Array.from({ length }, (_, i) => header.subarray(fixedBytes + i * layerBytes));
}

function decodeOwnHeader(header: Buffer): Header | null {
  const redisLayers = layersIn(header, OWN_HEADER)?.map((layer) => {
    const [capacity, hashes, bytes] = [0, 4, 8].map((at) => layer.readUInt32LE(at));
    return { capacity, hashes, bytes };
  });
  if (redisLayers === undefined) return null;
  const [capacity, expansion, hashes, items] = [0, 4, 8, 12].map((at) => header.readUInt32LE(MAGIC.length + at));
  return { shape: { capacity, expansion, hashes, ...(redisLayers.length > 0 && { redisLayers }) }, items };
}

function decodeRedisHeader(header: Buffer): Header | null {
  const layers = layersIn(header, REDIS_HEADER) ?? [];
  if (layers.length === 0 || layers.length !== header.readUInt32LE(8)) return null;
  const [options, growth] = [header.readUInt32LE(12), header.readUInt32LE(16)];
  if (!areKnownOptions(options)) return null;
  const redisLayers: RedisLayer[] = [];
  for (const layer of layers) {
    const [bytes, bits, capacity] = [0, 8, 44].map((at) => Number(layer.readBigUInt64LE(at)));
    if (bits !== 8 * bytes || layer[52] !== 0) return null;
    redisLayers.push({ capacity, hashes: layer.readUInt32LE(40), bytes });
  }
  const shape = shapeWithLayers(redisLayers, options, growth);
  return { shape, items: Math.min(Number(header.readBigUInt64LE(0)), extentFor(shape, 0).capacity) };
}

/**
 * Returns the next BF.SCANDUMP chunk (the first run of allocated pages at or after byte `offset`) and its iterator.
 * Returns iterator 0 and an empty chunk when no allocated page is left.
 */
function chunkAt(ks: Keyspace, root: Handle, offset: number): [iterator: number, chunk: Buffer] {
  const filters = filtersOf(ks);
  const bytes = filters.word(root, ROOT.bytes);
  const parts: Buffer[] = [];
  let end = -1;
  const first = offset >= 0 && offset < bytes ? Math.floor(offset / PAGE_BYTES) : pageCount(bytes);
  for (let page = first; page < pageCount(bytes) && parts.length < PAGES_PER_CHUNK; page++) {
    const block = filters.page(root, page);
    if (block === 0 && parts.length > 0) break;
    if (block === 0) continue;
    parts.push(ks.arena.bytesOf(block, pageLength(bytes, page)).subarray(page === first ? offset % PAGE_BYTES : 0));
    end = page * PAGE_BYTES + pageLength(bytes, page);
  }
  return [end + 1, joinBuffers(parts)];
}

export function bfScandump(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_BLOOM, reply)) return;
  if (ctx.entry === 0) return reply.error(NOT_FOUND);
  const iterator = parseLong(args.buf, args.starts[2], args.ends[2]);
  if (Number.isNaN(iterator)) return reply.error(NOT_NUMERIC);
  const filters = filtersOf(ctx.ks);
  const root = ctx.ks.structure(ctx.entry);
  const [next, chunk] =
    iterator === 0
      ? [HEADER_ITERATOR, encodeHeader({ shape: filters.shape(root), items: filters.count(root) })]
      : chunkAt(ctx.ks, root, iterator - 1);
  reply.array(2);
  reply.integer(next);
  reply.bulk(chunk, 0, chunk.length);
}

export function bfLoadchunk(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const iterator = parseLong(args.buf, args.starts[2], args.ends[2]);
  if (Number.isNaN(iterator)) return reply.error(NOT_NUMERIC);
  if (!typedWrite(ctx, 1, TYPE_BLOOM, reply)) return;
  const chunk = args.buf.subarray(args.starts[3], args.ends[3]);
  if (ctx.entry === 0 && iterator !== HEADER_ITERATOR) return reply.error(NOT_FOUND);
  const error = ctx.entry === 0 ? loadHeader(ctx, chunk) : loadBits(ctx, iterator - 1 - chunk.length, chunk);
  if (error !== null) return reply.error(error);
  ctx.signalModified(1, EVENT['bf.loadchunk']);
  reply.ok();
}

/** Creates the filter that a header chunk describes. Returns an error message, or null on success. */
function loadHeader(ctx: CommandContext, chunk: Buffer): string | null {
  const header = chunk.subarray(0, MAGIC.length).equals(MAGIC) ? decodeOwnHeader(chunk) : decodeRedisHeader(chunk);
  if (header === null || !isValidFilter(header.shape, header.items)) return BAD_DATA;
  const extent = extentFor(header.shape, header.items);
  ctx.budget.checkValue(ctx.ks, extent.bytes);
  const keyBytes = ctx.args.length(1) + KEY_SLACK_BYTES;
  if (!ctx.ks.reserve(emptyBytes(extent) + keyBytes, keyBytes)) return ERR.OOM;
  createFilter(ctx, header.shape, header.items);
  return null;
}

/** Copies `chunk` into the filter's bit array at byte `offset`. Returns an error message, or null on success. */
function loadBits(ctx: CommandContext, offset: number, chunk: Buffer): string | null {
  const { ks } = ctx;
  const filters = filtersOf(ks);
  const root = ks.structure(ctx.entry);
  const end = offset + chunk.length;
  if (offset < 0 || end > filters.word(root, ROOT.bytes)) return BAD_DATA;
  // Bits that Redis computed would cause false negatives in a layer that uses Skein's hash function.
  const redisBytes = (filters.shape(root).redisLayers ?? []).reduce((sum, { bytes }) => sum + bytes, 0);
  if (ctx.origin.redisVersion > 0 && end > redisBytes) return 'ERR the filter was not loaded from Redis';
  if (!ks.reserve(chunk.length + 2 * PAGE_BYTES, PAGE_BYTES)) return ERR.OOM;
  for (let at = 0; at < chunk.length;) at += filters.writeInPage(root, offset + at, chunk.subarray(at));
  ks.setStructure(ctx.db, ctx.entry, root, 0);
  return null;
}
