/** Lists as a DataType. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LIST_ENCODING, Lists } from '../../types/lists/list-value.ts';
import type { DataType } from '../data-type.ts';
import { TYPE_LIST } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import { readListNodes, readRdbList } from '../rdb/rdb-list-set-reader.ts';
import { RdbListSetWriter } from '../rdb/rdb-list-set-writer.ts';
import { RDB_TYPE } from '../rdb/rdb-types.ts';
import { mixInto } from '../value-digest.ts';

export const LIST_TYPE: DataType = {
  id: TYPE_LIST,
  name: 'list',
  rdbTypes: [RDB_TYPE.list, RDB_TYPE.listZiplist, RDB_TYPE.listQuicklist, RDB_TYPE.listQuicklist2],
  open: (arena, _hasher, limits, _shared, compressed) => new Lists(arena, limits, compressed),
  writer(blocks, out) {
    const writer = new RdbListSetWriter(blocks.another(), out);
    return {
      rdbType: () => RDB_TYPE.listQuicklist2,
      begin: (root, encoding) => writer.beginList(root, encoding),
      step: (budget) => writer.listStep(budget),
    };
  },
  read(rdbType, from, sink) {
    const keep = () => sink.keep(sink.ks.values.lists);
    readRdbList(sink.ks, rdbType, from, sink.reserve, keep);
    keep();
  },
  readInSteps: (rdbType, from, sink) =>
    rdbType === RDB_TYPE.listQuicklist2
      ? readListNodes(sink.ks, from, sink.reserve, () => sink.keep(sink.ks.values.lists))
      : null,
  skip(rdbType, from) {
    if (rdbType === RDB_TYPE.listZiplist) return from.skipString();
    if (rdbType !== RDB_TYPE.listQuicklist2) return from.skipStrings(from.length());
    for (let left = from.length(); left > 0; left--) {
      from.length();
      from.skipString();
    }
  },
  // The reader copies whole nodes, so it is fast enough to deserialize a list in one step.
  copy: (encoding) => (encoding === LIST_ENCODING.compact ? 'block' : 'whole'),
  digest: addList,
  defragment: (ks, root, encoding, mover) =>
    encoding === LIST_ENCODING.quick && ks.values.lists.quick.defragment(root, mover),
};

function addList(digest: Buffer, ks: Keyspace, h: Handle): void {
  const { lists } = ks.values;
  lists.open(ks.structure(h), ks.encodingOf(h));
  for (let more = lists.seek(0); more; more = lists.next()) {
    lists.load();
    const { vBuf, vStart, vEnd } = lists.list;
    mixInto(digest, vBuf.subarray(vStart, vEnd));
  }
}
