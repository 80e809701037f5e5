/**
 * Copies the links of a saved graph into a graph whose rows are all pending. Nodes and rows are matched by fingerprint,
 * so the file may be older or newer than the data: a row without a node stays pending, and a node without a row counts
 * as a removed row.
 *
 * Invariant 1: no builder works on the graph meanwhile (PHASE.restoring). Writes and searches continue.
 * Invariant 2: each link is validated before it is stored, so no file can make a search or a builder access memory
 *              outside the graph's blocks.
 * Invariant 3: rows become linked only after the whole file has been read. A builder clears the lists of a pending row,
 *              so a failed attempt leaves nothing to undo.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Host } from '../../../env/host.ts';
import { LEVEL_BITS, MAX_LEVEL, RESTORED, rowOfLink } from '../graph-layout.ts';
import type { OpenGraph } from '../open-graph.ts';
import { FingerprintIndex } from './fingerprint-index.ts';
import { type GraphAccess, listRows, ROWS_PER_STEP, type RowList } from './graph-access.ts';
import {
  DamagedGraphError,
  type GraphFile,
  HEADER,
  listWordsOf,
  NODE_WORDS,
  nodesPerFrame,
  SAMPLES,
  STALE_LINK,
} from './graph-file.ts';

/**
 * A file is used only if at least this share of its nodes match rows. With fewer nodes the graph would be disconnected,
 * and must be rebuilt.
 */
const MIN_MATCHED_SHARE = 1 / 2;
/** A file is rejected if none of this many samples matches. Each graph tests each file, so rejection must be cheap. */
const QUICK_SAMPLES = 10;

/** The nodes of a file. The arrays are indexed by node. */
interface Nodes {
  /** The link to the row with the node's vector, or 0 if there is no such row. */
  readonly links: Int32Array;
  readonly levels: Uint8Array;
  /** The number of nodes that have a row. */
  readonly matched: number;
}

type RestoreHost = Pick<Host, 'random' | 'nextIteration'>;

/** One attempt to restore a graph. All methods throw InterruptedError and allocation failures. */
export class GraphRestorer {
  private readonly host: RestoreHost;
  private readonly access: GraphAccess;
  private readonly list: RowList;
  private readonly index: FingerprintIndex;

  private constructor(host: RestoreHost, access: GraphAccess, list: RowList) {
    this.host = host;
    this.access = access;
    this.list = list;
    this.index = new FingerprintIndex(list, host.random);
  }

  /** Creates a restorer, and indexes the graph's current rows by fingerprint. */
  static async prepare(host: RestoreHost, access: GraphAccess): Promise<GraphRestorer> {
    const list = await listRows(access, 'present');
    const restorer = new GraphRestorer(host, access, list);
    for (let first = 0; first < list.links.length; first += ROWS_PER_STEP) {
      await host.nextIteration();
      for (let row = first, end = Math.min(list.links.length, first + ROWS_PER_STEP); row < end; row++)
        if (list.links[row] !== 0) restorer.index.add(row);
    }
    return restorer;
  }

  /** Estimates from the samples in a header how many rows its file would restore. Returns 0 for an unusable file. */
  estimate(header: Int32Array): number {
    const nodes = header[HEADER.nodes];
    if (this.list.count < nodes * MIN_MATCHED_SHARE) return 0;
    let hits = 0;
    for (let sample = 0; sample < SAMPLES; sample++) {
      if (sample === QUICK_SAMPLES && hits === 0) return 0;
      // The odd stride spreads the first samples over the whole file.
      const at = HEADER.samples + 2 * ((13 * sample) % SAMPLES);
      if (this.index.has(header[at], header[at + 1])) hits++;
    }
    // The margin covers the sampling error. `restore` counts the matching nodes exactly.
    return hits < (SAMPLES * MIN_MATCHED_SHARE) / 2 ? 0 : Math.min(this.list.count, (nodes * hits) / SAMPLES);
  }

  /**
   * Restores from a file whose `header` has been read, has the graph's M and has an `estimate` above 0. Call it once.
   * Returns the number of rows that became linked. Throws DamagedGraphError and system errors.
   */
  async restore(file: GraphFile, header: Int32Array): Promise<number> {
    const { access } = this;
    const [count, m] = [header[HEADER.nodes], header[HEADER.m]];
    const nodes = await this.matchNodes(file, count, nodesPerFrame(m));
    if (nodes.matched < count * MIN_MATCHED_SHARE) return 0;
    const { head, lists } = await restoredBlockOf(this.host, nodes, this.list.links.length);
    const { graphs } = access.rows;
    if (!(await access.exclusive(({ handle }) => graphs.addRestoredBlock(handle, head, head.length + lists * m))))
      return 0;
    for (let first = 0; first < count; first += nodesPerFrame(m)) {
      const levels = nodes.levels.subarray(first, first + nodesPerFrame(m));
      const words = await file.readFrame(levels.reduce((sum, level) => sum + listWordsOf(m, level), 0));
      translateLists(nodes, first, m, words);
      await access.shared((graph) => storeLists(graph, nodes, first, words));
    }
    const linked = await this.markLinked(nodes);
    const lost = Math.min(count, header[HEADER.lost]) + count - linked;
    if (lost > 0) await access.exclusive(({ handle }) => graphs.countLosses(handle, lost));
    return linked;
  }

