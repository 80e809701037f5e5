/**
 * Writes the linked rows of a graph to a file (graph-file.ts) while commands and builders continue. The file is not a
 * point-in-time snapshot and need not be one: any set of links between the right vectors is a valid graph.
 */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { GRAPH, rowOfLink } from '../graph-layout.ts';
import type { OpenGraph } from '../open-graph.ts';
import { type GraphAccess, InterruptedError, listRows, type RowList, shapeOf } from './graph-access.ts';
import {
  type GraphFile,
  HEADER,
  HEADER_WORDS,
  listWordsOf,
  MAGIC,
  NODE_WORDS,
  nodesPerFrame,
  SAMPLES,
  STALE_LINK,
} from './graph-file.ts';

/** Writes all frames, and returns the header. Throws InterruptedError, system errors and allocation failures. */
export async function saveGraph(access: GraphAccess, file: GraphFile): Promise<Int32Array> {
  const list = await listRows(access, 'linked');
  if (list.count === 0) throw new InterruptedError();
  const rowOfNode = newArray(Int32Array, list.count);
  const nodeOfRow = newArray(Int32Array, list.links.length);
  for (let row = 0, node = 0; row < list.links.length; row++)
    if (list.links[row] !== 0) rowOfNode[(nodeOfRow[row] = node++)] = row;

  const header = await access.shared((graph) => headerOf(access, graph, list, rowOfNode));
  await file.writeFrame((words) => {
    words.set(header);
    return HEADER_WORDS;
  });
  const frames: Int32Array[] = [];
  const perFrame = nodesPerFrame(header[HEADER.m]);
  for (let first = 0; first < list.count; first += perFrame) frames.push(rowOfNode.subarray(first, first + perFrame));
  for (const rows of frames) await file.writeFrame((words) => copyNodes(list, rows, words));
  for (const rows of frames)
    await file.writeFrame((words) => access.shared((graph) => copyLists(graph, list, nodeOfRow, rows, words)));
  return header;
}

function headerOf({ rows }: GraphAccess, graph: OpenGraph, list: RowList, rowOfNode: Int32Array): Int32Array {
  const header = new Int32Array(HEADER_WORDS);
  const shape = shapeOf(rows, graph);
  header[HEADER.magic] = MAGIC;
  for (const name of ['metric', 'dimensions', 'm', 'efConstruction'] as const) header[HEADER[name]] = shape[name];
  header[HEADER.nodes] = list.count;
  header[HEADER.lost] = graph.get(GRAPH.lost) + (graph.get(GRAPH.sweepLeft) > 0 ? graph.get(GRAPH.sweptLost) : 0);
  for (let i = 0; i < SAMPLES; i++) {
    const row = rowOfNode[Math.floor((i * list.count) / SAMPLES)];
    header.set(list.fingerprints.subarray(2 * row, 2 * row + 2), HEADER.samples + 2 * i);
  }
  return header;
}

function copyNodes({ fingerprints, levels }: RowList, rows: Int32Array, words: Int32Array): number {
  for (let i = 0; i < rows.length; i++) {
    words[NODE_WORDS * i] = fingerprints[2 * rows[i]];
    words[NODE_WORDS * i + 1] = fingerprints[2 * rows[i] + 1];
    words[NODE_WORDS * i + 2] = levels[rows[i]];
  }
  return NODE_WORDS * rows.length;
}

/** Translates the lists of `rows` from row numbers to node numbers. Returns the number of words. */
function copyLists(graph: OpenGraph, listed: RowList, nodeOfRow: Int32Array, rows: Int32Array, words: Int32Array) {
  const { links, levels } = listed;
  let count = 0;
  for (const row of rows) {
    if (!graph.isCurrent(links[row])) {
      // The row was written or removed after it was listed, so its lists belong to another vector or are freed.
      words.fill(STALE_LINK, count, (count += listWordsOf(graph.m, levels[row])));
      continue;
    }
    for (let layer = 0; layer <= levels[row]; layer++) {
      const start = graph.openList(row, layer);
      const { list } = graph;
      for (let at = start, end = start + graph.listSize(layer); at < end; at++) {
        const link = list[at];
        const target = rowOfLink(link);
        const isNode = link !== 0 && target < links.length && links[target] === link;
        words[count++] = isNode ? nodeOfRow[target] + 1 : link && STALE_LINK;
      }
    }
  }
  return count;
}
