/**
 * Computes the lag of a consumer group. Counting the entries after an id would be slow, so their number is derived from
 * the number of entries ever added, and reported only if it is certain. It is uncertain after XDEL has deleted entries
 * from the middle of the stream.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { StreamId } from './stream-id.ts';
import { STREAM_FIRST_ID, STREAM_LAST_ID, STREAM_MAX_DELETED_ID, type Streams } from './stream-value.ts';

/** Stands for a number of entries that is unknown. */
export const UNKNOWN = -1n;

const first = new StreamId();
const last = new StreamId();
const deleted = new StreamId();

/** Returns true if XDEL may have deleted an entry at or after `from`, so that the stream has gaps there. */
function hasGapsFrom(streams: Streams, root: Handle, from: StreamId): boolean {
  streams.loadId(root, STREAM_MAX_DELETED_ID, deleted);
  return !deleted.isZero() && streams.length(root) > 0 && from.compare(deleted) <= 0;
}

/** Returns how many entries up to and including `id` were ever added, or UNKNOWN. */
export function entriesUpTo(streams: Streams, root: Handle, id: StreamId): bigint {
  const added = streams.exactEntriesAdded(root);
  if (added === 0n) return 0n;
  const length = BigInt(streams.length(root));
  streams.loadId(root, STREAM_LAST_ID, last);
  const toLast = id.compare(last);
  if (toLast > 0) return UNKNOWN;
  if (toLast === 0 || length === 0n) return added;
  streams.loadId(root, STREAM_FIRST_ID, first);
  streams.loadId(root, STREAM_MAX_DELETED_ID, deleted);
  if (!deleted.isZero() && deleted.compare(first) >= 0) return UNKNOWN;
  // All deleted entries were before the remaining ones.
  const toFirst = id.compare(first);
  if (toFirst < 0) return added - length;
  return toFirst === 0 ? added - length + 1n : UNKNOWN;
}

/**
 * Recomputes a group's entries-read counter. Call it after the group's last delivered id has moved to `id`, from any
 * previous position.
 */
export function recount(streams: Streams, root: Handle, group: Handle, id: StreamId): void {
  const upTo = entriesUpTo(streams, root, id);
  // The computed count can be negative after XSETID; store it as unknown.
  streams.groups.setEntriesRead(group, upTo < 0n ? UNKNOWN : upTo);
}

/**
 * Updates the entries-read counter of a group whose last delivered id advances from `before` to the next entry, `id`.
 * Increments the counter if no entry between the two can have been deleted or trimmed; otherwise recomputes it.
 */
export function countNext(streams: Streams, root: Handle, group: Handle, before: StreamId, id: StreamId): void {
  const { groups } = streams;
  streams.loadId(root, STREAM_FIRST_ID, first);
  if (groups.knowsEntriesRead(group) && before.compare(first) >= 0 && !hasGapsFrom(streams, root, before))
    groups.countRead(group);
  else recount(streams, root, group, id);
}

/** Returns the number of entries that have not yet been delivered to the group, or null if that is unknown. */
export function lagOf(streams: Streams, root: Handle, group: Handle, lastDelivered: StreamId): bigint | null {
  const length = BigInt(streams.length(root));
  if (length === 0n) return 0n;
  streams.greatestId(root, last);
  if (last.compare(lastDelivered) <= 0) return 0n;
  const added = streams.exactEntriesAdded(root);
  let read = entriesUpTo(streams, root, lastDelivered);
  if (read === UNKNOWN && !hasGapsFrom(streams, root, lastDelivered)) read = streams.groups.entriesRead(group);
  if (read === UNKNOWN) return null;
  const lag = added - read;
  // ENTRIESREAD and XSETID can set wrong numbers, so an impossible lag counts as unknown.
  return lag > 0n && lag <= length ? lag : null;
}
