/**
 * Keyspace events. A record in the event log contains the database, the key and the event. The reader converts it to
 * messages on the channels `__keyspace@<db>__:<key>` and `__keyevent@<db>__:<event>`.
 */

import { reused } from '../../env/module-state.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { EVENT_CLASS, KEY_EVENTS, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import type { NodeShare } from '../../storage/shard/topology.ts';
import type { EventLog, LogRecord } from './event-log.ts';
import { BOTH_CHANNELS, CHANNELS, type SubscriptionRegistry, TOPIC } from './subscription-registry.ts';

const LETTERS: readonly [letter: string, bit: number][] = [
  ['K', CHANNELS.keyspace],
  ['E', CHANNELS.keyevent],
  ['g', EVENT_CLASS.generic],
  ['$', EVENT_CLASS.string],
  ['l', EVENT_CLASS.list],
  ['s', EVENT_CLASS.set],
  ['h', EVENT_CLASS.hash],
  ['z', EVENT_CLASS.sortedSet],
  ['x', EVENT_CLASS.expired],
  ['e', EVENT_CLASS.evicted],
  ['t', EVENT_CLASS.stream],
  ['d', EVENT_CLASS.module],
  ['a', EVENT_CLASS.array],
  ['n', EVENT_CLASS.newKey],
  ['o', EVENT_CLASS.overwritten],
  ['c', EVENT_CLASS.typeChanged],
  ['m', EVENT_CLASS.miss],
];
/** The letter A: all classes except misses, new keys, overwrites and changes of type. */
const ALL_LETTERS = 'g$lshzxetda';

/** Parses notify-keyspace-events to bits of EVENT_CLASS and CHANNELS. Returns 0 if no events are sent. */
export function eventBitsOf(setting: string): number {
  const letters = setting.replace('A', ALL_LETTERS);
  let bits = 0;
  for (const [letter, bit] of LETTERS) if (letters.includes(letter)) bits |= bit;
  const channels = bits & BOTH_CHANNELS;
  return channels === 0 || bits === channels ? 0 : bits;
}

/** Appends an event of the key bytes[start, end), if somebody has subscribed to it. `bits` is from eventBitsOf. */
export function appendKeyEvent(
  registry: SubscriptionRegistry,
  log: EventLog,
  bits: number,
  shard: number,
  db: number,
  event: KeyEvent,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  const wanted = bits & registry.eventChannels;
  channels.rewind(0);
  if ((wanted & CHANNELS.keyspace) !== 0) writeKeyspaceChannel(channels, db, bytes, start, end);
  const middle = channels.pos;
  if ((wanted & CHANNELS.keyevent) !== 0) writeKeyeventChannel(channels, db, event.nameBytes);
  const extra = event.index * 4 + (bits & BOTH_CHANNELS);
  registry.publishKeyEvent(log, channels.buf, middle, channels.pos, shard, db, extra, bytes, start, end);
}

const channels = reused(new ReplyWriter(1024));
/** The cached channel name prefixes for keyspace and keyevent notifications, indexed by database. */
const keyspacePrefixes: Buffer[] = [];
const keyeventPrefixes: Buffer[] = [];

function writeKeyspaceChannel(out: ReplyWriter, db: number, key: Buffer, start: number, end: number): void {
  const prefix = (keyspacePrefixes[db] ??= Buffer.from(`__keyspace@${db}__:`));
  out.raw(prefix, 0, prefix.length);
  out.raw(key, start, end);
}

function writeKeyeventChannel(out: ReplyWriter, db: number, name: Buffer): void {
  const prefix = (keyeventPrefixes[db] ??= Buffer.from(`__keyevent@${db}__:`));
  out.raw(prefix, 0, prefix.length);
  out.raw(name, 0, name.length);
}

/**
 * Returns true if a per-worker node should deliver an event of this shard to the subscription `name`. Cluster clients
 * subscribe on all nodes and must receive each event exactly once. The exception is the channel of a single key, to
 * which they subscribe only on the node that their slot map lists for that key.
 */
export function isForNode(share: NodeShare | null, topic: number, name: string, shard: number): boolean {
  if (share === null) return true;
  return (topic === TOPIC.channel && name.startsWith('__keyspace@') ? share.hasOwned : share.counts)[shard];
}

export type DeliverOn = (
  record: LogRecord,
  channel: Buffer,
  channelStart: number,
  channelEnd: number,
  message: Buffer,
  start: number,
  end: number,
) => void;

/** Calls `deliver` for each message of a keyspace event. `scratch` is a buffer for channel names. */
export function writeKeyEvent(record: LogRecord, scratch: ReplyWriter, deliver: DeliverOn): void {
  const name = KEY_EVENTS[Math.floor(record.extra / 4)].nameBytes;
  const { buf, aStart, aEnd } = record;
  if ((record.extra & CHANNELS.keyspace) !== 0) {
    scratch.rewind(0);
    writeKeyspaceChannel(scratch, record.number, buf, aStart, aEnd);
    deliver(record, scratch.buf, 0, scratch.pos, name, 0, name.length);
  }
  if ((record.extra & CHANNELS.keyevent) !== 0) {
    scratch.rewind(0);
    writeKeyeventChannel(scratch, record.number, name);
    deliver(record, scratch.buf, 0, scratch.pos, buf, aStart, aEnd);
  }
}
