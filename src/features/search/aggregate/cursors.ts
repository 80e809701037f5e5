/**
 * The FT.AGGREGATE cursors, shared by all threads. A cursor stores the remaining rows of a fully computed result, so
 * reading it needs neither the index nor the thread that created it. Cursors are stored in the index arena of
 * CURSOR_SHARD and count towards maxmemory. All methods require that shard's latch.
 *
 *   table   MAX_CURSORS slots of doubles (SLOT); a free slot has id 0. Allocated only while there are cursors
 *   block   | next block | offset of the first unread row | end | rows of a page (row-pages.ts) … |
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { KeyIndex } from '../../../storage/keyspace/key-index.ts';
import type { Catalog } from '../definitions/catalog.ts';
import { SearchError } from '../search-error.ts';
import { MAX_CURSORS } from '../search-settings.ts';
import { copyRows } from './row-pages.ts';

export const CURSOR_SHARD = 0;
/** The maximum total size of the rows of all cursors. */
const MAX_CURSOR_BYTES = 256 * 2 ** 20;
/**
 * The maximum share of maxmemory that cursors may use. Without this limit, a read-only user could evict all keys or
 * block all writes.
 */
const MAX_MEMORY_SHARE = 0.1;
/** A read stops after the page that brings its reply to this size, because the rows are copied under the latch. */
const MAX_READ_BYTES = 4 * 2 ** 20;
const OUT_OF_MEMORY = 'OOM not enough memory to store the cursor';
const SLOT = {
  id: 0,
  indexId: 1,
  resp: 2,
  count: 3,
  total: 4,
  idleMs: 5,
  expiryMs: 6,
  bytes: 7,
  first: 8,
  last: 9,
} as const;
const SLOT_DOUBLES = 10;
const TABLE_BYTES = MAX_CURSORS * SLOT_DOUBLES * 8;
const BLOCK = { next: 0, offset: 4, end: 8 } as const;
const HEADER_BYTES = 12;

/**
 * The metadata of a cursor. `count` is the default number of rows per read, and `total` is the query's row count before
 * LIMIT.
 */
export type CursorMetadata = Readonly<Record<'id' | 'indexId' | 'resp' | 'count' | 'total' | 'idleMs', number>>;

/** A view of one slot of the cursor table. Valid only while the latch is held. */
export type Cursor = Float64Array;

/** Returns one metadata field of a cursor. */
export function cursorField(cursor: Cursor, name: keyof CursorMetadata): number {
  return cursor[SLOT[name]];
}

/**
 * Frees the cursors whose index is no longer in the catalog and, if `nowMs` is given, the expired cursors. Must be
 * called before an index is created, because an identical definition gets the same index id again. Requires the latch
 * of CURSOR_SHARD.
 */
export function freeEndedCursors(memory: KeyIndex, catalog: Catalog, nowMs = Number.NEGATIVE_INFINITY): void {
  if (memory.cursorRoot === 0) return;
  const ids = new Set(Array.from(catalog.entries.values(), ({ id }) => id));
  new Cursors(memory, nowMs).sweep((id) => ids.has(id));
}

/** Access to the cursor table. Create a new instance for each latch acquisition. `nowMs` is monotonic time. */
export class Cursors {
  private readonly memory: KeyIndex;
  private readonly nowMs: number;

  constructor(memory: KeyIndex, nowMs: number) {
    this.memory = memory;
    this.nowMs = nowMs;
  }

  /** Returns the slots whose id passes the test. */
  private slots(wants: (id: number) => boolean, max = MAX_CURSORS): Cursor[] {
    const { arena, cursorRoot } = this.memory;
    if (cursorRoot === 0) return [];
    const { buffer, byteOffset } = arena.bytesOf(cursorRoot, TABLE_BYTES);
    const table = new Float64Array(buffer, byteOffset, MAX_CURSORS * SLOT_DOUBLES);
    const found: Cursor[] = [];
    for (let at = 0; at < table.length && found.length < max; at += SLOT_DOUBLES)
      if (wants(table[at + SLOT.id])) found.push(table.subarray(at, at + SLOT_DOUBLES));
    return found;
  }

  private all(): Cursor[] {
    return this.slots((id) => id !== 0);
  }

  /** Returns the id of the index of each cursor that has not expired. */
  indexIds(): number[] {
    return this.all()
      .filter((cursor) => cursor[SLOT.expiryMs] > this.nowMs)
      .map((cursor) => cursor[SLOT.indexId]);
  }

  /**
   * Returns the cursor with this id and renews its idle timeout. Returns undefined if it does not exist or has expired.
   */
  find(id: number): Cursor | undefined {
    const [cursor] = this.slots((other) => other === id && id !== 0, 1);
    if (cursor === undefined || cursor[SLOT.expiryMs] <= this.nowMs) return undefined;
    cursor[SLOT.expiryMs] = this.nowMs + cursor[SLOT.idleMs];
    return cursor;
  }

