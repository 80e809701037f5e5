/**
 * KEEPREF, DELREF and ACKED: what becomes of entries that consumer groups still refer to when XADD, XTRIM, XDELEX and
 * XACKDEL delete them. A group refers to entries that are pending in it, and to those that it has not read yet.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_ID, StreamId } from '../../storage/types/streams/stream-id.ts';
import { StreamIdList } from '../../storage/types/streams/stream-id-list.ts';
import type { TrimJudge } from '../../storage/types/streams/stream-selective-trim.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { effectIds } from './stream-effects.ts';

/**
 * With `keep` the entry is deleted, but stays pending. With `drop` it also stops being pending. With `protect` it is
 * deleted only if no group refers to it.
 */
export const REFERENCES = { none: 0, keep: 1, drop: 2, protect: 3 } as const;

/** Returns the choice that argument `at` names, or `none` if it is another word. */
export function referencesArgument(args: Args, at: number): number {
  if (args.equalsIgnoreCase(at, 'keepref')) return REFERENCES.keep;
  if (args.equalsIgnoreCase(at, 'delref')) return REFERENCES.drop;
  return args.equalsIgnoreCase(at, 'acked') ? REFERENCES.protect : REFERENCES.none;
}

const KEPT_LISTS = 16;

/** The groups of the stream of the running command. */
export class GroupReferences implements TrimJudge {
  private streams!: Streams;
  private ctx!: CommandContext;
  private args!: Args;
  private groups: readonly number[] = [];
  /** The ids that `drop` has acknowledged and `recordDropped` has not yet recorded, for each group. */
  private readonly dropped: StreamIdList[] = [];
  /** The last id that all groups have read. */
  private readonly readByAll = new StreamId();
  private readonly other = new StreamId();
  private protects = false;

  /** Prepares for a command on the stream at key argument 1. `choice` is one of REFERENCES. */
  open(ctx: CommandContext, args: Args, streams: Streams, root: number, choice: number): void {
    this.ctx = ctx;
    this.args = args;
    this.streams = streams;
    this.protects = choice === REFERENCES.protect;
    // Ids of an earlier command can be left, because they are not recorded where there is no journal.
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
      this.ctx.dirty++;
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
    // A stream may have thousands of groups.
    if (dropped.length > KEPT_LISTS) dropped.length = 0;
  }

  // ---- TrimJudge

  takes(id: StreamId): boolean {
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