  private async matchNodes(file: GraphFile, count: number, perFrame: number): Promise<Nodes> {
    const [links, levels] = [newArray(Int32Array, count), newArray(Uint8Array, count)];
    let matched = 0;
    for (let node = 0; node < count;) {
      const words = await file.readFrame(NODE_WORDS * Math.min(perFrame, count - node));
      for (let at = 0; at < words.length; at += NODE_WORDS, node++) {
        if (words[at + 2] < 0 || words[at + 2] > MAX_LEVEL) throw new DamagedGraphError('a level is invalid');
        levels[node] = words[at + 2];
        const row = this.index.take(words[at], words[at + 1]);
        if (row < 0) continue;
        links[node] = this.list.links[row];
        matched++;
      }
    }
    return { links, levels, matched };
  }

  /** Marks as linked the matched rows that have not changed since they were listed. Returns their number. */
  private async markLinked({ links }: Nodes): Promise<number> {
    let linked = 0;
    for (let first = 0; first < links.length; first += ROWS_PER_STEP) {
      await this.access.shared((graph) => {
        for (const link of links.subarray(first, first + ROWS_PER_STEP)) {
          if (link === 0 || !graph.isCurrent(link)) continue;
          graph.setLinked(rowOfLink(link));
          linked++;
        }
      });
    }
    return linked;
  }
}

/**
 * Returns the contents of the block GRAPH.restored before its lists (graph-layout.ts), and the number of lists that
 * follow.
 */
async function restoredBlockOf(
  host: RestoreHost,
  { links, levels }: Nodes,
  rows: number,
): Promise<{ head: Int32Array; lists: number }> {
  // A counting sort: `next[level]` first counts the rows of a level, and then is the position of the next such row.
  const next = new Int32Array(MAX_LEVEL + 1);
  for (let node = 0; node < links.length; node++) if (links[node] !== 0) next[levels[node]]++;
  let end = RESTORED.headerWords + rows;
  for (let level = MAX_LEVEL; level > 0; level--) [next[level], end] = [end, end + next[level]];
  const head = newArray(Int32Array, end);
  head[RESTORED.rows] = rows;
  head[RESTORED.upperRows] = end - RESTORED.headerWords - rows;
  let lists = 0;
  for (let first = 0; first < links.length; first += ROWS_PER_STEP) {
    await host.nextIteration();
    for (let node = first, last = Math.min(links.length, first + ROWS_PER_STEP); node < last; node++) {
      if (links[node] === 0) continue;
      const [row, level] = [rowOfLink(links[node]), levels[node]];
      head[RESTORED.headerWords + row] = ((lists + 1) << LEVEL_BITS) | level;
      if (level > 0) head[next[level]++] = row;
      lists += level;
    }
  }
  return { head, lists };
}

/** Validates the lists of a frame that begins with node `first`, and replaces its node numbers with links to rows. */
function translateLists({ links, levels }: Nodes, first: number, m: number, words: Int32Array): void {
  for (let node = first, at = 0; at < words.length; node++) {
    // Represents a link to a removed row as a link to the row itself with another generation, which is equally stale.
    const stale = links[node] ^ 1;
    for (let layer = 0; layer <= levels[node]; layer++) {
      for (const end = at + (layer === 0 ? 2 * m : m); at < end; at++) {
        const target = words[at] - 1;
        if (words[at] === STALE_LINK) words[at] = stale;
        else if (target >= 0 && target < links.length && target !== node && (layer === 0 || levels[target] >= layer))
          words[at] = links[target] || stale;
        else if (words[at] !== 0) throw new DamagedGraphError('a link is invalid');
      }
    }
  }
}

/** Copies the translated lists of a frame into the graph, for the rows that have not changed since they were listed. */
function storeLists(graph: OpenGraph, { links, levels }: Nodes, first: number, words: Int32Array): void {
  for (let node = first, from = 0; from < words.length; node++) {
    if (links[node] === 0 || !graph.isCurrent(links[node])) {
      from += listWordsOf(graph.m, levels[node]);
      continue;
    }
    for (let layer = 0; layer <= levels[node]; layer++) {
      const start = graph.openList(rowOfLink(links[node]), layer);
      const { list } = graph;
      for (let at = start, end = start + graph.listSize(layer); at < end; at++) list[at] = words[from++];
    }
  }
}
