/** Writes lists and sets to RDB, in steps, through a view of their blocks. */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { CompactWalk } from '../../types/encodings/compact-walk.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import { decompressAt, isCompressedAt } from '../../types/lists/compressed-nodes.ts';
import { LIST_NODE, LIST_NODE_LEAD_BYTES } from '../../types/lists/list-nodes.ts';
import { LIST_ENCODING } from '../../types/lists/list-value.ts';
import { QUICK_ROOT } from '../../types/lists/quick-list.ts';
import { SET_ENCODING } from '../../types/sets/set-value.ts';
import { RDB_TYPE } from './rdb-types.ts';

const MEMBER_BYTES_MASK = 0xffffff;
/** The offset of the member in a set's entry; see set-value.ts. */
const MEMBER_AT = 8;
/** The kind of list node that holds a compact list. */
const PACKED_NODE = 2;
const INT_SET_HEADER_BYTES = 8;
/** This count in the header of a compact list means that the number of elements is unknown. */
const UNKNOWN_COUNT = 65535;

/** Writes one list or set at a time: a `begin` method, then its `step` method until that returns false. */
export class RdbListSetWriter {
  private readonly blocks: BlockView;
  private readonly out: RdbWriter;
  private readonly table: TableWalk;
  private readonly walk = new CompactWalk();
  /** The next node to write, or 0. */
  private node: Handle = 0;

  constructor(blocks: BlockView, out: RdbWriter) {
    this.blocks = blocks;
    this.out = out;
    this.table = new TableWalk(blocks.another());
  }

  /** Begins a list. Returns true if `listStep` must write its nodes. */
  beginList(root: Handle, encoding: number): boolean {
    const { blocks, out } = this;
    if (encoding === LIST_ENCODING.compact) {
      out.length(1);
      blocks.open(root);
      this.listNode(blocks.byte);
      return false;
    }
    blocks.open(root);
    const at = blocks.byte >> 2;
    this.node = blocks.i32[at + QUICK_ROOT.first] as Handle;
    out.length(blocks.i32[at + QUICK_ROOT.nodes]);
    return true;
  }

  /** Writes the compact list at `start` of the open block. No file contains the compressed form of a node. */
  private listNode(start: number): void {
    const { blocks, out } = this;
    out.length(PACKED_NODE);
    if (!isCompressedAt(blocks.buf, start))
      return out.string(blocks.buf, start, start + blocks.view.getUint32(start, true));
    const plain = decompressAt(blocks.view, start);
    out.string(plain.buf, plain.start, plain.end);
  }

  /** Writes nodes with about `budget` elements. Returns true while there are more. */
  listStep(budget: number): boolean {
    const { blocks } = this;
    for (; this.node !== 0 && budget > 0; budget -= 16) {
      blocks.open(this.node);
      const words = blocks.byte >> 2;
      this.listNode(blocks.byte + LIST_NODE_LEAD_BYTES + blocks.i32[words + LIST_NODE.gap]);
      this.node = blocks.i32[words + LIST_NODE.next] as Handle;
    }
    return this.node !== 0;
  }

  setType(encoding: number): number {
    return encoding === SET_ENCODING.integers ? RDB_TYPE.setIntset : RDB_TYPE.set;
  }

  /** Begins a set. Returns true if `setStep` must write its members. */
  beginSet(root: Handle, encoding: number): boolean {
    const { blocks, out, table } = this;
    if (encoding === SET_ENCODING.table) {
      table.start(root);
      out.length(table.count);
      return true;
    }
    blocks.open(root);
    const start = blocks.byte;
    if (encoding === SET_ENCODING.integers) {
      const width = blocks.view.getUint32(start, true);
      const count = blocks.view.getUint32(start + 4, true);
      out.string(blocks.buf, start, start + INT_SET_HEADER_BYTES + width * count);
      return false;
    }
    // Redis before 7.2 cannot read sets as listpacks.
    const { walk } = this;
    let count = walk.begin(blocks.buf, start);
    if (count === UNKNOWN_COUNT) for (count = 0; walk.next();) count++;
    out.length(count);
    for (walk.begin(blocks.buf, start); walk.next();) out.string(walk.vBuf, walk.vStart, walk.vEnd);
    return false;
  }

  setStep(budget: number): boolean {
    const { blocks, out, table } = this;
    while (budget-- > 0) {
      const entry = table.next();
      if (entry === 0) return false;
      blocks.open(entry);
      const start = blocks.byte + MEMBER_AT;
      out.string(blocks.buf, start, start + (blocks.i32[(blocks.byte >> 2) + 1] & MEMBER_BYTES_MASK));
    }
    return true;
  }
}
