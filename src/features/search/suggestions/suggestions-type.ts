/**
 * The DataType of suggestion dictionaries. RDB files and DUMP payloads use RediSearch's format, in which each string is
 * NUL-terminated:
 *
 *   | module id | number of suggestions | for each: text, score as a double, payload | end mark |
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { TreeWalk } from '../../../../native-free-shm/tables/tree-walk.ts';
import type { DataType, StructureWriter, ValueSink } from '../../../storage/keyspace/data-type.ts';
import { moduleReaders, writeNumberPart } from '../../../storage/keyspace/rdb/module-values.ts';
import { MODULE_PART } from '../../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../../storage/keyspace/rdb/rdb-unknown.ts';
import { mixInto } from '../../../storage/keyspace/value-digest.ts';
import { DamagedRdbError, type RdbReader } from '../../../storage/types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../../storage/types/encodings/rdb-writer.ts';
import { MEMBER_AT, MEMBER_BYTES_MASK } from '../../../storage/types/sorted-sets/sorted-set-index.ts';
import {
  MAX_PAYLOAD_BYTES,
  MAX_TEXT_BYTES,
  memberOf,
  SuggestionStore,
  suggestionOf,
  suggestionStoreOf,
  TYPE_SUGGESTIONS,
} from './suggestion-store.ts';

const NAME = 'trietype0';
const MODULE_ID = moduleId(NAME, 1);
/** Serializing this many bytes counts as one element against the step budget. */
const BYTES_PER_ELEMENT = 512;

export const SUGGESTIONS_TYPE: DataType = {
  id: TYPE_SUGGESTIONS,
  name: NAME,
  open: (arena, hasher) => new SuggestionStore(arena, hasher),
  writer: dictionaryWriter,
  ...moduleReaders(MODULE_ID, readDictionary),
  copy: () => 'whole',
  digest(digest, ks, h) {
    const dictionaries = suggestionStoreOf(ks);
    for (let entry = dictionaries.entryAt(ks.structure(h), 0); entry !== 0; entry = dictionaries.nextEntry())
      mixInto(digest, dictionaries.member(entry));
  },
  defragment: (ks, root, _encoding, mover) => suggestionStoreOf(ks).index.defragment(root, mover),
};

function dictionaryWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const view = blocks.another();
  const tree = new TreeWalk(blocks.another());
  const secondWord = (block: Handle): number => {
    view.open(block);
    return view.i32[(view.byte >> 2) + 1];
  };
  const writeString = (bytes: Buffer): void => {
    out.length(MODULE_PART.string);
    out.length(bytes.length + 1);
    out.raw(bytes, 0, bytes.length);
    out.byte(0);
  };
  return {
    rdbType: () => RDB_TYPE.moduleValue,
    begin(root) {
      out.bigLength(MODULE_ID);
      tree.start(secondWord(root) as Handle);
      writeNumberPart(out, tree.count);
      return true;
    },
    step(budget) {
      while (budget > 0) {
        const entry = tree.next();
        if (entry === 0) {
          out.length(MODULE_PART.end);
          return false;
        }
        const bytes = secondWord(entry) & MEMBER_BYTES_MASK;
        const start = view.byte + MEMBER_AT;
        const { text, score, payload } = suggestionOf(view.buf.subarray(start, start + bytes));
        writeString(Buffer.from(text, 'latin1'));
        out.length(MODULE_PART.double);
        out.double(score);
        writeString(payload);
        budget -= Math.ceil(bytes / BYTES_PER_ELEMENT);
      }
      return true;
    },
  };
}

function check(isValid: boolean, what: string): void {
  if (!isValid) throw new DamagedRdbError(`a suggestion dictionary has ${what}`);
}

/** Reads a NUL-terminated string and returns a view without the terminator. The view is valid until the next read. */
function readString(from: RdbReader, maxBytes: number): Buffer {
  check(from.length() === MODULE_PART.string, 'an incomplete suggestion');
  from.string();
  check(from.sEnd > from.sStart && from.sEnd - from.sStart <= maxBytes + 1, 'a string of an invalid length');
  return from.sBuf.subarray(from.sStart, from.sEnd - 1);
}

/** Deserializes a dictionary into `sink`. Yields after each suggestion. Throws DamagedRdbError. */
function* readDictionary(from: RdbReader, sink: ValueSink): Generator<void, void> {
  const dictionaries = suggestionStoreOf(sink.ks);
  check(from.length() === MODULE_PART.unsigned, 'no size');
  const count = from.length();
  sink.reserve(dictionaries.growthBytes(0, Buffer.alloc(0)));
  const root = dictionaries.index.create();
  sink.keep({ root, encoding: 0 });
  for (let i = 0; i < count; i++) {
    const text = readString(from, MAX_TEXT_BYTES).toString('latin1');
    check(
      !text.includes('\0') && dictionaries.find(root, text) === 0,
      'a duplicate suggestion, or one with a NUL byte',
    );
    check(from.length() === MODULE_PART.double, 'a suggestion without a score');
    const score = from.double();
    check(!Number.isNaN(score), 'a score that is NaN');
    const member = memberOf({ text, score, payload: readString(from, MAX_PAYLOAD_BYTES) });
    sink.reserve(dictionaries.growthBytes(root, member));
    dictionaries.add(root, member);
    yield;
  }
  check(from.length() === MODULE_PART.end, 'more suggestions than its declared count');
}
