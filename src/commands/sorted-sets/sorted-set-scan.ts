/** ZSCAN. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { formatG17 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import type { GlobPattern } from '../../storage/keyspace/patterns/glob-pattern.ts';
import type { SortedSets } from '../../storage/types/sorted-sets/sorted-set-value.ts';

export const SORTED_SET_WALK: MemberWalk = {
  type: TYPE_SORTED_SET,
  namesOnlyWord: 'noscores',
  open: ({ ks, entry }) => ks.encodingOf(entry) === 0,
  replyAll({ ks, entry }, pattern, reply, namesOnly) {
    const sets = ks.values.sortedSets;
    let replies = 0;
    for (let more = sets.seekRank(ks.structure(entry), 0, 0); more; more = sets.next()) {
      sets.loadMember();
      if (!replyIfMatched(sets, pattern, reply)) continue;
      replies += namesOnly ? 1 : 2;
      // A listpack stores the score as a string, so reply with it unchanged.
      if (!namesOnly && sets.loadStoredScore()) reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
    }
    return replies;
  },
  scan({ ks, entry }, cursor, visit) {
    const { index } = ks.values.sortedSets;
    return index.table.scan(index.tableOf(ks.structure(entry)), cursor, visit);
  },
  replyAt({ ks }, position: Handle, pattern, reply, namesOnly) {
    const sets = ks.values.sortedSets;
    sets.loadEntry(position);
    if (!replyIfMatched(sets, pattern, reply)) return 0;
    if (namesOnly) return 1;
    reply.bulkText(formatG17(sets.index.scoreOf(position)));
    return 2;
  },
};

/** Replies with the loaded member if it matches the pattern. Returns true if it matched. */
function replyIfMatched(sets: SortedSets, pattern: GlobPattern, reply: ReplyWriter): boolean {
  if (!pattern.fits(sets.mBuf, sets.mStart, sets.mEnd)) return false;
  reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
  return true;
}
