/** Writes streams to RDB in steps, through a view of their blocks. */
import type { Handle, WordIn } from '../../../../native-free-shm/memory/handle.ts';
import type { BlockView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { TreeWalk } from '../../../../native-free-shm/tables/tree-walk.ts';
import { MAX_INT64 } from '../../../resp/numbers.ts';
import type { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import {
  MAX_DELIVERY_COUNT,
  PENDING_CONSUMER,
  PENDING_HIGHS,
  PENDING_MS_LOW,
  PENDING_TIMES_LOW,
} from '../../types/streams/pending-entry.ts';
import {
  CONSUMER_ACTIVE_F64,
  CONSUMER_NAME_AT,
  CONSUMER_OWN,
  CONSUMER_SEEN_F64,
  GROUP_CONSUMERS,
  GROUP_ENTRIES_READ,
  GROUP_LAST_ID,
  GROUP_NAME_AT,
} from '../../types/streams/stream-group.ts';
import { NODE_LEAD_BYTES } from '../../types/streams/stream-node.ts';
import { GROUP_BY_TIME, GROUP_NACKED, GROUP_PENDING } from '../../types/streams/stream-pending.ts';
import {
  DUPLICATES_F64,
  FIRST_PRODUCER,
  ID_OF_ENTRY,
  IDS_ADDED_F64,
  NEXT_ID,
  NEXT_PRODUCER,
  NO_PRODUCERS,
  PRODUCER_FIRST_ID,
  PRODUCER_IDS,
  PRODUCER_NAME_AT,
  PRODUCERS_DURATION,
  PRODUCERS_MAX_IDS,
  PRODUCERS_TABLE,
} from '../../types/streams/stream-producers.ts';
import {
  STREAM_ENTRIES_ADDED,
  STREAM_FIRST_ID,
  STREAM_GROUPS,
  STREAM_LAST_ID,
  STREAM_LENGTH_F64,
  STREAM_MAX_DELETED_ID,
  STREAM_NODES,
  STREAM_PRODUCERS,
} from '../../types/streams/stream-value.ts';
import { ActiveTimes } from './active-times.ts';
import { RDB_TYPE } from './rdb-types.ts';

const NAME_BYTES_MASK = 0xffffff;
const ID_BYTES = 16;
const TWO_32 = 4294967296;
/** The cost of writing one node, in elements of the step budget. */
const ELEMENTS_PER_NODE = 32;

/** Writes one stream at a time: `begin`, then `step` until it returns false. */
export class RdbStreamWriter {
  /** The active times that the form of the stream has omitted so far, or null. */
  private activeTimes: ActiveTimes | null = null;
  private readonly blocks: BlockView;
  private readonly out: RdbWriter;
  private readonly tree: TreeWalk;
  private readonly groups: TableWalk;
  private readonly consumers: TableWalk;
  private readonly id = Buffer.alloc(ID_BYTES);
  private root: Handle = 0;
  private form: number = RDB_TYPE.streamListpacks2;
  /** Writes what follows the nodes. It is null while there are nodes to write. */
  private rest: Generator<void> | null = null;

  constructor(blocks: BlockView, out: RdbWriter) {
    this.blocks = blocks;
    this.out = out;
    this.tree = new TreeWalk(blocks.another());
    this.groups = new TableWalk(blocks.another());
    this.consumers = new TableWalk(blocks.another());
  }

  /**
   * Returns true if a stream has producers or nacked entries, which only the RDB type of Redis 8.8 can fully represent.
   */
  isRich(root: Handle): boolean {
    const { blocks, groups } = this;
    blocks.open(root);
    if (this.word(STREAM_PRODUCERS) !== 0) return true;
    groups.start(this.word(STREAM_GROUPS));
    for (let group = groups.next(); group !== 0; group = groups.next()) {
      blocks.open(group);
      if (this.word(GROUP_NACKED) > 0) return true;
    }
    return false;
  }

  /** Begins a stream. `form` is its RDB_TYPE: `streamListpacks2`, 3 or 5. */
  begin(root: Handle, form: number): void {
    this.root = root;
    this.form = form;
    this.rest = this.activeTimes = null;
    this.blocks.open(root);
    this.tree.start(this.word(STREAM_NODES));
    this.out.length(this.tree.count);
  }

  /** Writes nodes, and after the last one everything else. Returns true while there is more. */
  step(budget: number): boolean {
    const { blocks, out, tree } = this;
    for (; budget > 0 && this.rest === null; budget -= ELEMENTS_PER_NODE) {
      const node = tree.next();
      if (node === 0) {
        this.rest = this.afterNodes();
        break;
      }
      blocks.open(node);
      this.loadId(0);
      out.string(this.id, 0, ID_BYTES);
      const start = blocks.byte + NODE_LEAD_BYTES;
      out.string(blocks.buf, start, start + blocks.view.getUint32(start, true));
    }
    for (; budget > 0; budget--) if (this.rest!.next().done) return false;
    return true;
  }

  /** Returns a word of the open block. */
  private word<Field extends number>(index: Field): WordIn<Field> {
    return this.blocks.i32[(this.blocks.byte >> 2) + index] as WordIn<Field>;
  }

  /** Loads the id at a word of the open block, big-endian. */
  private loadId(index: number): void {
    for (let i = 0; i < 4; i++) this.id.writeInt32BE(this.word(index + i), i * 4);
  }

  /** Writes the id at a word of the open block as two numbers. */
  private idNumbers(index: number): void {
    this.loadId(index);
    this.out.bigLength(this.id.readBigUInt64BE(0));
    this.out.bigLength(this.id.readBigUInt64BE(8));
  }

  /** Writes two words of the open block, low first, as one number. */
  private number64(index: number): void {
    this.out.bigLength(((BigInt(this.word(index + 1)) & 0xffffffffn) << 32n) | BigInt(this.word(index) >>> 0));
  }

  /** Yields after each pending entry, consumer and producer. The latch may be released then, so no block stays open. */
  private *afterNodes(): Generator<void> {
    const { blocks, out, groups } = this;
    blocks.open(this.root);
    out.length(blocks.view.getFloat64(blocks.byte + STREAM_LENGTH_F64 * 8, true));
    this.idNumbers(STREAM_LAST_ID);
    this.idNumbers(STREAM_FIRST_ID);
    this.idNumbers(STREAM_MAX_DELETED_ID);
    this.number64(STREAM_ENTRIES_ADDED);
    groups.start(this.word(STREAM_GROUPS));
    out.length(groups.count);
    for (let group = groups.next(); group !== 0; group = groups.next()) yield* this.group(group);
    if (this.form === RDB_TYPE.streamListpacks5) yield* this.producers();
    this.activeTimes?.writeTo(out);
  }

  /** Returns the name at a byte of the open block. */
  private nameAt(at: number): [buf: Buffer, start: number, end: number] {
    const { blocks } = this;
    const start = blocks.byte + at;
    return [blocks.buf, start, start + (this.word(1) & NAME_BYTES_MASK)];
  }

  private name(at: number): void {
    this.out.string(...this.nameAt(at));
  }

  private *group(group: Handle): Generator<void> {
    const { blocks, out, consumers } = this;
    blocks.open(group);
    this.name(GROUP_NAME_AT);
    this.idNumbers(GROUP_LAST_ID);
    this.number64(GROUP_ENTRIES_READ);
    const pending = this.word(GROUP_PENDING);
    const table = this.word(GROUP_CONSUMERS);
    const byTime = this.word(GROUP_BY_TIME);
    const nacked = this.word(GROUP_NACKED);
    yield* this.pending(pending, true);
    // Older RDB types require a consumer for every pending entry, so nacked entries are assigned to a placeholder
    // consumer.
    const placeholder = nacked > 0 && this.form !== RDB_TYPE.streamListpacks5 ? this.unusedName(table) : null;
    consumers.start(table);
    out.length(consumers.count + (placeholder === null ? 0 : 1));
    if (placeholder !== null) {
      out.stringText(placeholder);
      out.millis(0);
      if (this.form !== RDB_TYPE.streamListpacks2) out.millis(0);
      yield* this.nacked(byTime, nacked);
    }
    let hasActiveTimes = false;
    for (let consumer = consumers.next(); consumer !== 0; consumer = consumers.next()) {
      blocks.open(consumer);
      this.name(CONSUMER_NAME_AT);
      const seenMs = blocks.view.getFloat64(blocks.byte + CONSUMER_SEEN_F64 * 8, true);
      const activeMs = blocks.view.getFloat64(blocks.byte + CONSUMER_ACTIVE_F64 * 8, true);
      out.millis(seenMs);
      if (this.form !== RDB_TYPE.streamListpacks2) out.millis(activeMs);
      else if (activeMs !== seenMs && out.takesAuxFields) {
        this.activeTimes ??= new ActiveTimes();
        blocks.open(group);
        if (!hasActiveTimes) this.activeTimes.addGroup(...this.nameAt(GROUP_NAME_AT));
        hasActiveTimes = true;
        blocks.open(consumer);
        this.activeTimes.addConsumer(...this.nameAt(CONSUMER_NAME_AT), activeMs);
      }
      yield* this.pending(this.word(CONSUMER_OWN), false);
      yield;
    }
    if (this.form === RDB_TYPE.streamListpacks5) yield* this.nacked(byTime, nacked);
  }

  /** Returns a name that no consumer in the table has. */
  private unusedName(table: Handle): string {
    const { blocks, consumers } = this;
    const names = new Set<string>();
    consumers.start(table);
    for (let consumer = consumers.next(); consumer !== 0; consumer = consumers.next()) {
      blocks.open(consumer);
      const [buf, start, end] = this.nameAt(CONSUMER_NAME_AT);
      names.add(buf.toString('latin1', start, end));
    }
    let name = 'nacked';
    for (let n = 2; names.has(name); n++) name = `nacked-${n}`;
    return name;
  }

  /** Writes the ids of the nacked entries, which are the first `count` entries of the tree `byTime`. */
  private *nacked(byTime: Handle, count: number): Generator<void> {
    const { blocks, out, tree } = this;
    out.length(count);
    tree.start(byTime);
    for (let left = count; left > 0; left--) {
      blocks.open(tree.next());
      this.loadId(0);
      out.raw(this.id, 0, ID_BYTES);
      yield;
    }
  }

  private *producers(): Generator<void> {
    const { blocks, out } = this;
    blocks.open(this.root);
    const root = this.word(STREAM_PRODUCERS);
    if (root === 0) {
      for (const number of NO_PRODUCERS) out.length(number);
      return;
    }
    blocks.open(root);
    out.length(this.word(PRODUCERS_DURATION));
    out.length(this.word(PRODUCERS_MAX_IDS));
    const totals = [IDS_ADDED_F64, DUPLICATES_F64].map((at) => blocks.view.getFloat64(blocks.byte + at * 8, true));
    let producer = this.word(FIRST_PRODUCER);
    this.consumers.start(this.word(PRODUCERS_TABLE));
    out.length(this.consumers.count);
    while (producer !== 0) {
      producer = this.producer(producer);
      yield;
    }
    for (const total of totals) out.length(total);
  }

  /** Writes a producer and its ids; returns the next one. */
  private producer(producer: Handle): Handle {
    const { blocks, out } = this;
    blocks.open(producer);
    this.name(PRODUCER_NAME_AT);
    const next = this.word(NEXT_PRODUCER);
    let id = this.word(PRODUCER_FIRST_ID);
    this.consumers.start(this.word(PRODUCER_IDS));
    out.length(this.consumers.count);
    while (id !== 0) {
      blocks.open(id);
      this.name(PRODUCER_NAME_AT);
      this.idNumbers(ID_OF_ENTRY);
      id = this.word(NEXT_ID);
    }
    return next;
  }

  /** Writes the ids of pending entries; with `whole`, also their delivery times and counts. */
  private *pending(root: Handle, whole: boolean): Generator<void> {
    const { blocks, out, tree } = this;
    tree.start(root);
    out.length(tree.count);
    for (let entry = tree.next(); entry !== 0; entry = tree.next()) {
      blocks.open(entry);
      this.loadId(0);
      out.raw(this.id, 0, ID_BYTES);
      if (whole) this.delivery();
      yield;
    }
  }

  /** Writes the delivery time and count of the open pending entry. */
  private delivery(): void {
    const { out } = this;
    const highs = this.word(PENDING_HIGHS);
    const isNacked = this.word(PENDING_CONSUMER) === 0;
    out.millis(isNacked ? 0 : (highs & 0xffff) * TWO_32 + (this.word(PENDING_MS_LOW) >>> 0));
    const times = (highs >>> 16) * TWO_32 + (this.word(PENDING_TIMES_LOW) >>> 0);
    if (times === MAX_DELIVERY_COUNT) out.bigLength(MAX_INT64);
    else out.length(times);
  }
}
