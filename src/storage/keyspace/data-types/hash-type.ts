/** Hashes as a DataType. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { TableCopy } from '../../../../native-free-shm/tables/table-copy.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import type { RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import { HASH_ENCODING, Hashes } from '../../types/hashes/hash-value.ts';
import type { CopyBuilder, DataType, StructureWriter, ValueSink } from '../data-type.ts';
import { NO_EXPIRY, TYPE_HASH } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import type { Dialect } from '../rdb/dialects.ts';
import { readHashFields, readPairs, readRdbHash } from '../rdb/rdb-hash-reader.ts';
import { skipTemplateHash, TEMPLATE_FORMS } from '../rdb/rdb-hash-templates.ts';
import { RdbHashWriter } from '../rdb/rdb-hash-writer.ts';
import { RDB_TYPE } from '../rdb/rdb-types.ts';
import { DIGEST_BYTES, mixInto, xorInto } from '../value-digest.ts';
import { COMPACT, writeCompactList } from './compact-value.ts';

const FIELD_EXPIRY_MARK = Buffer.from('!!hexpire!!', 'latin1');
/** The RDB types in which the whole hash is serialized as one string. */
const PACKED: readonly number[] = [
  RDB_TYPE.hashZipmap,
  RDB_TYPE.hashZiplist,
  RDB_TYPE.hashListpack,
  RDB_TYPE.hashListpackWithPlainExpiries,
];
/** The RDB types of large hashes, which are serialized field by field. */
const LARGE_FORMS: readonly number[] = [RDB_TYPE.hash, RDB_TYPE.hashWithExpiries, RDB_TYPE.hashOfValkey];

export const HASH_TYPE: DataType = {
  id: TYPE_HASH,
  name: 'hash',
  rdbTypes: [
    ...PACKED,
    ...LARGE_FORMS,
    ...TEMPLATE_FORMS,
    RDB_TYPE.hashListpackWithExpiries,
    RDB_TYPE.hashWithPlainExpiries,
  ],
  open: (arena, hasher, limits) => new Hashes(arena, hasher, limits),
  writer: hashWriter,
  read(rdbType, from, sink) {
    readRdbHash(sink.ks, rdbType, from, sink.keepsForm, sink.reserve);
    sink.keep(sink.ks.values.hashes);
  },
  readInSteps: (rdbType, from, sink) =>
    LARGE_FORMS.includes(rdbType)
      ? readHashFields(sink.ks, rdbType, from, sink.keepsForm, sink.reserve, () => sink.keep(sink.ks.values.hashes))
      : null,
  skip: skipHash,
  copy: (encoding) => (encoding === COMPACT ? 'block' : fieldCopier),
  clone: (from, { root, encoding }, sink) => (encoding === HASH_ENCODING.table ? cloneTable(from, root, sink) : null),
  digest: addHash,
  defragment: (ks, root, encoding, mover) => ks.values.hashes.defragment(root, encoding, mover),
};

function hashWriter(blocks: BlockView, out: RdbWriter): StructureWriter {
  const compact = blocks.another();
  const fields = new RdbHashWriter(blocks.another(), out);
  const formOf = (encoding: number, dialect: Dialect): number => {
    if (encoding === COMPACT) return RDB_TYPE.hashListpack;
    return encoding === HASH_ENCODING.timed ? dialect.timedHashType : RDB_TYPE.hash;
  };
  return {
    rdbType: (_root, encoding, dialect) => formOf(encoding, dialect),
    isLossy: (_root, encoding, dialect) => encoding === HASH_ENCODING.timed && dialect.timedHashType === RDB_TYPE.hash,
    begin(root, encoding, dialect) {
      if (encoding === COMPACT) writeCompactList(compact, out, root);
      else fields.begin(root, encoding === HASH_ENCODING.timed, formOf(encoding, dialect));
      return encoding !== COMPACT;
    },
    step: (budget) => fields.step(budget),
  };
}

function skipHash(rdbType: number, from: RdbReader): void {
  if (TEMPLATE_FORMS.includes(rdbType)) return skipTemplateHash(rdbType, from);
  if (rdbType === RDB_TYPE.hashWithExpiries || rdbType === RDB_TYPE.hashListpackWithExpiries) from.millis();
  if (rdbType === RDB_TYPE.hashListpackWithExpiries || PACKED.includes(rdbType)) return from.skipString();
  const beginsWithExpiry = rdbType === RDB_TYPE.hashWithExpiries || rdbType === RDB_TYPE.hashWithPlainExpiries;
  for (let left = from.length(); left > 0; left--) {
    if (beginsWithExpiry) from.length();
    from.skipStrings(2);
    if (rdbType === RDB_TYPE.hashOfValkey) from.millis();
  }
}

function* cloneTable(from: Keyspace, root: Handle, sink: ValueSink): Generator<void> {
  const { fields } = sink.ks.values.hashes;
  sink.reserve(0);
  sink.keep({ root: fields.table.create(), encoding: HASH_ENCODING.table });
  const walk = new TableWalk(new LiveView(from.arena));
  walk.start(root);
  yield* new TableCopy(from.arena, sink.ks.arena, fields.table, sink.root).steps(walk, {
    bytesOf: (entry) => from.values.hashes.fields.entryBytes(entry),
    copyAll(entries, bytes) {
      sink.reserve(bytes);
      for (let i = 0; i < entries.length; i++) entries[i] = fields.copyEntry(from.arena, entries[i] as Handle);
    },
  });
}

function fieldCopier(to: Keyspace, rdbType: number, encoding: number): CopyBuilder {
  const { hashes } = to.values;
  // The base of the relative field expiry times; see readPairs.
  let earliest = 1;
  return (from, copy) => {
    if (copy.root === 0) {
      if (encoding === HASH_ENCODING.timed) earliest = from.millis();
      from.length();
      hashes.create(Number.POSITIVE_INFINITY, 0, 0, 0);
    } else hashes.open(copy.root, copy.encoding, 0);
    // The reserve callback does nothing, because memory for the whole chunk is already reserved.
    while (from.pos < from.end) readPairs(to, from, 1, rdbType, earliest, () => {});
    return hashes;
  };
}

/** Adds a hash to a digest. As with keys, expired fields that have not been removed yet are included. */
function addHash(digest: Buffer, ks: Keyspace, h: Handle): void {
  const { hashes } = ks.values;
  hashes.open(ks.structure(h), ks.encodingOf(h), 0);
  for (hashes.rewind(); hashes.next();) {
    const element = Buffer.alloc(DIGEST_BYTES);
    hashes.loadField(hashes.at);
    mixInto(element, hashes.fBuf.subarray(hashes.fStart, hashes.fEnd));
    hashes.loadValue(hashes.at);
    mixInto(element, hashes.vBuf.subarray(hashes.vStart, hashes.vEnd));
    if (hashes.expiryAt(hashes.at) !== NO_EXPIRY) xorInto(element, FIELD_EXPIRY_MARK);
    xorInto(digest, element);
  }
}
