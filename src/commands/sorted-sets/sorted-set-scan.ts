/** ZSCAN. */

import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { afterEachServer } from '../../env/module-state.ts';
import { formatDouble, formatG17 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import type { GlobPattern } from '../../storage/keyspace/patterns/glob-pattern.ts';
import type { SortedSets } from '../../storage/types/sorted-sets/sorted-set-value.ts';

let sets: SortedSets;
afterEachServer(() => (sets = undefined!));
let root = 0;

export const SORTED_SET_WALK: MemberWalk = {
  type: TYPE_SORTED_SET,
  namesOnlyWord: 'noscores',
  open({ ks, entry }) {
    sets = ks.values.sortedSets;
    root = ks.structure(entry);
    return ks.encodingOf(entry) === 0;
  },
  replyAll(pattern, reply, namesOnly) {
    let replies = 0;
    for (let more = sets.seekRank(root, 0, 0); more; more = sets.next()) {
      sets.loadElement();
      replies += replyLoaded(namesOnly ? null : formatDouble(sets.score), pattern, reply);
    }
    return replies;
  },
  scan: (cursor, visit) => sets.index.table.scan(sets.index.tableOf(root), cursor, visit),
  replyAt(position, pattern, reply, namesOnly) {
    sets.loadEntry(position);
    return replyLoaded(namesOnly ? null : formatG17(sets.index.scoreOf(position)), pattern, reply);
  },
};

/**
 * Writes the loaded member if it matches the pattern, and `score` unless that is null. Returns the number of replies
 * written.
 */
function replyLoaded(score: string | null, pattern: GlobPattern, reply: ReplyWriter): number {
  if (!pattern.fits(sets.mBuf, sets.mStart, sets.mEnd)) return 0;
  reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
  if (score === null) return 1;
  reply.bulkText(score);
  return 2;
}
