/**
 * Trims a stream entry by entry, for XADD and XTRIM with DELREF or ACKED. Whole nodes cannot be freed without
 * inspecting them, because some entries must be kept, or each deleted entry must be reported.
 */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { MAX_ID, StreamId, ZERO_ID } from './stream-id.ts';
import { StreamIdList } from './stream-id-list.ts';
import { DELETED } from './stream-node.ts';
import { type Streams, TRIM } from './stream-value.ts';

/** Decides which entries are deleted. The methods are called with ascending ids. */
export interface TrimFilter {
  /** Returns true if the entry `id` is to be deleted now. */
  shouldDelete(id: StreamId): boolean;
  /** Returns true if the filter keeps all entries from `id` on. */
  keepsFrom(id: StreamId): boolean;
  /** Returns true if the filter is certain to keep all `entries` entries with ids from `first` to `last`. */
  keepsRange(first: StreamId, last: StreamId, entries: number): boolean;
}

/** Trims a stream and asks a TrimFilter about each entry. One object is reused by many commands. */
export class SelectiveTrim {
  /** The ids of the deleted entries that come after an entry that was kept, and therefore leave gaps in the stream. */
  readonly holes = new StreamIdList();
  private readonly first = new StreamId();
  private readonly last = new StreamId();
  /** The nodes in which entries were marked as deleted, and the number of marked entries in each. */
  private readonly nodes: Handle[] = [];
  private readonly marks: number[] = [];

  /**
   * Deletes the oldest entries down to `maxLength`, or all before `minId`, except those that `filter` keeps. `strategy`
   * is one of TRIM. Stops before a node that might raise the number of deleted entries above `limit` (0 means no
   * limit). Returns the number of deleted entries.
   *
   * As in Redis, trimming stops after the first node that has more entries than remain to be deleted, even if the
   * filter keeps some of them. A Redis master propagates the command unchanged, so its replica must stop at the same
   * entry.
   */
  run(
    arena: Arena,
    streams: Streams,
    root: Handle,
    strategy: number,
    maxLength: number,
    minId: StreamId,
    limit: number,
    filter: TrimFilter,
  ): number {
    const { cursor } = streams;
    this.nodes.length = this.marks.length = 0;
    this.holes.clear();
    let left = strategy === TRIM.maxLength ? streams.length(root) - maxLength : Number.POSITIVE_INFINITY;
    let deleted = 0;
    let anyKept = false;
    let node: Handle = 0;
    let isLastNode = false;
    cursor.begin(streams.nodesOf(root), ZERO_ID, MAX_ID, false);
    while (left > 0 && cursor.next()) {
      const { id } = cursor;
      if ((strategy === TRIM.minId && id.compare(minId) >= 0) || filter.keepsFrom(id)) break;
      if (cursor.node !== node) {
        if (isLastNode) break;
        node = cursor.node;
        streams.nodes.openMaster(node);
        isLastNode = streams.nodes.live > left;
        if (limit !== 0 && deleted + streams.nodes.live > limit) break;
        if (this.keepsNode(streams, node, filter)) {
          anyKept = true;
          cursor.skipNode();
          continue;
        }
      }
      if (!filter.shouldDelete(id)) {
        anyKept = true;
        continue;
      }
      this.mark(arena, node, cursor.flagsAt);
      if (anyKept) this.holes.add(id);
      left--;
      deleted++;
    }
    for (let i = 0; i < this.nodes.length; i++) streams.settleMarked(root, this.nodes[i], this.marks[i]);
    if (deleted > 0) streams.settleTrim(root, deleted, this.lastHole());
    return deleted;
  }

  /** Returns true if the filter keeps the whole node. The node's master entry must be open. */
  private keepsNode(streams: Streams, node: Handle, filter: TrimFilter): boolean {
    const { live, deleted } = streams.nodes;
    // Do not skip a node with deleted entries, because groups may still refer to those entries.
    if (deleted > 0) return false;
    streams.nodes.firstId(node, this.first);
    streams.lastIdOf(node, this.last);
    return filter.keepsRange(this.first, this.last, live);
  }

  private mark(arena: Arena, node: Handle, flagsAt: number): void {
    const last = this.nodes.length - 1;
    if (this.nodes[last] === node) {
      this.marks[last]++;
    } else {
      arena.willChange(node);
      this.nodes.push(node);
      this.marks.push(1);
    }
    arena.u8[segmentOf(node)][flagsAt] |= DELETED;
  }

  private lastHole(): StreamId {
    const { holes, last } = this;
    if (holes.count === 0) return ZERO_ID;
    holes.load(holes.count - 1, last);
    return last;
  }
}
