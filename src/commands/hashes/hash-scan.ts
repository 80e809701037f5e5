/** The hash iterator that HSCAN passes to `scanMembers`. */

import { PART } from '../../engine/api/listpack-replies.ts';
import type { MemberWalk } from '../../engine/api/member-scan.ts';
import { TYPE_HASH } from '../../storage/keyspace/entry.ts';
import { openHash, replyValueAt } from './hash-access.ts';
import { replyList } from './hash-read.ts';

const LIST = 0;

export const HASH_WALK: MemberWalk = {
  type: TYPE_HASH,
  namesOnlyWord: 'novalues',
  open: (ctx) => openHash(ctx).encoding === LIST,
  replyAll(ctx, pattern, reply, namesOnly) {
    const { hashes } = ctx.ks.values;
    if (pattern.isAll) {
      replyList(hashes, namesOnly ? PART.field : PART.both, reply);
      return hashes.liveFields() * (namesOnly ? 1 : 2);
    }
    let replies = 0;
    for (hashes.rewind(); hashes.next();) replies += this.replyAt(ctx, hashes.at, pattern, reply, namesOnly);
    return replies;
  },
  scan: ({ ks }, cursor, visit) => ks.values.hashes.scan(cursor, visit),
  replyAt(ctx, position, pattern, reply, namesOnly) {
    const { hashes } = ctx.ks.values;
    if (hashes.isLapsed(position)) return 0;
    hashes.loadField(position);
    if (!pattern.fits(hashes.fBuf, hashes.fStart, hashes.fEnd)) return 0;
    reply.bulkView(hashes.fView, hashes.fBuf, hashes.fStart, hashes.fEnd);
    if (namesOnly) return 1;
    replyValueAt(ctx, hashes, position, reply);
    return 2;
  },
};
