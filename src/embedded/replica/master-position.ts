/** A master's position in its replication history, as reported by INFO replication. */

export interface MasterPosition {
  /** The replication ID, or '' if the server has no replication backlog, in which case its offset is meaningless. */
  readonly id: string;
  readonly offset: number;
  /** The previous replication ID (`master_replid2`), and the offset up to which both histories are identical. */
  readonly previousId: string;
  readonly previousOffset: number;
  /** If the server is a replica or a follower in a Raft group: its master, as `host port`. Otherwise null. */
  readonly follows: string | null;
}

/**
 * Parses the text of INFO replication. `id` is '' without a backlog, and `follows` is `host port`, or null for a
 * master.
 */
export function positionOfInfo(info: string): MasterPosition {
  const field = (name: string): string => {
    const at = info.indexOf(`\n${name}:`);
    return at < 0 ? '' : info.slice(at + name.length + 2, info.indexOf('\r', at));
  };
  return {
    id: field('repl_backlog_active') === '1' ? field('master_replid') : '',
    offset: Number(field('master_repl_offset')),
    previousId: field('master_replid2'),
    // `second_repl_offset` is the 1-based position of the first byte that differs.
    previousOffset: Number(field('second_repl_offset')) - 1,
    // A Raft follower can report the role `master` (raft-follower-role), but always names its leader.
    follows:
      field('role') === 'master' && field('master_host') === ''
        ? null
        : `${field('master_host')} ${field('master_port')}`,
  };
}

/** Returns true if a master at `later` has all the writes that a master had at `earlier`. */
export function continues(later: MasterPosition, earlier: MasterPosition): boolean {
  if (later.id === earlier.id) return later.offset >= earlier.offset;
  return later.previousId === earlier.id && later.previousOffset >= earlier.offset;
}
