/**
 * LREM for a quicklist that may have compressed nodes. A node can compress worse after a removal, and a snapshot or an
 * undo log retains each replaced block, so the memory that the command needs is not known in advance. It therefore
 * builds all new nodes first, and changes the list only when nothing can fail (rule "nothing fails under a latch").
 *
 * Until a new node is linked, its `previous` word is the node that it replaces, and its `next` word is the new node
 * that was built before it.
 */
import { type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { EMPTY_COMPACT_BYTES } from '../encodings/compact-element.ts';
import type { ReadonlyCompactList } from '../encodings/readonly-compact-list.ts';
import { DECOMPRESSED } from './compressed-nodes.ts';
import { LIST_NODE, LIST_NODE_LEAD_BYTES } from './list-nodes.ts';
import type { QuickList } from './quick-list.ts';

/**
 * Removes up to `max` elements that equal `element`, from the tail if `backwards`. Returns their number, or -1 if there
 * is not enough memory, in which case the list is unchanged.
 */
export function removeFromCompressed(
  quick: QuickList,
  root: Handle,
  backwards: boolean,
  max: number,
  element: Buffer,
): number {
  const { nodes, compressed } = quick;
  let removed = 0;
  let built: Handle = 0;
  for (let node = quick.end(root, !backwards); node !== 0 && removed < max; node = quick.inward(node, !backwards)) {
    const isCompressed = compressed.has(node);
    const list = isCompressed ? compressed.read(node).list : nodes;
    const h = isCompressed ? DECOMPRESSED : node;
    const matches = countMatches(list, h, element);
    if (matches === 0) continue;
    const count = Math.min(matches, max - removed);
    let copy = copyWithout(quick, list, h, element, backwards ? matches - count : 0, count);
    if (copy === 0) {
      discard(quick, built);
      return -1;
    }
    const smaller = isCompressed ? compressed.compress(copy) : 0;
    if (smaller !== 0) {
      compressed.release(copy);
      copy = smaller;
    }
    nodes.arena.setWord(copy, LIST_NODE.prev, node);
    nodes.arena.setWord(copy, LIST_NODE.next, built);
    built = copy;
    removed += count;
  }
  while (built !== 0) {
    const earlier = quick.next(built);
    quick.replaceNode(root, quick.prev(built), built);
    built = earlier;
  }
  return removed;
}

function countMatches(list: ReadonlyCompactList, h: Handle, element: Buffer): number {
  let matches = 0;
  for (let at = list.first(h); (at = list.find(h, at, element, 0, element.length, 0)) !== 0; at = list.next(h, at))
    matches++;
  return matches;
}

/**
 * Returns a plain node with the elements of `h`, without the `count` matches that follow the first `kept` matches. It
 * may be empty. Returns 0 if there is no memory.
 */
function copyWithout(
  { nodes }: QuickList,
  list: ReadonlyCompactList,
  h: Handle,
  element: Buffer,
  kept: number,
  count: number,
): Handle {
  const isEmptied = count === list.count(h);
  const bytes = isEmptied ? EMPTY_COMPACT_BYTES : list.bytes(h);
  if (!nodes.arena.reserve(LIST_NODE_LEAD_BYTES + bytes)) return 0;
  if (isEmptied) return nodes.create();
  let copy = nodes.createFrom(list.arena.buf[segmentOf(h)], list.base(h), list.base(h) + bytes);
  for (let match = 0, at = nodes.first(copy); match < kept + count; match++) {
    at = nodes.find(copy, at, element, 0, element.length, 0);
    if (match < kept) at = nodes.next(copy, at);
    else copy = nodes.remove(copy, at);
  }
  return copy;
}

function discard(quick: QuickList, built: Handle): void {
  while (built !== 0) {
    const earlier = quick.next(built);
    quick.compressed.release(built);
    built = earlier;
  }
}
