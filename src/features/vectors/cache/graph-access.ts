/** Access to one graph in many short steps, between which commands may change or delete the graph. */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { METRICS } from '../distances.ts';
import { GRAPH, GROUP_ROWS } from '../graph-layout.ts';
import type { OpenGraph } from '../open-graph.ts';
import type { VectorRows } from '../vector-rows.ts';

/** The number of rows per step. A step that only reads this many rows takes about 0.3 ms. */
export const ROWS_PER_STEP = 4096;

/** The graph was deleted between two steps, or the server has terminated. */
export class InterruptedError extends Error {}

/** Runs steps on one graph. Both methods throw InterruptedError. `shared` yields to the event loop before each step. */
export interface GraphAccess {
  readonly rows: VectorRows;
  /** Runs `step` while the latch is shared. The step may change only what an HnswBuilder may change. */
  shared<Result>(step: (graph: OpenGraph) => Result): Promise<Result>;
  /** Runs `step` while the latch is held exclusively. */
  exclusive<Result>(step: (graph: OpenGraph) => Result): Promise<Result>;
}

/** The parameters that a saved graph must share with the graph that it restores. The names are those of HEADER. */
export interface GraphShape {
  readonly metric: number;
  readonly dimensions: number;
  readonly m: number;
  readonly efConstruction: number;
}

/** Returns the parameters of a graph. The latch must be held or shared. */
export function shapeOf(rows: VectorRows, graph: OpenGraph): GraphShape {
  const table = graph.get(GRAPH.table);
  return {
    metric: METRICS.indexOf(rows.metric(table)),
    dimensions: rows.dimensions(table),
    m: graph.m,
    efConstruction: graph.get(GRAPH.efConstruction),
  };
}

/**
 * A copy of the metadata of some rows of a graph, each as of the step that listed it. The arrays are indexed by row.
 */
export interface RowList {
  readonly count: number;
  /** The link to the row, or 0 if the row is not in the list. A later write of the row makes this link stale. */
  readonly links: Int32Array;
  /** Two words for each row. */
  readonly fingerprints: Int32Array;
  readonly levels: Uint8Array;
}

/** Lists the `linked` or all `present` rows of a graph. Throws a RangeError if the allocation of the arrays fails. */
export async function listRows(access: GraphAccess, which: 'linked' | 'present'): Promise<RowList> {
  const end = await access.shared((graph) => graph.groups * GROUP_ROWS);
  const links = newArray(Int32Array, end);
  const fingerprints = newArray(Int32Array, 2 * end);
  const levels = newArray(Uint8Array, end);
  let count = 0;
  for (let first = 0; first < end; first += ROWS_PER_STEP) {
    await access.shared((graph) => {
      const table = graph.get(GRAPH.table);
      for (let row = first, last = Math.min(end, first + ROWS_PER_STEP); row < last; row++) {
        if (which === 'linked' ? !graph.isLinked(row) : graph.linkTo(row) === 0) continue;
        links[row] = graph.linkTo(row);
        levels[row] = graph.levelOf(row);
        access.rows.copyFingerprint(table, row, fingerprints);
        count++;
      }
    });
  }
  return { count, links, fingerprints, levels };
}
