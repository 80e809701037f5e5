/** Sorted sets as a DataType. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { copyBlocks, TableCopy } from '../../../../native-free-shm/tables/table-copy.ts';
import { TreeWalk } from '../../../../native-free-shm/tables/tree-walk.ts';
import { formatG17 } from '../../../resp/numbers.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import { ADD_FLAG, SortedSets } from '../../types/sorted-sets/sorted-set-value.ts';
import type { CopyBuilder, DataType, StructureWriter, ValueSink } from '../data-type.ts';
import { KEY_BYTES_MASK, TYPE_SORTED_SET } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import {
  readScoredMembers,
  readSortedSet,
  readSortedSetListpack,
  readSortedSetZiplist,
} from '../rdb/rdb-sorted-set-reader.ts';
import { RDB_TYPE } from '../rdb/rdb-types.ts';
import { DIGEST_BYTES, mixInto, xorInto } from '../value-digest.ts';
import { COMPACT, writeCompactList } from './compact-value.ts';

/** The byte offsets of the score and the member in a member's entry; see sorted-set-index.ts. */
const SCORE_AT = 8;
const MEMBER_AT = 16;

export const SORTED_SET_TYPE: DataType = {
  id: TYPE_SORTED_SET,
  name: 'zset',
  rdbTypes: [RDB_TYPE.sortedSet, RDB_TYPE.sortedSet2, RDB_TYPE.sortedSetZiplist, RDB_TYPE.sortedSetListpack],
  open: (arena, hasher, limits) => new SortedSets(arena, hasher, limits),
  writer: (blocks, out) => new SortedSetWriter(blocks, out),
  read(rdbType, from, sink) {
    if (rdbType === RDB_TYPE.sortedSetListpack) readSortedSetListpack(sink, from);
    else if (rdbType === RDB_TYPE.sortedSetZiplist) readSortedSetZiplist(sink, from);
    else readSortedSet(sink, from, rdbType === RDB_TYPE.sortedSet2);
  },
  readInSteps: (rdbType, from, sink) => (rdbType === RDB_TYPE.sortedSet2 ? readScoredMembers(sink, from) : null),
  skip(rdbType, from) {
    if (rdbType === RDB_TYPE.sortedSetListpack || rdbType === RDB_TYPE.sortedSetZiplist) return from.skipString();
    for (let left = from.length(); left > 0; left--) {
      from.skipString();
      if (rdbType === RDB_TYPE.sortedSet2) from.double();
      else from.doubleText();
    }
  },
  copy: (encoding) => (encoding === COMPACT ? 'block' : memberCopier),
  clone: (from, { root, encoding }, sink) => (encoding === COMPACT ? null : cloneIndex(from, root, sink)),
  digest: addSortedSet,
  defragment: (ks, root, encoding, mover) => encoding !== COMPACT && ks.values.sortedSets.index.defragment(root, mover),
};

class SortedSetWriter implements StructureWriter {
  private readonly blocks: BlockView;
  private readonly tree: TreeWalk;
  private readonly out: RdbWriter;

  constructor(blocks: BlockView, out: RdbWriter) {
    this.blocks = blocks.another();
    this.tree = new TreeWalk(blocks.another());
    this.out = out;
  }

  rdbType(_root: Handle, encoding: number): number {
    return encoding === COMPACT ? RDB_TYPE.sortedSetListpack : RDB_TYPE.sortedSet2;
  }

  begin(root: Handle, encoding: number): boolean {
    const { blocks, tree, out } = this;
    if (encoding === COMPACT) {
      writeCompactList(blocks, out, root);
      return false;
    }
    blocks.open(root);
    tree.start(blocks.i32[(blocks.byte >> 2) + 1] as Handle);
    out.length(tree.count);
    return true;
  }

  step(budget: number): boolean {
    const { blocks, tree, out } = this;
    while (budget-- > 0) {
      const entry = tree.next();
      if (entry === 0) return false;
      blocks.open(entry);
      const start = blocks.byte + MEMBER_AT;
      out.string(blocks.buf, start, start + (blocks.i32[(blocks.byte >> 2) + 1] & KEY_BYTES_MASK));
      out.double(blocks.view.getFloat64(blocks.byte + SCORE_AT, true));
    }
    return true;
  }
}

function* cloneIndex(from: Keyspace, root: Handle, sink: ValueSink): Generator<void> {
  const { arena, values } = sink.ks;
  const { index } = values.sortedSets;
  sink.reserve(0);
  values.sortedSets.create(Number.POSITIVE_INFINITY, 0);
  sink.keep(values.sortedSets);
  const tree = index.treeOf(sink.root);
  const scoreOf = (entry: Handle): number => index.scoreOf(entry);
  const walk = new TreeWalk(new LiveView(from.arena));
  walk.start(from.values.sortedSets.index.treeOf(root));
  yield* new TableCopy(from.arena, arena, index.table, index.tableOf(sink.root)).steps(walk, {
    bytesOf: (entry) => from.arena.blockBytes(entry),
    copyAll(entries, bytes) {
      sink.reserve(bytes);
      copyBlocks(from.arena, entries, arena);
      index.tree.appendAll(tree, entries, scoreOf);
    },
  });
}

function memberCopier({ values: { sortedSets } }: Keyspace): CopyBuilder {
  return (from, copy) => {
    if (copy.root === 0) {
      from.length();
      sortedSets.create(Number.POSITIVE_INFINITY, 0);
      copy = sortedSets;
    }
    for (; from.pos < from.end; copy = sortedSets) {
      from.string();
      sortedSets.add(copy.root, copy.encoding, from.sBuf, from.sStart, from.sEnd, from.double(), ADD_FLAG.onlyNew);
    }
    return copy;
  };
}

function addSortedSet(digest: Buffer, ks: Keyspace, h: Handle): void {
  const sets = ks.values.sortedSets;
  for (let more = sets.seekRank(ks.structure(h), ks.encodingOf(h), 0); more; more = sets.next()) {
    sets.loadElement();
    const element = Buffer.alloc(DIGEST_BYTES);
    mixInto(element, sets.mBuf.subarray(sets.mStart, sets.mEnd));
    mixInto(element, Buffer.from(formatG17(sets.score), 'latin1'));
    xorInto(digest, element);
  }
}
