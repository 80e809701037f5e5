/**
 * The effects of writes on the graphs of one arena (graph-layout.ts): a write allocates the neighbor lists of a row and
 * marks the row as pending. HnswBuilder inserts the row later. The shard's latch must be held.
 */
import { threadId } from 'node:worker_threads';
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { doubleIndex, type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { BlockMover } from '../../../native-free-shm/tables/block-mover.ts';
import { NO_KEY } from '../../storage/keyspace/key-accounts.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import {
  ALL_ROWS,
  defaultLevelOf,
  GRAPH,
  GRAPH_BYTES,
  GRAPH_GROUP_BYTES,
  GROUP,
  GROUP_ROWS,
  GROUP_SHIFT,
  GROUP_WORDS,
  type GraphOptions,
  groupBytesFor,
  MAX_EF_CONSTRUCTION,
  MAX_LEVEL,
  rowInLayer,
} from './graph-layout.ts';

/**
 * A repair sweep, which looks for rows with many stale links, starts when one in this many linked rows was removed or
 * replaced.
 */
const ROWS_PER_LOSS = 8;
/** A mask of the lower bit of each 2-bit generation in a word. */
const LOW_BITS = 0x55555555;

/** The number of graphs that this thread has created. */
let serial = 0;

/**
 * Operates on graphs, which are identified by the handles of their blocks. Defragmentation never moves those blocks.
 */
export class RowGraphs {
  readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /**
   * Returns an upper bound for the bytes that `put` allocates for a row. With graph 0 the result includes creating the
   * graph and adding all earlier rows.
   */
  growthBytes(graph: Handle, m: number, row: number): number {
    const group = row >> GROUP_SHIFT;
    const directory = graph !== 0 && group < this.directorySlots(graph) ? 0 : directoryBytesFor(group);
    const groups = graph === 0 ? FEATURE_THRESHOLDS.minGraphRows / GROUP_ROWS + 1 : 1;
    return GRAPH_BYTES + directory + groups * groupBytesFor(m, MAX_LEVEL);
  }

  /** Creates an empty graph over a table, and adds it to the arena's list. The directory is large enough for `row`. */
  create(table: Handle, { m, efConstruction }: GraphOptions, row: number): Handle {
    const { arena } = this;
    const graph = arena.allocateZeroed(GRAPH_BYTES);
    this.arena.changeWord(graph, GRAPH.thread, threadId);
    this.arena.changeWord(graph, GRAPH.serial, ++serial);
    this.arena.changeWord(graph, GRAPH.table, table);
    this.arena.changeWord(graph, GRAPH.m, m);
    this.setEfConstruction(graph, efConstruction);
    this.arena.changeWord(graph, GRAPH.directory, arena.allocateZeroed(directoryBytesFor(row >> GROUP_SHIFT)));
    this.arena.changeWord(graph, GRAPH.next, arena.anchor);
    if (arena.anchor !== 0) this.arena.changeWord(arena.anchor, GRAPH.previous, graph);
    arena.anchor = graph;
    return graph;
  }

  /** Sets efConstruction for future insertions. The value is clamped to the range from M to MAX_EF_CONSTRUCTION. */
  setEfConstruction(graph: Handle, efConstruction: number): void {
    this.arena.changeWord(
      graph,
      GRAPH.efConstruction,
      Math.min(MAX_EF_CONSTRUCTION, Math.max(efConstruction, this.arena.word(graph, GRAPH.m))),
    );
  }

  /** Records that a row was added or overwritten: advances its generation and marks it as pending. */
  put(graph: Handle, row: number): void {
    const group = row >> GROUP_SHIFT;
    if (group >= this.directorySlots(graph)) this.growDirectory(graph, group);
    if (group >= this.arena.word(graph, GRAPH.groups)) this.arena.changeWord(graph, GRAPH.groups, group + 1);
    const directory = this.arena.word(graph, GRAPH.directory);
    const at = group * GROUP_WORDS;
    if (this.arena.word(directory, at + GROUP.block) === 0) {
      const bytes = groupBytesFor(this.arena.word(graph, GRAPH.m), defaultLevelOf(rowInLayer(1, group)));
      this.replaceBlock(graph, group, this.arena.allocateZeroed(bytes));
    }
    this.forget(graph, row);
    const place = row % GROUP_ROWS;
    const generations = this.arena.word(directory, at + GROUP.generations);
    this.arena.changeWord(directory, at + GROUP.generations, nextGenerations(generations, 1 << (2 * place)));
    this.add(directory, at + GROUP.present, 1 << place);
    this.add(directory, at + GROUP.pending, 1 << place);
    this.add(graph, GRAPH.rows, 1);
    this.add(graph, GRAPH.pending, 1);
  }