  /**
   * Creates a cursor to which the caller will append `bytes` bytes of pages. `maxmemory` is 0 if there is no limit.
   * Throws SearchError if a memory or cursor limit is reached, including `maxPerIndex`.
   */
  open(metadata: CursorMetadata, bytes: number, maxmemory: number, maxPerIndex: number): void {
    const { memory } = this;
    this.sweep(() => true);
    const all = this.all();
    if (all.filter((cursor) => cursor[SLOT.indexId] === metadata.indexId).length >= maxPerIndex)
      throw new SearchError(`INDEX_CURSOR_LIMIT of ${maxPerIndex} has been reached for an index`);
    if (all.length === MAX_CURSORS) throw new SearchError(`Too many cursors: at most ${MAX_CURSORS} can be open`);
    const maxBytes = Math.min(MAX_CURSOR_BYTES, maxmemory * MAX_MEMORY_SHARE || MAX_CURSOR_BYTES);
    if (all.reduce((sum, cursor) => sum + cursor[SLOT.bytes], bytes) > maxBytes)
      throw new SearchError('OOM the open cursors need too much memory');
    if (memory.cursorRoot === 0) {
      if (!memory.arena.reserve(TABLE_BYTES)) throw new SearchError(OUT_OF_MEMORY);
      memory.cursorRoot = memory.arena.allocateZeroed(TABLE_BYTES);
    }
    const [cursor] = this.slots((id) => id === 0, 1);
    for (const [name, value] of Object.entries(metadata)) cursor[SLOT[name as keyof CursorMetadata]] = value;
    cursor[SLOT.bytes] = bytes;
    cursor[SLOT.expiryMs] = this.nowMs + metadata.idleMs;
  }

  private header(block: Handle): Buffer {
    return this.memory.arena.bytesOf(block, HEADER_BYTES);
  }

  /** Copies a page of rows to the end of a cursor. If memory is exhausted, frees the cursor and throws SearchError. */
  append(cursor: Cursor, page: Buffer): void {
    const { arena } = this.memory;
    const end = HEADER_BYTES + page.length;
    if (!arena.reserve(end)) {
      this.clear(cursor);
      throw new SearchError(OUT_OF_MEMORY);
    }
    const block = arena.allocate(end);
    const bytes = arena.bytesOf(block, end);
    bytes.writeInt32LE(0, BLOCK.next);
    bytes.writeInt32LE(HEADER_BYTES, BLOCK.offset);
    bytes.writeInt32LE(end, BLOCK.end);
    page.copy(bytes, HEADER_BYTES);
    if (cursor[SLOT.first] === 0) cursor[SLOT.first] = block;
    else this.header(cursor[SLOT.last] as Handle).writeInt32LE(block, BLOCK.next);
    cursor[SLOT.last] = block;
  }

  /**
   * Moves up to `count` rows to `out` and returns how many were moved. If fewer than `count` remained, closes the
   * cursor, which sets its id to 0. As in Redis, a read that exactly exhausts the rows is therefore followed by an
   * empty read.
   */
  read(cursor: Cursor, count: number, out: ReplyWriter): number {
    let rows = 0;
    while (rows < count && cursor[SLOT.first] !== 0 && out.pos < MAX_READ_BYTES) {
      const header = this.header(cursor[SLOT.first] as Handle);
      const [offset, end] = [header.readInt32LE(BLOCK.offset), header.readInt32LE(BLOCK.end)];
      const page = this.memory.arena.bytesOf(cursor[SLOT.first] as Handle, end).subarray(offset);
      const [copied, bytes] = copyRows(page, count - rows, out);
      rows += copied;
      cursor[SLOT.bytes] -= bytes;
      header.writeInt32LE(offset + bytes, BLOCK.offset);
      if (bytes === page.length) this.freeFirst(cursor);
    }
    if (cursor[SLOT.first] === 0 && rows < count) this.clear(cursor);
    return rows;
  }

  private freeFirst(cursor: Cursor): void {
    const block = cursor[SLOT.first] as Handle;
    cursor[SLOT.first] = this.header(block).readInt32LE(BLOCK.next);
    this.memory.arena.release(block);
  }

  /** Frees a cursor's rows and slot. The table itself is freed by the next `sweep` if it is empty. */
  clear(cursor: Cursor): void {
    while (cursor[SLOT.first] !== 0) this.freeFirst(cursor);
    cursor.fill(0);
  }

  /** Frees the cursors that have expired or whose index is gone. */
  sweep(hasIndex: (id: number) => boolean): void {
    const { memory } = this;
    for (const cursor of this.all())
      if (cursor[SLOT.expiryMs] <= this.nowMs || !hasIndex(cursor[SLOT.indexId])) this.clear(cursor);
    if (memory.cursorRoot === 0 || this.slots((id) => id !== 0, 1).length > 0) return;
    memory.arena.release(memory.cursorRoot);
    memory.cursorRoot = 0;
  }
}
