/**
 * CF.SCANDUMP and CF.LOADCHUNK, in Redis's format. The chunk with iterator 1 is the header. Every other chunk is a
 * range of one sub-filter, and its iterator is the range's end offset in the whole filter plus 1.
 *
 *   header   items | buckets | deletes | filters (8 bytes each) | bucket size | iterations | expansion (2 bytes each)
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../../storage/keyspace/key-events.ts';
import { NOT_FOUND } from '../../bloom/filter-handlers.ts';
import type { Sketch } from '../sketch.ts';
import { createSketch, fail, findSketch, integerAt, signalChange } from '../sketch-access.ts';
import { type CuckooHeader, cuckooShape, filterSizes, headerOf, isValidHeader } from './cuckoo-filter.ts';
import { EXISTS } from './cuckoo-handlers.ts';
import { CUCKOO_TYPE } from './cuckoo-type.ts';

const EVENT = keyEvents(EVENT_CLASS.module, ['cf.loadchunk'] as const);
const LONG_FIELDS = ['items', 'buckets', 'deletes', 'filters'] as const;
const SHORT_FIELDS = ['bucketSize', 'iterations', 'expansion'] as const;
const SHORT_AT = 8 * LONG_FIELDS.length;
const HEADER_BYTES = SHORT_AT + 2 * SHORT_FIELDS.length;
const HEADER_ITERATOR = 1;
const MAX_CHUNK_BYTES = 1 << 20;
const BAD_POSITION = 'Invalid position';
const BAD_HEADER = 'Invalid header';

function encodeHeader(header: CuckooHeader): Buffer {
  const chunk = Buffer.alloc(HEADER_BYTES);
  for (const [i, name] of LONG_FIELDS.entries()) chunk.writeBigUInt64LE(BigInt(header[name]), 8 * i);
  for (const [i, name] of SHORT_FIELDS.entries()) chunk.writeUInt16LE(header[name], SHORT_AT + 2 * i);
  return chunk;
}

function decodeHeader(chunk: Buffer): CuckooHeader {
  if (chunk.length !== HEADER_BYTES) fail(BAD_HEADER);
  const header = {} as CuckooHeader;
  for (const [i, name] of LONG_FIELDS.entries()) header[name] = Number(chunk.readBigUInt64LE(8 * i));
  for (const [i, name] of SHORT_FIELDS.entries()) header[name] = chunk.readUInt16LE(SHORT_AT + 2 * i);
  return isValidHeader(header) ? header : fail(BAD_HEADER);
}

/** Returns the chunk that begins at `offset`, or null at the end of the filter. */
function chunkAt(sketch: Sketch, offset: number): Buffer | null {
  let end = 0;
  for (const size of filterSizes(headerOf(sketch))) {
    end += size;
    if (offset < end) return sketch.copy(offset, Math.min(end, offset + MAX_CHUNK_BYTES));
  }
  return null;
}

export function cfScandump(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const iterator = integerAt(args, 2, BAD_POSITION, 0);
  const sketch = findSketch(ctx, CUCKOO_TYPE, 'read') ?? fail(NOT_FOUND);
  const chunk = iterator === 0 ? encodeHeader(headerOf(sketch)) : chunkAt(sketch, iterator - 1);
  reply.array(2);
  reply.integer(chunk === null ? 0 : iterator === 0 ? HEADER_ITERATOR : iterator + chunk.length);
  if (chunk === null) reply.null();
  else reply.bulk(chunk, 0, chunk.length);
}

export function cfLoadchunk(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const iterator = integerAt(args, 2, BAD_POSITION) || fail(BAD_POSITION);
  const chunk = args.buf.subarray(args.starts[3], args.ends[3]);
  let sketch = findSketch(ctx, CUCKOO_TYPE, 'write');
  if (iterator === HEADER_ITERATOR) {
    if (sketch !== null) fail(EXISTS);
    sketch = createSketch(ctx, CUCKOO_TYPE, cuckooShape(decodeHeader(chunk)));
  } else {
    if (sketch === null) fail(NOT_FOUND);
    const end = iterator - 1;
    if (end < chunk.length || end > sketch.bytes) fail(BAD_POSITION);
    sketch.write(end - chunk.length, chunk);
  }
  signalChange(ctx, sketch, EVENT['cf.loadchunk']);
  reply.ok();
}
