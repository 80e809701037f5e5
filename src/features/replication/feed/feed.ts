/** FEED READ and FEED INFO (docs/guide/feed.md). */

import { msArgument } from '../../../commands/blocking/blocking.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { rangeArgument } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { GlobPattern } from '../../../storage/keyspace/patterns/glob-pattern.ts';
import { FeedChanges } from './feed-changes.ts';
import { FEED_ERROR, type FeedPosition, FeedRead, feedRefusal, positionText } from './feed-read.ts';

const POSITION = /^([0-9a-f]{40})-(\d{1,16})$/;
const MAX_POSITION_BYTES = 57;

/** Returns the error reply if this server is a Raft member that cannot serve the change feed, or null. */
function groupRefusal({ server: { placement, replication, journals } }: Session): string | null {
  if (!journals[0].hasDurabilityProvider) return null;
  if (placement!.hasRegions) return FEED_ERROR.regions;
  if (replication.isStandby) return FEED_ERROR.standby;
  return replication.marks.feedBytes === 0 ? FEED_ERROR.offAtLeader : null;
}

export function feedRead(session: Session, args: Args, reply: ReplyWriter): void {
  const { replication, commands, features } = session.server;
  const pattern = new GlobPattern();
  let count = Number.POSITIVE_INFINITY;
  let timeoutMs: number | null = null;
  for (let at = 3; at < args.count; at += 2) {
    if (at + 1 === args.count) return reply.error(ERR.SYNTAX);
    if (args.equalsIgnoreCase(at, 'count'))
      count = rangeArgument(args, at + 1, 1, Number.POSITIVE_INFINITY, reply, ERR.NOT_POSITIVE);
    else if (args.equalsIgnoreCase(at, 'block')) timeoutMs = msArgument(args, at + 1, session.nowMs, reply);
    // The pattern gets a copy of the bytes (rule "waiting clients own their input").
    else if (args.equalsIgnoreCase(at, 'match')) pattern.set(args.bytes(at + 1), 0, args.length(at + 1));
    else return reply.error(ERR.SYNTAX);
    if (Number.isNaN(count) || Number.isNaN(timeoutMs)) return;
  }
  const refusal = groupRefusal(session);
  if (refusal !== null) return reply.error(refusal);
  const from = args.length(2) > MAX_POSITION_BYTES ? null : positionOf(args.text(2), replication);
  if (from === null) return reply.error(FEED_ERROR.malformed);
  const read = new FeedRead(replication, from, new FeedChanges(commands, pattern), count);
  features.replication!.readers.read(session, args, read, session.isExecuting ? null : timeoutMs, reply);
}

function positionOf(text: string, log: StreamLog): FeedPosition | null {
  if (text === '$' || text === '-') {
    const { id, oldest, head } = log.history();
    return { id, offset: text === '$' ? head : oldest };
  }
  const parts = POSITION.exec(text);
  return parts === null ? null : { id: parts[1], offset: Number(parts[2]) };
}

export function feedInfo(session: Session, _args: Args, reply: ReplyWriter): void {
  const { replication } = session.server;
  const refusal = groupRefusal(session) ?? feedRefusal(replication);
  if (refusal !== null) return reply.error(refusal);
  const { id, oldest, head } = replication.history();
  reply.map(3);
  reply.bulkText('oldest');
  reply.bulkText(positionText(id, oldest));
  reply.bulkText('current');
  reply.bulkText(positionText(id, head));
  reply.bulkText('bytes');
  reply.integer(head - oldest);
}
