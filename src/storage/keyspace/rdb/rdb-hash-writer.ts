/** Writes the fields of large hashes to RDB, through a view of their blocks. Layout of the blocks: hash-fields.ts. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import {
  FIELD_AT,
  FIELD_BYTES_MASK,
  HAS_EXPIRY,
  LARGE,
  TIMED_FIELD_AT,
  WORD_EXPIRY_HIGH,
  WORD_EXPIRY_LOW,
  WORD_META,
  WORD_VALUE,
} from '../../types/hashes/hash-fields.ts';
import { NO_VALKEY_EXPIRY, RDB_TYPE } from './rdb-types.ts';

const TWO_32 = 4294967296;
/** The word of a root block that holds the heap of its fields. The words of a heap are described in expiry-heap.ts. */
const ROOT_HEAP = 1;
const HEAP_DIRECTORY = 1;
const HEAP_DIRECTORY_PAGES = 2;

/** Writes one large hash at a time: `begin`, then `step` until it returns false. */
export class RdbHashWriter {
  private readonly blocks: BlockView;
  private readonly out: RdbWriter;
  private readonly table: TableWalk;
  private form: number = RDB_TYPE.hash;
  /** The earliest expiry time of a field, unix ms. */
  private earliest = 0;

  constructor(blocks: BlockView, out: RdbWriter) {
    this.blocks = blocks;
    this.out = out;
    this.table = new TableWalk(blocks.another());
  }

  /**
   * Begins a hash. `root` is the table of fields or, with `isTimed`, the root block of a hash whose fields have expiry
   * times. `form` is the RDB_TYPE; rdb-hash-reader.ts describes them.
   */
  begin(root: Handle, isTimed: boolean, form: number): void {
    const { blocks, out } = this;
    this.form = form;
    let table = root;
    if (isTimed) {
      blocks.open(root);
      table = blocks.i32[blocks.byte >> 2] as Handle;
    }
    if (form === RDB_TYPE.hashWithExpiries) {
      this.earliest = this.firstExpiry(blocks.i32[(blocks.byte >> 2) + ROOT_HEAP] as Handle);
      out.millis(this.earliest);
    }
    this.table.start(table);
    out.length(this.table.count);
  }

  /** Returns the earliest expiry time of a heap: the first number of its first page. */
  private firstExpiry(heap: Handle): number {
    const { blocks } = this;
    blocks.open(heap);
    const w = blocks.byte >> 2;
    const directory = blocks.i32[w + HEAP_DIRECTORY] as Handle;
    const isPage = blocks.i32[w + HEAP_DIRECTORY_PAGES] === 0;
    blocks.open(directory);
    if (!isPage) blocks.open(blocks.i32[blocks.byte >> 2] as Handle);
    return blocks.view.getFloat64(blocks.byte, true);
  }

  /** Writes up to `budget` more fields. Returns true while there are more. */
  step(budget: number): boolean {
    while (budget-- > 0) {
      const entry = this.table.next();
      if (entry === 0) return false;
      this.field(entry);
    }
    return true;
  }

  private field(entry: Handle): void {
    const { blocks, out } = this;
    blocks.open(entry);
    const { i32 } = blocks;
    const w = blocks.byte >> 2;
    const meta = i32[w + WORD_META];
    const has = (meta & HAS_EXPIRY) !== 0;
    const valueBytes = i32[w + WORD_VALUE];
    const expiry = has ? i32[w + WORD_EXPIRY_HIGH] * TWO_32 + (i32[w + WORD_EXPIRY_LOW] >>> 0) : NO_VALKEY_EXPIRY;
    if (this.form === RDB_TYPE.hashWithExpiries) out.length(has ? expiry - this.earliest + 1 : 0);
    const start = blocks.byte + (has ? TIMED_FIELD_AT : FIELD_AT);
    let value = start + (meta & FIELD_BYTES_MASK);
    out.string(blocks.buf, start, value);
    if ((meta & LARGE) !== 0) {
      blocks.open(i32[(value + 3) >> 2] as Handle);
      value = blocks.byte;
    }
    out.string(blocks.buf, value, value + valueBytes);
    if (this.form === RDB_TYPE.hashOfValkey) out.millis(expiry);
  }
}
