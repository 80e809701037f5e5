/**
 * The DataType of JSON documents. RDB files and DUMP payloads use Redis Stack's format: a module value that contains
 * the JSON text as a single string. Redis 8.8's format, in which that string is CBOR, is read but never written.
 */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { type BlockView, LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import type { DataType, StructureWriter, ValueSink } from '../../storage/keyspace/data-type.ts';
import { moduleReaders, throwUnsupportedModuleValue } from '../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../storage/keyspace/value-digest.ts';
import { DamagedRdbError, type RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { JsonError } from './json-error.ts';
import { TEXT, TEXT_HEADER_BYTES } from './store/blocks.ts';
import { checkDocumentBytes } from './store/change-plan.ts';
import { Documents, documentsOf, ENCODING, TYPE_JSON } from './store/documents.ts';
import { Packer } from './store/packing.ts';
import { TextWalk } from './store/text-walk.ts';
import { textOfCbor, UnknownTagError } from './text/cbor-text.ts';
import { checkTextInSteps } from './text/check-text.ts';
import { bytesOf, type Text } from './text/compact-text.ts';
import { chargedSteps, TextBuffer } from './text/text-buffer.ts';

const NAME = 'ReJSON-RL';
const MODULE_ID = moduleId(NAME, 3);
const CBOR_MODULE_ID = moduleId(NAME, 4);
/** Serializing one chunk counts as this many elements against the step budget. */
const ELEMENTS_PER_CHUNK = 8;

export const JSON_TYPE: DataType = {
  id: TYPE_JSON,
  name: NAME,
  open: (arena, hasher) => new Documents(arena, hasher),
  writer: documentWriter,
  ...moduleReaders(MODULE_ID, readDocument, [[CBOR_MODULE_ID, (from, sink) => readDocument(from, sink, true)]]),
  copy: () => 'whole',
  digest(digest, ks, h) {
    const text = new TextBuffer(documentsOf(ks).documentBytes(ks.structure(h)));
    const walk = new TextWalk(new LiveView(ks.arena), text);
    walk.beginDocument(ks.structure(h));
    walk.step(Number.POSITIVE_INFINITY);
    mixInto(digest, bytesOf(text));
  },
  defragment: (ks, root, _encoding, mover) => documentsOf(ks).defragment(root, mover),
};

function documentWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const view = blocks.another();
  const walk = new TextWalk(view, out);
  return {
    rdbType: () => RDB_TYPE.moduleValue,
    begin(root) {
      out.bigLength(MODULE_ID);
      out.length(MODULE_PART.string);
      const bytes = view.word(root, TEXT.documentBytes);
      if (view.word(root, TEXT.references) === 0) {
        out.string(view.buf, view.byte + TEXT_HEADER_BYTES, view.byte + TEXT_HEADER_BYTES + bytes);
        out.length(MODULE_PART.end);
        return false;
      }
      // A long text is streamed uncompressed, because its compressed length, which is written first, would be known
      // only at the end.
      out.length(bytes);
      walk.beginDocument(root);
      return true;
    },
    step(budget) {
      if (walk.step(Math.ceil(budget / ELEMENTS_PER_CHUNK))) return true;
      out.length(MODULE_PART.end);
      return false;
    },
  };
}

function* readDocument(from: RdbReader, sink: ValueSink, isCbor = false): Generator<void, void> {
  if (from.length() !== MODULE_PART.string)
    throw new DamagedRdbError('a JSON document does not start with a string value');
  let text: Text;
  try {
    yield* from.stringInParts((bytes) => {
      // Check the size before allocating: a compressed string can expand to 88 times its size in the payload.
      checkDocumentBytes(bytes);
      return newBuffer(bytes);
    });
    text = { buf: from.sBuf, start: from.sStart, end: from.sEnd };
    if (isCbor) text = yield* chargedSteps(textOfCbor(text, checkDocumentBytes), sink.spend);
    checkDocumentBytes(text.end - text.start);
    text = yield* checkTextInSteps(text, sink.ks.hasher);
  } catch (error) {
    if (error instanceof UnknownTagError) throwUnsupportedModuleValue(CBOR_MODULE_ID, error.message);
    throw error instanceof JsonError ? new DamagedRdbError(`a JSON document is not valid: ${error.message}`) : error;
  }
  yield* buildDocument(text, sink);
  if (from.length() !== MODULE_PART.end) throw new DamagedRdbError('a JSON document is followed by unexpected data');
}

/** Builds a document from compact text, yielding after each chunk. Returns the root block. */
export function buildDocument(text: Text, sink: ValueSink): Generator<void, Handle> {
  const packer = new Packer(documentsOf(sink.ks), text, false, sink.reserve);
  return packer.document((root) => sink.keep({ root, encoding: ENCODING.document }));
}
