/**
 * An index of a consumer group's pending entries by delivery time (PendingEntries.timeKey), to find entries that have
 * been idle for a long time. A group gets this tree with its first XNACK or CLAIM; root 0 means that it has none.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle, HandleArray } from '../../../../native-free-shm/memory/handle.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import type { PendingEntries } from './pending-entry.ts';
import { IdOrder } from './stream-id.ts';

/** Works on the tree of any group. `put`, `take` and `replace` do nothing for root 0. */
export class PendingByTime {
  /** The tree. Callers iterate with its `first` and `next`. */
  readonly tree: OrderedTree;
  private readonly entries: PendingEntries;
  private readonly order: IdOrder;

  constructor(arena: Arena, entries: PendingEntries) {
    this.entries = entries;
    this.order = new IdOrder(arena);
    this.tree = new OrderedTree(arena, this.order);
  }

  put(root: Handle, entry: Handle): void {
    if (root === 0) return;
    this.entries.loadId(entry, this.order.probe);
    this.tree.insert(root, this.entries.timeKey(entry), entry);
  }

  /** Removes the entry from the tree. Call it before the time or the consumer of the entry changes. */
  take(root: Handle, entry: Handle): void {
    if (root === 0) return;
    this.entries.loadId(entry, this.order.probe);
    if (this.tree.remove(root, this.entries.timeKey(entry)) !== entry)
      throw new Error('stream: a pending entry is missing from the delivery time index');
  }

  /** Replaces an entry in the tree with its relocated copy `entry`. The old block must still be readable. */
  replace(root: Handle, entry: Handle): void {
    if (root === 0) return;
    this.entries.loadId(entry, this.order.probe);
    this.tree.replaceEntry(root, this.entries.timeKey(entry), entry);
  }

  /** Builds the tree from all entries of `byId`, the root of a tree that is ordered by id. Returns the new root. */
  create(byId: Handle): Handle {
    const { tree } = this;
    const root = tree.create();
    const entries = new Int32Array(tree.count(byId)) as HandleArray;
    const keys = new Float64Array(entries.length);
    let isSorted = true;
    tree.first(byId);
    for (let i = 0; i < entries.length; i++, tree.next()) {
      entries[i] = tree.entry();
      keys[i] = this.entries.timeKey(entries[i]);
      if (i > 0 && keys[i] < keys[i - 1]) isSorted = false;
    }
    // Sort first and then append, which needs no comparisons in the tree. Entries with equal times stay in id order.
    const order = isSorted ? null : Uint32Array.from(keys.keys()).sort((a, b) => keys[a] - keys[b] || a - b);
    for (let i = 0; i < entries.length; i++) {
      const at = order === null ? i : order[i];
      tree.append(root, keys[at], entries[at]);
    }
    return root;
  }

  /** Returns the first entry that was delivered after `ms`, or 0 if there is none. */
  deliveredAfter(root: Handle, ms: number): Handle {
    this.order.probe.setMax();
    return this.tree.seek(root, ms, true) ? this.tree.entry() : 0;
  }

  /** Throws if the tree is damaged, or does not have `count` entries. */
  check(root: Handle, count: number): void {
    this.tree.check(root, (key, entry) => {
      if (this.entries.timeKey(entry) !== key)
        throw new Error('stream: a pending entry is indexed under the wrong delivery time');
    });
    if (this.tree.count(root) !== count)
      throw new Error('stream: the delivery time index has the wrong number of entries');
  }
}
