/** The set iterator that SSCAN passes to `scanMembers`. */

import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { afterEachServer, reused } from '../../env/module-state.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { SET_ENCODING, SetCursor, type Sets } from '../../storage/types/sets/set-value.ts';

const members = reused(new SetCursor());
let sets: Sets;
afterEachServer(() => (sets = undefined!));
let root = 0;
let encoding = 0;

export const SET_WALK: MemberWalk = {
  type: TYPE_SET,
  open({ ks, entry }) {
    sets = ks.values.sets;
    root = ks.structure(entry);
    encoding = ks.encodingOf(entry);
    return encoding !== SET_ENCODING.table;
  },
  replyAll(pattern, reply) {
    let replies = 0;
    for (let more = members.open(sets, root, encoding); more; more = members.next()) {
      if (!pattern.fits(members.mBuf, members.mStart, members.mEnd)) continue;
      reply.bulkView(members.mView, members.mBuf, members.mStart, members.mEnd);
      replies++;
    }
    return replies;
  },
  scan: (cursor, visit) => sets.table.scan(root, cursor, visit),
  replyAt(position, pattern, reply) {
    sets.loadEntry(position);
    if (!pattern.fits(sets.mBuf, sets.mStart, sets.mEnd)) return 0;
    reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
    return 1;
  },
};
