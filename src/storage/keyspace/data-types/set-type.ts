/** Sets as a DataType. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { copyBlocks, TableCopy } from '../../../../native-free-shm/tables/table-copy.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { reused } from '../../../env/module-state.ts';
import { SET_ENCODING, SetCursor, Sets } from '../../types/sets/set-value.ts';
import type { CopyBuilder, DataType, ValueSink } from '../data-type.ts';
import { TYPE_SET } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import { readRdbSet, readSetMembers } from '../rdb/rdb-list-set-reader.ts';
import { RdbListSetWriter } from '../rdb/rdb-list-set-writer.ts';
import { RDB_TYPE } from '../rdb/rdb-types.ts';
import { xorInto } from '../value-digest.ts';

export const SET_TYPE: DataType = {
  id: TYPE_SET,
  name: 'set',
  rdbTypes: [RDB_TYPE.set, RDB_TYPE.setIntset, RDB_TYPE.setListpack],
  open: (arena, hasher, limits) => new Sets(arena, hasher, limits),
  writer(blocks, out) {
    const writer = new RdbListSetWriter(blocks.another(), out);
    return {
      rdbType: (_root, encoding) => writer.setType(encoding),
      begin: (root, encoding) => writer.beginSet(root, encoding),
      step: (budget) => writer.setStep(budget),
    };
  },
  read: (rdbType, from, sink) =>
    readRdbSet(sink.ks, rdbType, from, sink.keepsForm, sink.reserve, () => sink.keep(sink.ks.values.sets)),
  readInSteps: (rdbType, from, sink) =>
    rdbType === RDB_TYPE.set ? readSetMembers(sink.ks, from, sink.reserve, () => sink.keep(sink.ks.values.sets)) : null,
  skip: (rdbType, from) => from.skipStrings(rdbType === RDB_TYPE.set ? from.length() : 1),
  copy: (encoding) => (encoding === SET_ENCODING.table ? memberCopier : 'block'),
  clone: (from, { root, encoding }, sink) => (encoding === SET_ENCODING.table ? cloneTable(from, root, sink) : null),
  digest: addSet,
  defragment: (ks, root, encoding, mover) =>
    encoding === SET_ENCODING.table && mover.moveTable(ks.values.sets.table, root, mover.move),
};

function* cloneTable(from: Keyspace, root: Handle, sink: ValueSink): Generator<void> {
  const { arena, values } = sink.ks;
  sink.reserve(0);
  sink.keep({ root: values.sets.table.create(), encoding: SET_ENCODING.table });
  const walk = new TableWalk(new LiveView(from.arena));
  walk.start(root);
  yield* new TableCopy(from.arena, arena, values.sets.table, sink.root).steps(walk, {
    bytesOf: (entry) => from.arena.blockBytes(entry),
    copyAll(entries, bytes) {
      sink.reserve(bytes);
      copyBlocks(from.arena, entries, arena);
    },
  });
}

function memberCopier({ values: { sets } }: Keyspace): CopyBuilder {
  return (from, copy) => {
    if (copy.root === 0) {
      from.length();
      sets.createIn(SET_ENCODING.table);
      copy = sets;
    }
    for (; from.pos < from.end; copy = sets) {
      from.string();
      sets.add(copy.root, copy.encoding, from.sBuf, from.sStart, from.sEnd);
    }
    return copy;
  };
}

const members = reused(new SetCursor());

function addSet(digest: Buffer, ks: Keyspace, h: Handle): void {
  for (let more = members.open(ks.values.sets, ks.structure(h), ks.encodingOf(h)); more; more = members.next())
    xorInto(digest, members.mBuf.subarray(members.mStart, members.mEnd));
}
