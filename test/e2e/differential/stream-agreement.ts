/**
 * Compares replies about consumer groups. It ignores times, which depend on when a command arrived. It also ignores
 * consumers with no pending entries, because Redis 7.2 creates a consumer even if its read returns nothing.
 */
import type { Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Words } from './arbitrary-parts.ts';

/** Fields of XINFO that came with Redis 8.6 and 8.8. */
export const FIELDS_OF_REDIS_8: readonly Reply[] = [
  ...['idmp-duration', 'idmp-maxsize', 'pids-tracked', 'iids-tracked', 'iids-added', 'iids-duplicates'],
  'nacked-count',
];
/** These fields hold times, or values that Redis 7.2.7 computes more accurately than 7.0. */
const OPEN_FIELDS: readonly Reply[] = [
  ...['idle', 'inactive', 'seen-time', 'active-time', 'lag', 'entries-read'],
  ...FIELDS_OF_REDIS_8,
];
const ID = /^\d+-\d+$/;

/** Recognises a pending entry: id, optional consumer, time and delivery count. */
function isPending(items: readonly Reply[]): boolean {
  const { length } = items;
  if (length !== 3 && length !== 4) return false;
  if (typeof items[0] !== 'string' || !ID.test(items[0])) return false;
  return typeof items[length - 1] === 'number' && typeof items[length - 2] === 'number';
}

/** Recognises the description of a consumer without pending entries. */
function isIdleConsumer(reply: Reply): boolean {
  const items = reply instanceof Map ? [...reply].flat() : reply;
  if (!Array.isArray(items) || !items.some((item) => item === 'idle' || item === 'seen-time')) return false;
  const at = items.findIndex((item) => item === 'pel-count' || item === 'pending');
  return items[at + 1] === 0;
}

function comparable(reply: Reply): unknown {
  if (reply instanceof Map) return comparable([...reply].flat());
  if (!Array.isArray(reply)) return reply;
  const items: Reply[] = [];
  for (let i = 0; i < reply.length; i++) {
    const isCount = reply[i] === 'consumers' && typeof reply[i + 1] === 'number';
    if (OPEN_FIELDS.includes(reply[i]) || isCount) i++;
    else if (!isIdleConsumer(reply[i])) items.push(reply[i]);
  }
  if (isPending(items)) items.splice(-2, 1);
  return items.map(comparable);
}

/** Redis 7.2 quotes the command name in this error, and names the expected id symbol. */
const UNBALANCED = /^ERR Unbalanced /;

/**
 * When a millisecond has no sequence numbers left, XADD of Redis 7.0 gives one of these errors, depending on a stale
 * errno.
 */
const USED_UP = /^ERR (Elements are too large|The ID specified in XADD is equal or smaller)/;

/** Returns true if both errors are variants of the same stream error. */
export function sameStreamErrors(left: ReplyError, right: ReplyError): boolean {
  return [UNBALANCED, USED_UP].some((texts) => texts.test(left.message) && texts.test(right.message));
}

/** Returns true if the replies to a consumer group command agree in all comparable fields. */
export function sameGroups(words: Words, left: Reply, right: Reply): boolean {
  const name = words[0].toLowerCase();
  if (name === 'xgroup') return words[1]?.toLowerCase() === 'createconsumer' && left === 1 && right === 0;
  if (name !== 'xpending' && name !== 'xinfo') return false;
  return JSON.stringify(comparable(left)) === JSON.stringify(comparable(right));
}
