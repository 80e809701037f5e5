/** Streams as a DataType. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import type { ElementReader } from '../../types/encodings/element-reader.ts';
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import { MAX_ID, ZERO_ID } from '../../types/streams/stream-id.ts';
import { Streams } from '../../types/streams/stream-value.ts';
import type { DataType, StructureWriter, ValueSink } from '../data-type.ts';
import { TYPE_STREAM } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import type { Dialect } from '../rdb/dialects.ts';
import { readRdbStream } from '../rdb/rdb-stream-reader.ts';
import { RdbStreamWriter } from '../rdb/rdb-stream-writer.ts';
import { RDB_TYPE } from '../rdb/rdb-types.ts';
import { mixInto } from '../value-digest.ts';

const STREAM_ID_BYTES = 16;

export const STREAM_TYPE: DataType = {
  id: TYPE_STREAM,
  name: 'stream',
  rdbTypes: [
    RDB_TYPE.streamListpacks,
    RDB_TYPE.streamListpacks2,
    RDB_TYPE.streamListpacks3,
    RDB_TYPE.streamListpacks4,
    RDB_TYPE.streamListpacks5,
  ],
  open: (arena, hasher, limits) => new Streams(arena, hasher, limits),
  writer: streamWriter,
  read(rdbType, from, sink) {
    for (const _ of readStream(rdbType, from, sink));
  },
  readInSteps: readStream,
  skip: skipStream,
  // The reader copies whole nodes, so it is fast enough to deserialize a stream in one step.
  copy: () => 'whole',
  digest: addStream,
  defragment: (ks, root, _encoding, mover) => ks.values.streams.defragment(root, mover),
};

function streamWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const writer = new RdbStreamWriter(blocks.another(), out);
  const formOf = (root: Handle, dialect: Dialect): number =>
    writer.isRich(root) ? dialect.richStreamType : dialect.streamType;
  return {
    rdbType: (root, _encoding, dialect) => formOf(root, dialect),
    isLossy: (root, _encoding, dialect) => dialect.richStreamType !== RDB_TYPE.streamListpacks5 && writer.isRich(root),
    begin(root, _encoding, dialect) {
      writer.begin(root, formOf(root, dialect));
      return true;
    },
    step: (budget) => writer.step(budget),
  };
}

function readStream(rdbType: number, from: RdbReader, sink: ValueSink): Iterable<void> {
  return readRdbStream(sink.ks, rdbType, from, sink.reserve, (root) => sink.keep({ root, encoding: 0 }));
}

function skipLengths(from: RdbReader, count: number): void {
  for (; count > 0; count--) from.bigLength();
}

function skipStream(rdbType: number, from: RdbReader): void {
  from.skipStrings(from.length() * 2);
  // Skip the length and the last id. Newer RDB types also store the first id, the max deleted id and the number of
  // added entries.
  skipLengths(from, rdbType === RDB_TYPE.streamListpacks ? 3 : 8);
  for (let groups = from.length(); groups > 0; groups--) {
    from.skipString();
    skipLengths(from, rdbType === RDB_TYPE.streamListpacks ? 2 : 3);
    for (let pending = from.length(); pending > 0; pending--) {
      from.skip(STREAM_ID_BYTES);
      from.millis();
      from.bigLength();
    }
    for (let consumers = from.length(); consumers > 0; consumers--) {
      from.skipString();
      from.millis();
      if (rdbType >= RDB_TYPE.streamListpacks3) from.millis();
      from.skip(from.length() * STREAM_ID_BYTES);
    }
    if (rdbType >= RDB_TYPE.streamListpacks5) from.skip(from.length() * STREAM_ID_BYTES);
  }
  if (rdbType >= RDB_TYPE.streamListpacks4) skipProducers(from);
}

function skipProducers(from: RdbReader): void {
  // Skip the idempotency duration and the maximum number of ids.
  skipLengths(from, 2);
  for (let producers = from.length(); producers > 0; producers--) {
    from.skipString();
    for (let ids = from.length(); ids > 0; ids--) {
      from.skipString();
      skipLengths(from, 2);
    }
  }
  // Skip the counters of added ids and of duplicates.
  skipLengths(from, 2);
}

function mixElement(digest: Buffer, element: ElementReader): void {
  if (element.isInteger) mixInto(digest, Buffer.from(element.integerText(), 'latin1'));
  else mixInto(digest, element.buf.subarray(element.vStart, element.vEnd));
}

/** Adds the stream's entries to a digest, in order. Consumer groups are not included. */
function addStream(digest: Buffer, ks: Keyspace, h: Handle): void {
  const { streams } = ks.values;
  const { cursor } = streams;
  for (cursor.begin(streams.nodesOf(ks.structure(h)), ZERO_ID, MAX_ID, false); cursor.next();) {
    mixInto(digest, Buffer.from(cursor.id.toString().replace('-', '.'), 'latin1'));
    for (let i = 0; i < cursor.fields; i++) {
      mixElement(digest, cursor.readName());
      mixElement(digest, cursor.readValue());
    }
  }
}