  /** Records that a row was removed, and frees the lists of its group if the group is now empty. Allocates nothing. */
  delete(graph: Handle, row: number): void {
    const group = row >> GROUP_SHIFT;
    this.forget(graph, row);
    if (this.arena.word(this.arena.word(graph, GRAPH.directory), group * GROUP_WORDS + GROUP.present) === 0)
      this.replaceBlock(graph, group, 0);
  }

  /**
   * Allocates the block GRAPH.restored with `words` words, and copies `head` to its start. Returns false if memory is
   * exhausted. A graph stores no reference to its key, so the block is not charged to any key or memory rule.
   */
  addRestoredBlock(graph: Handle, head: Int32Array, words: number): boolean {
    const { arena } = this;
    if (!arena.reserve(4 * words)) return false;
    const block = this.chargingNoKey(() => arena.allocateZeroed(4 * words));
    arena.i32[segmentOf(block)].set(head, wordIndex(block));
    this.arena.changeWord(graph, GRAPH.restored, block);
    arena.trim();
    return true;
  }

  private chargingNoKey<Result>(run: () => Result): Result {
    const { account } = this.arena;
    this.arena.account = NO_KEY;
    const result = run();
    this.arena.account = account;
    return result;
  }

  /** Returns the bytes of all blocks of a graph, except GRAPH.restored. */
  bytes(graph: Handle): number {
    const { arena } = this;
    const groupBytes = arena.f64[segmentOf(graph)][doubleIndex(graph) + GRAPH_GROUP_BYTES];
    return GRAPH_BYTES + arena.blockBytes(this.arena.word(graph, GRAPH.directory)) + groupBytes;
  }

  /** Frees up to `budget` groups of a graph that is no longer used. Returns false when the whole graph is freed. */
  releaseStep(graph: Handle, budget: number): boolean {
    const directory = this.arena.word(graph, GRAPH.directory);
    this.unlist(graph);
    let groups = this.arena.word(graph, GRAPH.groups);
    for (; groups > 0 && budget > 0; budget--) {
      const block = this.arena.word(directory, --groups * GROUP_WORDS + GROUP.block) as Handle;
      if (block !== 0) this.arena.release(block);
    }
    if (groups > 0) {
      this.arena.changeWord(graph, GRAPH.groups, groups);
      return true;
    }
    const restored = this.arena.word(graph, GRAPH.restored);
    if (restored !== 0) this.chargingNoKey(() => this.arena.release(restored));
    this.arena.release(directory);
    this.arena.release(graph);
    return false;
  }

  /** Updates the graph's reference to its table after defragmentation has moved the table's root. */
  setTable(graph: Handle, table: Handle): void {
    if (this.arena.word(graph, GRAPH.table) !== table) this.arena.changeWord(graph, GRAPH.table, table);
  }

  /** Moves the directory and the groups out of sparse slabs. Returns true if the next step must continue. */
  defragment(graph: Handle, mover: BlockMover): boolean {
    const directory = mover.moveAt(graph, GRAPH.directory);
    mover.moveAt(graph, GRAPH.restored);
    return mover.repeat((group) => {
      if (!(group >= 0 && group < this.arena.word(graph, GRAPH.groups))) return 0;
      mover.moveAt(directory, group * GROUP_WORDS + GROUP.block);
      return group + 1;
    });
  }

  /**
   * Removes a graph that is no longer used from the arena's list, which hides it from builders and the graph cache.
   * Idempotent.
   */
  unlist(graph: Handle): void {
    if (this.arena.word(graph, GRAPH.table) === 0) return;
    const [next, previous] = [this.arena.word(graph, GRAPH.next), this.arena.word(graph, GRAPH.previous)];
    if (next !== 0) this.arena.changeWord(next, GRAPH.previous, previous);
    if (previous !== 0) this.arena.changeWord(previous, GRAPH.next, next);
    else this.arena.anchor = next;
    this.arena.changeWord(graph, GRAPH.table, 0);
  }

  /** Removes a row from the bit masks and the counters, if the row is present. */
  private forget(graph: Handle, row: number): void {
    const directory = this.arena.word(graph, GRAPH.directory);
    const at = (row >> GROUP_SHIFT) * GROUP_WORDS;
    const bit = 1 << (row % GROUP_ROWS);
    const bits = bit | (bit << GROUP_ROWS);
    const [present, pending] = [
      this.arena.word(directory, at + GROUP.present),
      this.arena.word(directory, at + GROUP.pending),
    ];
    if ((present & bit) === 0) return;
    this.arena.changeWord(directory, at + GROUP.present, present & ~bits);
    this.arena.changeWord(directory, at + GROUP.pending, pending & ~bits);
    this.add(graph, GRAPH.rows, -1);
    if ((present & (bit << GROUP_ROWS)) !== 0) this.add(graph, GRAPH.loose, -1);
    if ((pending & bit) !== 0) this.add(graph, GRAPH.pending, -1);
    else this.countLosses(graph, 1);
  }

