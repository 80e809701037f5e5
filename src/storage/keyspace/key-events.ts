/** The events of keyspace notifications, and their classes, which `notify-keyspace-events` selects. */
export const EVENT_CLASS = {
  generic: 1 << 2,
  string: 1 << 3,
  list: 1 << 4,
  set: 1 << 5,
  hash: 1 << 6,
  sortedSet: 1 << 7,
  expired: 1 << 8,
  evicted: 1 << 9,
  stream: 1 << 10,
  miss: 1 << 11,
  /** Events of the types that Redis implements as modules. */
  module: 1 << 13,
  newKey: 1 << 14,
  overwritten: 1 << 15,
  typeChanged: 1 << 16,
  array: 1 << 17,
} as const;

export interface KeyEvent {
  readonly name: string;
  readonly nameBytes: Buffer;
  /** An EVENT_CLASS bit. */
  readonly classBit: number;
  /** The index in KEY_EVENTS. It identifies the event in messages between threads. */
  readonly index: number;
}

const allEvents: KeyEvent[] = [];
/** All events, by index. It grows while the modules of features load. */
export const KEY_EVENTS: readonly KeyEvent[] = allEvents;

/** Registers events of one class, and returns them by name. All workers must do so in the same order. */
export function keyEvents<Name extends string>(classBit: number, names: readonly Name[]): { [name in Name]: KeyEvent } {
  const table: { [name: string]: KeyEvent } = {};
  for (const name of names) {
    const event: KeyEvent = { name, nameBytes: Buffer.from(name, 'latin1'), classBit, index: allEvents.length };
    allEvents.push(event);
    table[name] = event;
  }
  return table as { [name in Name]: KeyEvent };
}

const { generic, string, list, set, hash, sortedSet, stream } = EVENT_CLASS;

export const GENERIC_EVENT = keyEvents(generic, [
  ...(['del', 'expire', 'persist', 'rename_from', 'rename_to', 'move_from', 'move_to', 'copy_to', 'restore'] as const),
  'sortstore',
]);
export const STRING_EVENT = keyEvents(string, [
  'set',
  'append',
  'setrange',
  'incrby',
  'incrbyfloat',
  'setbit',
  'pfadd',
] as const);
export const LIST_EVENT = keyEvents(list, [
  'lpush',
  'rpush',
  'lpop',
  'rpop',
  'linsert',
  'lset',
  'lrem',
  'ltrim',
] as const);
export const SET_EVENT = keyEvents(set, [
  ...(['sadd', 'srem', 'spop', 'sinterstore', 'sunionstore', 'sdiffstore'] as const),
]);
export const HASH_EVENT = keyEvents(hash, [
  ...(['hset', 'hincrby', 'hincrbyfloat', 'hdel', 'hexpire', 'hexpired', 'hpersist'] as const),
]);
export const SORTED_SET_EVENT = keyEvents(sortedSet, [
  ...(['zadd', 'zincr', 'zrem', 'zremrangebyscore', 'zremrangebyrank', 'zremrangebylex', 'zdiffstore'] as const),
  ...(['zinterstore', 'zunionstore', 'zrangestore', 'zpopmin', 'zpopmax', 'geosearchstore', 'georadiusstore'] as const),
]);
export const STREAM_EVENT = keyEvents(stream, [
  ...(['xadd', 'xdel', 'xtrim', 'xsetid', 'xgroup-create', 'xgroup-createconsumer', 'xgroup-delconsumer'] as const),
  ...(['xgroup-destroy', 'xgroup-setid'] as const),
]);
/**
 * Events that are not specific to a command: expiry, eviction, the creation or replacement of a key, and a read of a
 * missing key.
 */
export const LIFECYCLE_EVENT = {
  ...keyEvents(EVENT_CLASS.expired, ['expired']),
  ...keyEvents(EVENT_CLASS.evicted, ['evicted']),
  ...keyEvents(EVENT_CLASS.newKey, ['new']),
  ...keyEvents(EVENT_CLASS.miss, ['keymiss']),
  ...keyEvents(EVENT_CLASS.overwritten, ['overwritten']),
  ...keyEvents(EVENT_CLASS.typeChanged, ['type_changed']),
};
