/**
 * The bytes of the graph over a table of rows (HNSW: layers of links between near rows, each with a sixteenth of the
 * rows of the one below). Sixteen rows with adjacent numbers are a *group*.
 *
 *   graph       the words of GRAPH, then the bytes of its groups as a double
 *   directory   the words of GROUP for each group
 *   group       | 16 lists of layer 0, with 2 × M links | a list with M links for each higher layer |
 *   link        0, or (row + 1) × 4 + the generation of that row
 *
 * The number of a row decides its level: one row of each group is in layer 1, one of sixteen such rows in layer 2, and
 * so on. So a write knows the room that a row needs, and the layers need no table of their own.
 *
 * A row that was restored from a saved graph (cache/) keeps its saved level, although its number has changed. The
 * levels and upper-layer lists of those rows are in one further block, whose levels never change:
 *
 *   restored    | rows | upper rows | a word per row | the upper rows, highest level first | lists with M links |
 *   row's word  0 if the row's number decides its level, or (index of its first list + 1) × 8 + its level
 *
 * Invariant 1: a row is *pending* from its write until it has its links and others link to it. Searches scan those.
 * Invariant 2: each write of a row changes its generation. A link to an absent row or to another generation is *stale*,
 *              and counts as none. Generations repeat, so a link can lead far away, which only costs a distance.
 * Invariant 3: a write changes only the graph's block and the directory, and announces that. The lists change only
 *              between operations, unannounced and one link at a time (rule "links change beside reads").
 */

export const GRAPH = {
  /** The graphs of an arena form a list, which begins at its anchor. */
  next: 0,
  previous: 1,
  /** These two tell it from a later graph with the same handle. */
  thread: 2,
  serial: 3,
  /** The root of its rows. */
  table: 4,
  /** M, and the width of the search for a new row's neighbours. */
  links: 5,
  effort: 6,
  directory: 7,
  /** All groups are below this one. */
  groups: 8,
  rows: 9,
  pending: 10,
  loose: 11,
  /** The group in which a pending row was last found. */
  cursor: 12,
  /** The linked rows that were removed or replaced since the last sweep began, and those that it began for. */
  lost: 13,
  sweptLost: 14,
  /** The groups that the sweep has yet to look at, or at most 0, and a counter that goes round all groups. */
  sweepLeft: 15,
  sweepCursor: 16,
  /** It changes when all rows become pending again. */
  restarts: 17,
  /** One of PHASE. */
  phase: 20,
  /** The block with the levels of restored rows, or 0. */
  restored: 21,
  /** Counts each row that is linked, and each linked row that is removed or replaced. It wraps around. */
  changes: 22,
} as const;
/** Either the graph cache or the first linker claims a `new` graph. Linkers work only on a graph that is `linking`. */
export const PHASE = { new: 0, restoring: 1, linking: 2 } as const;
/** The header of the block GRAPH.restored. */
export const RESTORED = { rows: 0, upperRows: 1, headerWords: 2 } as const;
export const LEVEL_BITS = 3;
/** The index of the groups' bytes among the graph's doubles. */
export const GRAPH_GROUP_BYTES = 9;
export const GRAPH_BYTES = 96;

/**
 * `present` and `pending` have a bit for each row. Their upper halves mark the pending rows that are *loose*, which
 * means that they stay out of the graph, and those that are *taken* by a thread or loose. `generations` has two bits.
 */
export const GROUP = { block: 0, present: 1, generations: 2, pending: 3 } as const;
export const GROUP_WORDS = 4;
export const GROUP_SHIFT = 4;
export const GROUP_ROWS = 1 << GROUP_SHIFT;
export const ALL_ROWS = 0xffff;

/** A table gets its graph with the first row of this number, and a search uses it from this many linked rows on. */
export const MIN_GRAPH_ROWS = 1024;
export const MAX_LEVEL = 6;
/** Greater values of M and of the effort count as these. They bound the time and the memory that one row takes. */
export const MAX_LINKS = 128;
export const MAX_EFFORT = 4096;

export interface GraphOptions {
  /** M. */
  readonly links: number;
  /** EF_CONSTRUCTION. */
  readonly effort: number;
}

/** Returns the row that a link other than 0 leads to. */
export function rowOfLink(link: number): number {
  return (link >>> 2) - 1;
}

/**
 * Returns which of the sixteen rows below place `index` of a layer is in that layer. It is a hash, so that data which
 * repeats every sixteen rows does not fill the higher layers with one kind.
 */
function chosenChild(layer: number, index: number): number {
  const mixed = Math.imul(index * 8 + layer, 0x9e3779b1);
  return Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> (32 - GROUP_SHIFT);
}

/** Returns the row at place `index` of a layer. The rows ascend with their places. */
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

/** Returns the bytes of the lists of a group whose highest row has this level. */
export function groupBytesFor(links: number, level: number): number {
  return (2 * GROUP_ROWS + level) * links * 4;
}
