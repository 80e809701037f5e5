/** The hash iterator that HSCAN passes to `scanMembers`. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { PART } from '../../engine/api/listpack-replies.ts';
import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { afterEachServer } from '../../env/module-state.ts';
import { TYPE_HASH } from '../../storage/keyspace/entry.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { openHash, replyValueAt } from './hash-access.ts';
import { replyList } from './hash-read.ts';

const LIST = 0;
let ctx: CommandContext;
let hashes: Hashes;
afterEachServer(() => (ctx = hashes = undefined!));

export const HASH_WALK: MemberWalk = {
  type: TYPE_HASH,
  namesOnlyWord: 'novalues',
  open(running) {
    ctx = running;
    hashes = openHash(running);
    return hashes.encoding === LIST;
  },
  replyAll(pattern, reply, namesOnly) {
    if (pattern.isAll) {
      replyList(hashes, namesOnly ? PART.field : PART.both, reply);
      return hashes.liveFields() * (namesOnly ? 1 : 2);
    }
    let replies = 0;
    for (hashes.rewind(); hashes.next(); ) replies += this.replyAt(hashes.at, pattern, reply, namesOnly);
    return replies;
  },
  scan: (cursor, visit) => hashes.scan(cursor, visit),
  replyAt(position, pattern, reply, namesOnly) {
    if (hashes.isLapsed(position)) return 0;
    hashes.loadField(position);
    if (!pattern.fits(hashes.fBuf, hashes.fStart, hashes.fEnd)) return 0;
    reply.bulkView(hashes.fView, hashes.fBuf, hashes.fStart, hashes.fEnd);
    if (namesOnly) return 1;
    replyValueAt(ctx, hashes, position, reply);
    return 2;
  },
};
