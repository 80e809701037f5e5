/** The set iterator that SSCAN passes to `scanMembers`. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { reused } from '../../env/module-state.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { SET_ENCODING, SetCursor } from '../../storage/types/sets/set-value.ts';

const members = reused(new SetCursor());

export const SET_WALK: MemberWalk = {
  type: TYPE_SET,
  open: ({ ks, entry }) => ks.encodingOf(entry) !== SET_ENCODING.table,
  replyAll({ ks, entry }, pattern, reply) {
    let replies = 0;
    let more = members.open(ks.values.sets, ks.structure(entry), ks.encodingOf(entry));
    for (; more; more = members.next()) {
      if (!pattern.fits(members.mBuf, members.mStart, members.mEnd)) continue;
      reply.bulkView(members.mView, members.mBuf, members.mStart, members.mEnd);
      replies++;
    }
    return replies;
  },
  scan: ({ ks, entry }, cursor, visit) => ks.values.sets.table.scan(ks.structure(entry), cursor, visit),
  replyAt({ ks }, position: Handle, pattern, reply) {
    const { sets } = ks.values;
    sets.loadEntry(position);
    if (!pattern.fits(sets.mBuf, sets.mStart, sets.mEnd)) return 0;
    reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
    return 1;
  },
};
