/**
 * The DataType of Bloom filters. In RDB files and DUMP payloads a filter is a module value with a Skein-specific module
 * name, because its bits are meaningless under another server's hash function:
 *
 *   | module id | capacity | expansion | hashes | items | for each allocated page, in order: its number, its bytes | end mark |
 *
 * A filter that contains layers imported from Redis uses encoding version 2. After `items`, that version stores the
 * number of imported layers, and the capacity, hashes and bytes of each.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { DataType, StructureWriter, ValueSink } from '../../storage/keyspace/data-type.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { moduleReaders, readNumberPart, writeNumberPart } from '../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import type { RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { extentFor, MAX_LAYERS, type RedisLayer } from './filter-shape.ts';
import { emptyBytes, Filters, filtersOf, LAYER_WORDS, pageCount, pageLength, ROOT, TYPE_BLOOM } from './filters.ts';
import { check, isValidFilter, REDIS_FILTER_ID, readRedisFilter } from './redis-filters.ts';

const MODULE_ID = moduleId('SkeinBlom', 1);
const ID_WITH_REDIS_LAYERS = moduleId('SkeinBlom', 2);
const SAVED_WORDS = [ROOT.capacity, ROOT.expansion, ROOT.hashes, ROOT.items];
/** Serializing one page counts as this many elements against the step budget. */
const ELEMENTS_PER_PAGE = 16;

export const BLOOM_TYPE: DataType = {
  id: TYPE_BLOOM,
  name: 'MBbloom--',
  open: (arena) => new Filters(arena),
  writer: filterWriter,
  ...moduleReaders(MODULE_ID, readFilter, [
    [ID_WITH_REDIS_LAYERS, (from, sink) => readFilter(from, sink, true)],
    [REDIS_FILTER_ID, readRedisFilter],
  ]),
  copy: () => 'whole',
  digest: (digest, ks, h) => digestFilter(digest, ks, ks.structure(h)),
  defragment: (ks, root, _encoding, mover) => filtersOf(ks).defragment(root, mover),
};

function filterWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const view = blocks.another();
  let [directory, bytes, page]: [Handle, number, number] = [0, 0, 0];
  return {
    rdbType: () => RDB_TYPE.moduleValue,
    begin(root) {
      const [redisLayers, table] = [view.word(root, ROOT.redisLayers), view.word(root, ROOT.table)];
      out.bigLength(redisLayers === 0 ? MODULE_ID : ID_WITH_REDIS_LAYERS);
      for (const index of SAVED_WORDS) writeNumberPart(out, view.word(root, index) >>> 0);
      if (redisLayers > 0) writeNumberPart(out, redisLayers);
      for (let i = 0; i < redisLayers * LAYER_WORDS; i++) writeNumberPart(out, view.word(table, i) >>> 0);
      [directory, bytes, page] = [view.word(root, ROOT.directory), view.word(root, ROOT.bytes), 0];
      return true;
    },
    step(budget) {
      for (; page < pageCount(bytes); page++, budget--) {
        if (budget <= 0) return true;
        const block = view.word(directory, page) as Handle;
        if (block === 0) continue;
        writeNumberPart(out, page);
        out.length(MODULE_PART.string);
        view.open(block);
        out.string(view.buf, view.byte, view.byte + pageLength(bytes, page));
        budget -= ELEMENTS_PER_PAGE;
      }
      out.length(MODULE_PART.end);
      return false;
    },
  };
}

function readRedisLayers(from: RdbReader): RedisLayer[] {
  const length = readNumberPart(from);
  check(length > 0 && length <= MAX_LAYERS, 'invalid sizes');
  const number = (): number => readNumberPart(from);
  return Array.from({ length }, () => ({ capacity: number(), hashes: number(), bytes: number() }));
}

/** Deserializes a filter in Skein's format into `sink`. Yields after each page. Throws DamagedRdbError. */
function* readFilter(from: RdbReader, sink: ValueSink, hasRedisLayers = false): Generator<void, void> {
  const [capacity, expansion, hashes, items] = SAVED_WORDS.map(() => readNumberPart(from));
  const shape = { capacity, expansion, hashes, ...(hasRedisLayers && { redisLayers: readRedisLayers(from) }) };
  check(isValidFilter(shape, items), 'sizes beyond the limits');
  const extent = extentFor(shape, items);
  const filters = filtersOf(sink.ks);
  sink.reserve(emptyBytes(extent));
  sink.keep({ root: filters.create(shape, items), encoding: 0 });
  for (let previous = -1, part = from.length(); part !== MODULE_PART.end; part = from.length()) {
    check(part === MODULE_PART.unsigned, 'a page without a number');
    const page = from.length();
    check(page > previous && page < pageCount(extent.bytes), 'a page out of order');
    check(from.length() === MODULE_PART.string, 'a page without bits');
    from.string();
    const bytes = pageLength(extent.bytes, page);
    check(from.sEnd - from.sStart === bytes, 'a page of the wrong length');
    sink.reserve(bytes);
    from.sBuf.copy(sink.ks.arena.bytesOf(filters.addPage(sink.root, page), bytes), 0, from.sStart, from.sEnd);
    previous = page;
    yield;
  }
}

function digestFilter(digest: Buffer, ks: Keyspace, root: Handle): void {
  const filters = filtersOf(ks);
  const bytes = filters.word(root, ROOT.bytes);
  mixInto(digest, Buffer.from(SAVED_WORDS.map((index) => filters.word(root, index)).join(' ')));
  for (const layer of filters.shape(root).redisLayers ?? []) mixInto(digest, Buffer.from(JSON.stringify(layer)));
  for (let page = 0; page < pageCount(bytes); page++) {
    const block = filters.page(root, page);
    if (block === 0) continue;
    mixInto(digest, Buffer.from(String(page)));
    mixInto(digest, ks.arena.bytesOf(block, pageLength(bytes, page)));
  }
}
