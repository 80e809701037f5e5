/**
 * The options KEEPREF, DELREF and ACKED of XADD, XTRIM, XDELEX and XACKDEL, which control the deletion of entries that
 * consumer groups still reference. A group references the entries that are pending in it and the entries that it has
 * not read yet.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_ID, StreamId } from '../../storage/types/streams/stream-id.ts';
import { StreamIdList } from '../../storage/types/streams/stream-id-list.ts';
import type { TrimFilter } from '../../storage/types/streams/stream-selective-trim.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { effectIds } from './stream-effects.ts';

/**
 * `keep` (KEEPREF) deletes the entry but leaves it in the pending entries lists. `drop` (DELREF) also removes it from
 * those lists. `protect` (ACKED) deletes it only if no group references it.
 */
export const REFERENCES = { none: 0, keep: 1, drop: 2, protect: 3 } as const;

/** Returns the REFERENCES value for the option in argument `at`, or `none` if the argument is not such an option. */
export function referencesArgument(args: Args, at: number): number {
  if (args.equalsIgnoreCase(at, 'keepref')) return REFERENCES.keep;
  if (args.equalsIgnoreCase(at, 'delref')) return REFERENCES.drop;
  return args.equalsIgnoreCase(at, 'acked') ? REFERENCES.protect : REFERENCES.none;
}

const KEPT_LISTS = 16;

/** Checks and removes the consumer groups' references to entries that the running command deletes. */
export class GroupReferences implements TrimFilter {
  private streams!: Streams;
  private ctx!: CommandContext;
  private args!: Args;
  private groups: readonly Handle[] = [];
  /** For each group, the IDs that `drop` has acknowledged and `recordDropped` has not yet journaled. */
  private readonly dropped: StreamIdList[] = [];
  /** The smallest last delivered ID of all groups. Every group has read the entries up to this ID. */
  private readonly readByAll = new StreamId();
  private readonly other = new StreamId();
  private protects = false;

  /** Prepares for a command on the stream at key argument 1. `choice` is one of REFERENCES. */
  open(ctx: CommandContext, args: Args, streams: Streams, root: Handle, choice: number): void {
    this.ctx = ctx;
    this.args = args;
    this.streams = streams;
    this.protects = choice === REFERENCES.protect;
    // Clear IDs left over from an earlier command, which skips `recordDropped` if its key is not journaled.
    for (const ids of this.dropped) ids?.clear();
    const table = streams.groupsOf(root);
    this.groups = table === 0 || choice === REFERENCES.keep ? [] : streams.groups.allGroups(table);
    this.readByAll.copy(MAX_ID);
    for (const group of this.groups) {
      streams.groups.loadLastId(group, this.other);
      if (this.other.compare(this.readByAll) < 0) this.readByAll.copy(this.other);
    }
  }

  isReferenced(id: StreamId): boolean {
    if (id.compare(this.readByAll) > 0) return true;
    const { groups } = this.streams;
    for (const group of this.groups) if (groups.pending.find(groups.pendingOf(group), id) !== 0) return true;
    return false;
  }

  /** Removes the entry from the pending entries of all groups. */
  drop(id: StreamId): void {
    const { groups } = this.streams;
    for (let i = 0; i < this.groups.length; i++) {
      const group = this.groups[i];
      const entry = groups.pending.find(groups.pendingOf(group), id);
      if (entry === 0) continue;
      groups.acknowledge(group, entry);
      this.ctx.countChanges();
      this.dropped[i] ??= new StreamIdList();
      this.dropped[i].add(id);
    }
  }

  /** Records an XACK for the dropped entries. Call it once after the last `drop`. */
  recordDropped(): void {
    const { ctx, args, streams, groups, dropped } = this;
    for (let i = 0; i < groups.length; i++) {
      if (dropped[i] === undefined) continue;
      effectIds(ctx, args, streams, groups[i], dropped[i]);
      dropped[i].clear();
    }
    // Release the lists if there are many, because a stream may have thousands of groups.
    if (dropped.length > KEPT_LISTS) dropped.length = 0;
  }

  // ---- TrimFilter

  shouldDelete(id: StreamId): boolean {
    if (this.protects) return !this.isReferenced(id);
    this.drop(id);
    return true;
  }

  keepsFrom(id: StreamId): boolean {
    return this.protects && id.compare(this.readByAll) > 0;
  }

  keepsRange(first: StreamId, last: StreamId, entries: number): boolean {
    if (!this.protects) return false;
    const { groups } = this.streams;
    return this.groups.some((group) => groups.pending.countFrom(groups.pendingOf(group), first, last) === entries);
  }
}
