/**
 * Computes how many nodes Redis's radix tree (rax) would have for a stream, because XINFO reports that number. The keys
 * of that tree are the 16-byte first ids of the stream's nodes.
 *
 * The radix tree has a node at each branch point (`branchDepths`), a node for each run of one or more bytes between two
 * branch points, and a node for the end of each key.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import type { StreamId } from './stream-id.ts';
import type { StreamNodes } from './stream-node.ts';

const KEY_BYTES = 16;

/** Writes the id as the bytes that Redis sorts by: high bytes first. */
function writeKey(id: StreamId, to: Buffer): void {
  to.writeUInt32BE(id.msHigh, 0);
  to.writeUInt32BE(id.msLow, 4);
  to.writeUInt32BE(id.seqHigh, 8);
  to.writeUInt32BE(id.seqLow, 12);
}

/**
 * Returns the number of nodes in Redis's radix tree for this stream. Overwrites `id` and moves the cursor of `tree`.
 */
export function radixNodes(tree: OrderedTree, nodesRoot: Handle, nodes: StreamNodes, id: StreamId): number {
  if (!tree.first(nodesRoot)) return 1;
  let last = Buffer.alloc(KEY_BYTES);
  let next = Buffer.alloc(KEY_BYTES);
  nodes.firstId(tree.entry(), id);
  writeKey(id, last);
  // The depths of the branch points on the path to the previous key, with -1 for the root.
  const branchDepths = [-1];
  let count = 1;
  while (tree.next()) {
    nodes.firstId(tree.entry(), id);
    writeKey(id, next);
    let shared = 0;
    while (last[shared] === next[shared]) shared++;
    // The end of the key is one more node.
    count += 1 + close(branchDepths, shared, KEY_BYTES);
    [last, next] = [next, last];
  }
  return count + close(branchDepths, -1, KEY_BYTES);
}

/**
 * Walks back from the end of the previous key to depth `shared`, where the next key branches off. Returns the number of
 * radix tree nodes on that path.
 */
function close(branchDepths: number[], shared: number, end: number): number {
  let count = 0;
  let below = end;
  while (branchDepths[branchDepths.length - 1] > shared) {
    const branchDepth = branchDepths.pop()!;
    count += (below > branchDepth + 1 ? 1 : 0) + (below < end ? 1 : 0);
    below = branchDepth;
  }
  const top = branchDepths[branchDepths.length - 1];
  if (shared < 0) return count + (below > 0 ? 1 : 0) + (below < end ? 1 : 0);
  if (top !== shared) branchDepths.push(shared);
  return count + (below > shared + 1 ? 1 : 0) + (below < end ? 1 : 0);
}
