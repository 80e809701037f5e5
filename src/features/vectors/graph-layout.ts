/**
 * The memory layout of the HNSW graph over a table of rows (Malkov and Yashunin, "Efficient and robust approximate
 * nearest neighbor search using Hierarchical Navigable Small World graphs"). Each row is a node with a neighbor list
 * per layer, and each layer contains a sixteenth of the rows of the layer below. Sixteen consecutive rows form a
 * *group*.
 *
 *   graph       the words of GRAPH; one double among them stores the total bytes of the groups
 *   directory   the words of GROUP for each group
 *   group       | 16 neighbor lists of layer 0, with 2 × M links each | a list with M links for each higher layer |
 *   link        0, or (row + 1) × 4 + the generation of that row
 *
 * Unlike in the paper, a row's level is not random, but derived from the row number: one row of each group is in layer
 * 1, one of sixteen such rows is in layer 2, and so on. So a write can allocate all memory that a row needs, and the
 * layers need no separate tables.
 *
 * A row that was restored from a saved graph (cache/) keeps its saved level, although its number has changed. The
 * levels and upper-layer lists of those rows are in one additional block, whose levels never change:
 *
 *   restored    | rows | upper rows | a word per row | the upper rows, highest level first | lists with M links |
 *   row's word  0 if the row number determines the level, or (index of its first list + 1) × 8 + its level
 *
 * Invariant 1: a row is *pending* from its write until it has neighbors and they link back to it. It is then *linked*.
 *              Searches scan the pending rows.
 * Invariant 2: each write of a row changes its generation. A link to an absent row or to another generation is *stale*,
 *              and is ignored. Generations wrap around, so an old link can become valid again and lead to a distant
 *              row, which costs only one distance computation.
 * Invariant 3: a write changes only the graph's block and the directory, and announces those changes to the arena.
 *              Neighbor lists change only between operations, unannounced and one link at a time
 *              (rule "links change beside reads").
 */
import type { HandleField } from '../../../native-free-shm/memory/handle.ts';

export const GRAPH = {
  /** The graphs of an arena form a doubly linked list, whose head is `Arena.anchor`. */
  next: 0 as HandleField,
  previous: 1 as HandleField,
  /** The creating thread and its serial number, which distinguish the graph from a later graph with the same handle. */
  thread: 2,
  serial: 3,
  /** The root of the graph's row table, or 0 after the graph was removed from the arena's list. */
  table: 4 as HandleField,
  /** HNSW's M and efConstruction. */
  m: 5,
  efConstruction: 6,
  directory: 7 as HandleField,
  /** The highest group number that was ever used, plus 1. */
  groups: 8,
  rows: 9,
  pending: 10,
  loose: 11,
  /** The group in which a pending row was last found. The search for the next pending row starts there. */
  cursor: 12,
  /**
   * `lost` counts the linked rows that were removed or replaced since the last repair sweep began. `sweptLost` counts
   * the lost rows that this sweep repairs.
   */
  lost: 13,
  sweptLost: 14,
  /**
   * The number of groups that the repair sweep has yet to examine (at most 0 if no sweep is running), and a counter
   * that cycles through all groups.
   */
  sweepLeft: 15,
  sweepCursor: 16,
  /** Incremented whenever the graph is reset, which makes all rows pending again. */
  restarts: 17,
  /** One of PHASE. */
  phase: 20,
  /** The block with the levels of restored rows, or 0. */
  restored: 21 as HandleField,
  /** Counts each row that is linked, and each linked row that is removed or replaced. It wraps around. */
  changes: 22,
} as const;
/**
 * Either the graph cache or the first HnswBuilder claims a `new` graph. Builders work only on a graph that is
 * `linking`.
 */
export const PHASE = { new: 0, restoring: 1, linking: 2 } as const;
/** The header of the block GRAPH.restored. */
export const RESTORED = { rows: 0, upperRows: 1, headerWords: 2 } as const;
export const LEVEL_BITS = 3;
/** The position, in doubles from the start of the graph's block, of the total bytes of all groups. */
export const GRAPH_GROUP_BYTES = 9;
export const GRAPH_BYTES = 96;

/**
 * The words of a group's directory entry. The lower halves of `present` and `pending` contain one bit per row. The
 * upper half of `present` marks *loose* rows: pending rows that are permanently left out of the graph. The upper half
 * of `pending` marks rows that a builder has *taken* (claimed) or that are loose. `generations` contains two bits per
 * row.
 */
export const GROUP = { block: 0, present: 1, generations: 2, pending: 3 } as const;
export const GROUP_WORDS = 4;
export const GROUP_SHIFT = 4;
export const GROUP_ROWS = 1 << GROUP_SHIFT;
export const ALL_ROWS = 0xffff;

export const MAX_LEVEL = 6;
/** M and efConstruction are clamped to these values, which bounds the time and the memory for one row. */
export const MAX_M = 128;
export const MAX_EF_CONSTRUCTION = 4096;

export interface GraphOptions {
  /** HNSW's M: the maximum number of neighbors of a row in each upper layer. Layer 0 allows 2 × M. */
  readonly m: number;
  /** HNSW's efConstruction: the size of the dynamic candidate list when a row is inserted. */
  readonly efConstruction: number;
}

/** Returns the row that a nonzero link points to. */
export function rowOfLink(link: number): number {
  return (link >>> 2) - 1;
}

/**
 * Returns which of the sixteen rows in the layer below is promoted to position `index` of `layer`. The choice is a
 * hash, so that data with a period of sixteen rows does not fill the upper layers with similar vectors.
 */
function chosenChild(layer: number, index: number): number {
  const mixed = Math.imul(index * 8 + layer, 0x9e3779b1);
  return Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> (32 - GROUP_SHIFT);
}

/** Returns the row at position `index` of a layer, ignoring restored levels. Row numbers increase with the position. */
export function rowInLayer(layer: number, index: number): number {
  for (; layer > 0; layer--) index = index * GROUP_ROWS + chosenChild(layer, index);
  return index;
}

/** Returns the highest layer of a row that was not restored. `OpenGraph.levelOf` covers all rows. */
export function defaultLevelOf(row: number): number {
  let level = 0;
  for (; level < MAX_LEVEL && (row & (GROUP_ROWS - 1)) === chosenChild(level + 1, row >> GROUP_SHIFT); level++)
    row >>= GROUP_SHIFT;
  return level;
}

/** Returns the bytes of all neighbor lists of a group whose highest row has this level. */
export function groupBytesFor(m: number, level: number): number {
  return (2 * GROUP_ROWS + level) * m * 4;
}
