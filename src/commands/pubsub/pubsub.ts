/** SUBSCRIBE and its variants, PUBLISH, PUBSUB and MONITOR. src/engine/pubsub delivers the messages. */

import { ERR, wrongFormError } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { EVENT } from '../../engine/pubsub/event-log.ts';
import { TOPIC } from '../../engine/pubsub/subscription-registry.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';
import { shardOfSlot, slotOf } from '../../storage/keyspace/slot.ts';

const NAME_TOO_LONG = 'ERR the channel name is too long';
const MESSAGE_TOO_LONG = 'ERR the message is too long to be published';
const NO_CAPACITY = 'OOM not enough memory for another subscription';

const SUBSCRIBED = ['subscribe', 'psubscribe', 'ssubscribe'];
const UNSUBSCRIBED = ['unsubscribe', 'punsubscribe', 'sunsubscribe'];

/**
 * Returns the subscription count that a (UN)SUBSCRIBE reply reports: the number of shard channels for that topic,
 * otherwise the number of channels plus patterns.
 */
function countOf(session: Session, topic: number): number {
  const { subscriptions } = session;
  if (subscriptions === null) return 0;
  return topic === TOPIC.shardChannel ? subscriptions.sharded : subscriptions.plain;
}

/**
 * Subscribes to the channels or patterns in the arguments, and writes a push reply for each. If any name is too long,
 * nothing is subscribed. If memory runs out, the subscriptions made so far remain.
 */
export function subscribe(session: Session, args: Args, topic: number, reply: ReplyWriter): void {
  const { pushes, cleanup } = session.server;
  for (let i = 1; i < args.count; i++) if (args.length(i) > pushes.maxNameBytes) return reply.error(NAME_TOO_LONG);
  session.answersByPush = true;
  cleanup.expect(args.count - 1);
  for (let i = 1; i < args.count; i++) {
    if (!pushes.subscribe(session, topic, args.text(i))) {
      reply.error(NO_CAPACITY);
      break;
    }
    reply.push(3);
    reply.bulkText(SUBSCRIBED[topic]);
    reply.bulk(args.buf, args.starts[i], args.ends[i]);
    reply.integer(countOf(session, topic));
  }
  recordCounts(session);
}

/**
 * Unsubscribes from the given channels or patterns or, without arguments, from all of this topic. Always writes at
 * least one push reply.
 */
export function unsubscribe(session: Session, args: Args, topic: number, reply: ReplyWriter): void {
  session.answersByPush = true;
  const named: string[] = [];
  for (let i = 1; i < args.count; i++) named.push(args.text(i));
  const names = args.count > 1 ? named : [...(session.subscriptions?.byTopic[topic].keys() ?? [])];
  for (const name of names) {
    session.server.pushes.unsubscribe(session, topic, name);
    reply.push(3);
    reply.bulkText(UNSUBSCRIBED[topic]);
    reply.bulkText(name);
    reply.integer(countOf(session, topic));
  }
  if (names.length === 0) {
    reply.push(3);
    reply.bulkText(UNSUBSCRIBED[topic]);
    reply.null();
    reply.integer(countOf(session, topic));
  }
  recordCounts(session);
}

/** Updates the subscription counts in the shared client record, which CLIENT LIST shows. */
function recordCounts(session: Session): void {
  const [channels, patterns, shardChannels] = session.subscriptions?.byTopic ?? [];
  session.server.clients.subscribed(session.record, channels?.size ?? 0, patterns?.size ?? 0, shardChannels?.size ?? 0);
}

