/** Publish and subscribe commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName, KeySpec } from '../../engine/api/spec/spec.ts';
import { commandFamily, container, optional, several, text } from '../../engine/api/spec-parts.ts';
import { TOPIC } from '../../engine/pubsub/subscription-registry.ts';
import { helpCommand } from '../server/help-command.ts';
import { countPatterns, PUBSUB_HELP, publish, replyChannels, replyCounts, subscribe, unsubscribe } from './pubsub.ts';

const command = commandFamily('pubsub');

const PER_NAME = 'O(N) for N names.';
const SUBSCRIPTION: FlagName[] = ['pubsub', 'noscript', 'loading', 'stale'];
const INSPECT: FlagName[] = ['pubsub', 'loading', 'stale'];
const PATTERN: CommandDocArgument = { name: 'pattern', type: 'pattern' };
const CHANNEL = text('channel');
const SHARD_CHANNEL = text('shardchannel');
const MESSAGE = text('message');
/** The COMMAND DOCS argument for each kind of subscription, indexed by TOPIC. */
const TOPIC_ARGUMENTS = [CHANNEL, PATTERN, SHARD_CHANNEL];

/** Returns the key specs for shard channels, which have hash slots like keys, but are not keys. */
function shardChannelKeys(last: number): KeySpec[] {
  return [{ flags: ['not_key'], begin: 1, find: { kind: 'range', last, step: 1, limit: 0 } }];
}

/** Describes SUBSCRIBE, UNSUBSCRIBE or one of their forms for patterns and shard channels. */
function subscription(name: string, since: string, topic: number, isEnd: boolean, summary: string): CommandSpec {
  const names = several(TOPIC_ARGUMENTS[topic]);
  return command(
    name,
    since,
    isEnd ? -1 : -2,
    isEnd ? SUBSCRIPTION : ['denyoom', ...SUBSCRIPTION],
    topic === TOPIC.shardChannel ? shardChannelKeys(-1) : [],
    {
      summary,
      complexity: PER_NAME,
      arguments: [isEnd ? optional(names) : names],
      forSubscribers: true,
      ...(isEnd ? {} : { channels: topic === TOPIC.pattern ? 'patterns' : 'all' }),
      session: (session, args, reply) => (isEnd ? unsubscribe : subscribe)(session, args, topic, reply),
    },
  );
}

function publisher(name: string, since: string, isShard: boolean, summary: string, complexity: string): CommandSpec {
  const flags: FlagName[] = ['pubsub', 'loading', 'stale', 'fast', 'may_replicate'];
  return command(name, since, 3, isShard ? flags : [...flags, 'sentinel'], isShard ? shardChannelKeys(0) : [], {
    summary,
    complexity,
    arguments: [isShard ? SHARD_CHANNEL : CHANNEL, MESSAGE],
    channels: 'first',
    session: (session, args, reply) => publish(session, args, isShard, reply),
  });
}

/** Describes PUBSUB CHANNELS, NUMSUB or one of their forms for shard channels. */
function inspector(name: string, since: string, topic: number, isCount: boolean, summary: string): CommandSpec {
  return command(name, since, -2, INSPECT, [], {
    summary,
    complexity: isCount ? PER_NAME : 'O(N) for N channels',
    arguments: [isCount ? optional(several(TOPIC_ARGUMENTS[topic])) : optional(PATTERN)],
    session: (session, args, reply) => (isCount ? replyCounts : replyChannels)(session, args, topic, reply),
  });
}

export const PUBSUB_COMMANDS: CommandSpec[] = [
  subscription('subscribe', '2.0.0', TOPIC.channel, false, 'Subscribes to channels.'),
  subscription('psubscribe', '2.0.0', TOPIC.pattern, false, 'Subscribes to all channels that match patterns.'),
  subscription('ssubscribe', '7.0.0', TOPIC.shardChannel, false, 'Subscribes to shard channels.'),
  subscription('unsubscribe', '2.0.0', TOPIC.channel, true, 'Unsubscribes from channels.'),
  subscription('punsubscribe', '2.0.0', TOPIC.pattern, true, 'Unsubscribes from patterns.'),
  subscription('sunsubscribe', '7.0.0', TOPIC.shardChannel, true, 'Unsubscribes from shard channels.'),
  publisher(
    'publish',
    '2.0.0',
    false,
    'Sends a message to the subscribers of a channel.',
    'O(N+M) for N subscribers of the channel and M patterns',
  ),
  publisher(
    'spublish',
    '7.0.0',
    true,
    'Sends a message to the subscribers of a shard channel.',
    'O(N) for N subscribers of the channel',
  ),
  container('pubsub', 'pubsub', '2.8.0', 'A container for Pub/Sub introspection commands.', [
    inspector('channels', '2.8.0', TOPIC.channel, false, 'Lists the channels with subscribers.'),
    command('numpat', '2.8.0', 2, INSPECT, [], {
      summary: 'Counts the patterns with subscribers.',
      complexity: 'O(1)',
      session: countPatterns,
    }),
    inspector('numsub', '2.8.0', TOPIC.channel, true, 'Counts the subscribers of channels.'),
    inspector('shardchannels', '7.0.0', TOPIC.shardChannel, false, 'Lists the shard channels with subscribers.'),
    inspector('shardnumsub', '7.0.0', TOPIC.shardChannel, true, 'Counts the subscribers of shard channels.'),
    helpCommand('PUBSUB', '6.2.0', 'pubsub', [], PUBSUB_HELP),
  ]),
];