  /**
   * Records that `count` linked rows were removed or replaced. Incoming links are not indexed, so a repair must sweep
   * the whole graph, and starts only when enough rows are lost to justify that cost.
   */
  countLosses(graph: Handle, count: number): void {
    this.add(graph, GRAPH.changes, count);
    const linked = this.arena.word(graph, GRAPH.rows) - this.arena.word(graph, GRAPH.pending);
    const lost = this.arena.word(graph, GRAPH.lost) + count;
    const unrepaired =
      lost + (this.arena.word(graph, GRAPH.sweepLeft) > 0 ? this.arena.word(graph, GRAPH.sweptLost) : 0);
    if (unrepaired > linked) this.restart(graph);
    else if (lost * ROWS_PER_LOSS > linked) this.setSweep(graph, this.arena.word(graph, GRAPH.groups), unrepaired);
    else this.arena.changeWord(graph, GRAPH.lost, lost);
  }

  private setSweep(graph: Handle, groups: number, lost: number): void {
    this.arena.changeWord(graph, GRAPH.sweepLeft, groups);
    this.arena.changeWord(graph, GRAPH.sweptLost, lost);
    this.arena.changeWord(graph, GRAPH.lost, 0);
  }

  /**
   * Makes all rows pending, so that the graph is rebuilt. A graph that has lost most of its rows is disconnected, so a
   * repair could not find neighbors by searching it.
   */
  private restart(graph: Handle): void {
    const directory = this.arena.word(graph, GRAPH.directory);
    const words = this.arena.i32[segmentOf(directory)];
    const first = wordIndex(directory);
    this.arena.willChange(directory);
    for (let at = first, end = at + this.arena.word(graph, GRAPH.groups) * GROUP_WORDS; at < end; at += GROUP_WORDS) {
      words[at + GROUP.pending] = words[at + GROUP.present] &= ALL_ROWS;
      words[at + GROUP.generations] = nextGenerations(words[at + GROUP.generations], LOW_BITS);
    }
    this.arena.changeWord(graph, GRAPH.pending, this.arena.word(graph, GRAPH.rows));
    this.arena.changeWord(graph, GRAPH.loose, 0);
    this.arena.changeWord(graph, GRAPH.cursor, 0);
    this.setSweep(graph, 0, 0);
    this.add(graph, GRAPH.restarts, 1);
  }

  private growDirectory(graph: Handle, group: number): void {
    const { arena } = this;
    const old = this.arena.word(graph, GRAPH.directory);
    const directory = arena.allocateZeroed(directoryBytesFor(group));
    const bytes = this.arena.word(graph, GRAPH.groups) * GROUP_WORDS * 4;
    arena.bytesOf(old, bytes).copy(arena.bytesOf(directory, bytes));
    arena.release(old);
    this.arena.changeWord(graph, GRAPH.directory, directory);
  }

  /** Stores the block of a group, or 0, in the directory, and frees the previous block. */
  private replaceBlock(graph: Handle, group: number, block: Handle): void {
    const { arena } = this;
    const directory = this.arena.word(graph, GRAPH.directory);
    const old = this.arena.word(directory, group * GROUP_WORDS + GROUP.block) as Handle;
    const growth = (block === 0 ? 0 : arena.blockBytes(block)) - (old === 0 ? 0 : arena.blockBytes(old));
    arena.willChange(graph);
    arena.f64[segmentOf(graph)][doubleIndex(graph) + GRAPH_GROUP_BYTES] += growth;
    this.arena.changeWord(directory, group * GROUP_WORDS + GROUP.block, block);
    if (old !== 0) arena.release(old);
  }

  private directorySlots(graph: Handle): number {
    return this.arena.blockBytes(this.arena.word(graph, GRAPH.directory)) / (GROUP_WORDS * 4);
  }

  private add(block: Handle, index: number, change: number): void {
    this.arena.changeWord(block, index, this.arena.word(block, index) + change);
  }
}

/** Returns the bytes of a directory with capacity for 2 × `group` groups. */
function directoryBytesFor(group: number): number {
  return 2 * group * GROUP_WORDS * 4;
}

/** Increments, modulo 4, the generations whose lower bits are set in `lowBits`. */
function nextGenerations(generations: number, lowBits: number): number {
  return generations ^ lowBits ^ ((generations & lowBits) << 1);
}