/** Runs PUBLISH, or SPUBLISH with `isShard`. The reply counts only the receivers on this server. */
export function publish(session: Session, args: Args, isShard: boolean, reply: ReplyWriter): void {
  const { registry, log, remoteLog, transactionMessages } = session.server.pushes;
  const isDeferred = session.isExecuting && session.server.pushes.defersMessages;
  if (args.length(1) + args.length(2) > log.maxBytes) return reply.error(MESSAGE_TOO_LONG);
  // Once the message is delivered, the memory for its record can no longer be refused.
  if (remoteLog === null && !session.server.propagator.reserve(session, args)) return reply.error(ERR.NO_BUFFER);
  const { buf, starts, ends } = args;
  const receivers = registry.publish(isShard, isDeferred ? null : log, buf, starts[1], ends[1], starts[2], ends[2]);
  if (isDeferred && receivers > 0) transactionMessages.add(isShard, buf, starts[1], ends[1], starts[2], ends[2]);
  reply.integer(receivers);
  if (remoteLog === null) return session.server.propagator.send(session, isShard ? 'SPUBLISH' : 'PUBLISH', args, 1);
  // Forward the message to the other nodes. It is not propagated separately, because replicas also receive it over the
  // bus.
  remoteLog.append(
    isShard ? EVENT.shardMessage : EVENT.message,
    -1,
    0,
    0,
    buf,
    starts[1],
    ends[1],
    buf,
    starts[2],
    ends[2],
  );
}

/**
 * Returns true if the session's node should report this channel or pattern. With one node port per worker, cluster
 * clients sum the replies of all nodes, so only the node that would count a key of the same name reports it.
 */
function isCounted({ share, server }: Session, buf: Buffer, start: number, end: number): boolean {
  return share === null || share.counts[shardOfSlot(slotOf(buf, start, end), server.shards)];
}

/**
 * Returns the number of names that match the pattern, and writes them to `reply`. A null `pattern` matches all names; a
 * null `reply` only counts.
 */
function countNames(session: Session, topic: number, pattern: Buffer | null, reply: ReplyWriter | null): number {
  let count = 0;
  session.server.pushes.registry.forEachName(topic, (buf, start, end) => {
    if (pattern !== null && !globMatch(pattern, 0, pattern.length, buf, start, end, false)) return;
    if (!isCounted(session, buf, start, end)) return;
    reply?.bulk(buf, start, end);
    count++;
  });
  return count;
}

export function countPatterns(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.share === null) reply.integer(session.server.pushes.patternCount());
  else reply.integer(countNames(session, TOPIC.pattern, null, null));
}

/**
 * Replies with the subscribed names of a topic that match the pattern in argument 2, or with all names if there is no
 * pattern.
 */
export function replyChannels(session: Session, args: Args, topic: number, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'PUBSUB'));
  const mark = reply.mark();
  reply.arrayBefore(mark, countNames(session, topic, args.count > 2 ? args.bytes(2) : null, reply));
}

/** Replies with a flat array: each name from argument 2 on, followed by its number of subscribers. */
export function replyCounts(session: Session, args: Args, topic: number, reply: ReplyWriter): void {
  const { registry } = session.server.pushes;
  reply.array((args.count - 2) * 2);
  for (let i = 2; i < args.count; i++) {
    reply.bulk(args.buf, args.starts[i], args.ends[i]);
    const count = registry.count(topic, args.buf, args.starts[i], args.ends[i]);
    reply.integer(isCounted(session, args.buf, args.starts[i], args.ends[i]) ? count : 0);
  }
}

export const PUBSUB_HELP = [
  'CHANNELS [<pattern>]',
  '    List the channels that have subscribers, optionally filtered by <pattern>.',
  'NUMPAT',
  '    Return the number of distinct patterns that have subscribers.',
  'NUMSUB [<channel> ...]',
  '    Return the number of subscribers of each channel.',
  'SHARDCHANNELS [<pattern>]',
  '    Like CHANNELS, for shard channels.',
  'SHARDNUMSUB [<shardchannel> ...]',
  '    Like NUMSUB, for shard channels.',
];

/** Runs MONITOR: from now on the connection receives the commands that clients run. */
export function monitor(session: Session, _args: Args, reply: ReplyWriter): void {
  session.server.pushes.setMonitor(session, true);
  session.server.clients.setFlag(session.record, CLIENT_FLAG.monitor, true);
  reply.ok();
}
