/**
 * The merging t-digest (Dunning and Ertl, 2019). A digest is a list of nodes, each a mean and a weight. An observation
 * is appended as a node of weight 1, and a full list is compressed into centroids.
 *
 * Invariant: every result depends only on the list after a stable sort by mean. No state tells centroids from buffered
 *            nodes, and a read compresses a private copy. A digest that was saved in sorted order therefore behaves
 *            exactly like its original, although neither reading nor saving modifies it.
 */
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Sketch, SketchView } from '../sketch.ts';
import type { SketchShape } from '../sketch-type.ts';

/** The fields of the sketch, whose byte array holds the nodes. `weight` is the number of observations. */
export const DIGEST = { compression: 0, min: 1, max: 2, nodes: 3, weight: 4, compressions: 5 } as const;
/** This limit bounds the work of a read, which sorts all nodes. */
export const MAX_COMPRESSION = 10_000;
export const NODE_BYTES = 16;
/** The work units for sorting and compressing, per node. */
export const WORK_PER_NODE = 64;

/** The means and weights of nodes, alternating. */
export type Nodes = Float64Array;

/** Returns the capacity in nodes that Redis gives a digest. It is compressed before the last node would be used. */
export function capacityOf(compression: number): number {
  return 6 * compression + 10;
}

/** Returns the shape of an empty digest. */
export function digestShape(compression: number): SketchShape {
  const fields = [compression, Number.MAX_VALUE, -Number.MAX_VALUE, 0, 0, 0];
  return { fields, bytes: capacityOf(compression) * NODE_BYTES };
}

/** Returns a copy of the digest's nodes, in a stable order by mean. */
export function sortedNodes(sketch: SketchView): Nodes {
  const count = sketch.get(DIGEST.nodes);
  return sort(new Float64Array(sketch.copy(0, count * NODE_BYTES).buffer, 0, 2 * count));
}

function sort(nodes: Nodes): Nodes {
  const order: number[] = [];
  for (let at = 0; at < nodes.length; at += 2) order.push(at);
  order.sort((a, b) => (nodes[a] < nodes[b] ? -1 : nodes[a] > nodes[b] ? 1 : 0));
  const sorted = newArray(Float64Array, nodes.length);
  for (let i = 0; i < order.length; i++) {
    sorted[2 * i] = nodes[order[i]];
    sorted[2 * i + 1] = nodes[order[i] + 1];
  }
  return sorted;
}

/** Returns the natural logarithm of x ≥ 1 by a series, because the result of Math.log may differ between machines. */
function logarithm(x: number): number {
  let halvings = 0;
  for (; x > Math.SQRT2; x /= 2) halvings++;
  const ratio = (x - 1) / (x + 1);
  let sum = 0;
  for (let n = 23; n >= 1; n -= 2) sum = sum * ratio * ratio + 1 / n;
  return halvings * Math.LN2 + 2 * ratio * sum;
}

/** Returns the value that lies `part / whole` of the way from `low` to `high`, even if their distance overflows. */
export function between(low: number, high: number, part: number, whole: number): number {
  const value = low + ((high - low) * part) / whole;
  const share = part / whole;
  return Math.max(low, Math.min(Number.isFinite(value) ? value : low * (1 - share) + high * share, high));
}

/**
 * Merges neighbours while a centroid's weight times `scale` is at most q(1 - q), for the quantiles q at both of its
 * ends. The first and the last node are therefore never merged.
 */
function mergeNeighbours(sorted: Nodes, total: number, scale: number): Nodes {
  const merged = sorted.slice();
  let [last, before] = [0, 0];
  for (let at = 2; at < sorted.length; at += 2) {
    const weight = merged[last + 1] + sorted[at + 1];
    const left = before / total;
    const right = (before + weight) / total;
    if (weight * scale <= Math.min(left * (1 - left), right * (1 - right))) {
      merged[last] = between(merged[last], sorted[at], sorted[at + 1], weight);
      merged[last + 1] = weight;
    } else {
      before += merged[last + 1];
      last += 2;
      merged[last] = sorted[at];
      merged[last + 1] = sorted[at + 1];
    }
  }
  return merged.subarray(0, last + 2);
}

/** Compresses sorted nodes of weight `total`. Compressing the result again does not change it. */
function compress(sorted: Nodes, total: number, compression: number): Nodes {
  if (total <= 1) return sorted;
  // A tiny compression with a huge weight can leave too many centroids, and then needs a coarser scale.
  for (let scale = compression / (2 * Math.PI * total * logarithm(total)); ; scale /= 2) {
    const centroids = mergeNeighbours(sorted, total, scale);
    if (centroids.length / 2 < capacityOf(compression) - 1) return centroids;
  }
}

/** Returns the centroids that the digest would have if it were compressed now. */
export function centroidsOf(sketch: SketchView): Nodes {
  return compress(sortedNodes(sketch), sketch.get(DIGEST.weight), sketch.get(DIGEST.compression));
}

/** Widens the digest's range to include [min, max]. */
export function includeRange(sketch: Sketch, min: number, max: number): void {
  if (min < sketch.get(DIGEST.min)) sketch.set(DIGEST.min, min);
  if (max > sketch.get(DIGEST.max)) sketch.set(DIGEST.max, max);
}

/** A digest in private memory. Compressing allocates and so may throw, which must happen before the first change. */
export class DigestDraft {
  private readonly compression: number;
  private readonly nodes: Nodes;
  private length = 0;
  private weight = 0;
  private compressions = 0;

  constructor(compression: number) {
    this.compression = compression;
    this.nodes = newArray(Float64Array, 2 * (capacityOf(compression) - 1));
  }

  get count(): number {
    return this.length / 2;
  }

  /** Appends nodes, and compresses the digest whenever it is full. */
  add(nodes: Nodes): void {
    for (let at = 0; at < nodes.length; at += 2) {
      if (this.length === this.nodes.length) this.compress();
      this.nodes[this.length++] = nodes[at];
      this.nodes[this.length++] = nodes[at + 1];
      this.weight += nodes[at + 1];
    }
  }

  compress(): void {
    if (this.length === 0) return;
    const centroids = compress(sort(this.nodes.subarray(0, this.length)), this.weight, this.compression);
    this.nodes.set(centroids);
    this.length = centroids.length;
    this.compressions++;
  }

  /** Replaces the nodes of a digest that has the same compression. The caller must also call `includeRange`. */
  storeIn(sketch: Sketch): void {
    const compressions = sketch.get(DIGEST.compressions) + this.compressions;
    sketch.write(0, this.nodes.subarray(0, this.length));
    sketch.set(DIGEST.nodes, this.count);
    sketch.set(DIGEST.weight, this.weight);
    sketch.set(DIGEST.compressions, Math.min(compressions, Number.MAX_SAFE_INTEGER));
  }
}

/** Adds nodes of weight 1 to a digest. If it throws, the digest is unchanged. */
export function addObservations(sketch: Sketch, nodes: Nodes): void {
  const [compression, count] = [sketch.get(DIGEST.compression), sketch.get(DIGEST.nodes)];
  if (count + nodes.length / 2 < capacityOf(compression)) {
    sketch.write(count * NODE_BYTES, nodes);
    for (const field of [DIGEST.nodes, DIGEST.weight]) sketch.set(field, sketch.get(field) + nodes.length / 2);
  } else {
    const draft = new DigestDraft(compression);
    draft.add(sortedNodes(sketch));
    draft.add(nodes);
    draft.storeIn(sketch);
  }
  for (let at = 0; at < nodes.length; at += 2) includeRange(sketch, nodes[at], nodes[at]);
}
