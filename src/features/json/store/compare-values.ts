/**
 * Deep equality of two values, and joining the members of two objects by name. Both take linear time, even though a
 * single lookup by name or index scans a whole chunk.
 */
import { equalBytes } from '../../../../native-free-shm/bytes.ts';
import type { Text } from '../text/compact-text.ts';
import { comparableNumber } from '../text/exact-numbers.ts';
import { type JsonValue, WORK_PER_VALUE } from './json-value.ts';

/** Objects with at most this many members use one lookup per member instead of a hash join. */
const FEW_MEMBERS = 32;
/** One lookup by name costs about as much as visiting this many members. */
const MEMBERS_PER_LOOK_UP = 16;
const HEAP_BYTES_PER_MEMBER = 256;
const MAX_BATCH = 256;

function isSameText(a: Text, b: Text): boolean {
  return a.end - a.start === b.end - b.start && equalBytes(a.buf, a.start, b.buf, b.start, a.end - a.start);
}

/** Receives a value and its counterpart, or null if there is none. Returns true to stop the iteration. */
type PairVisitor = (own: JsonValue, stored: JsonValue | null) => unknown;

/**
 * Visits each member of `object` in order, together with the member of `stored` that has the same name, or null.
 * Returns true if the visitor stopped the iteration.
 */
export function pairMembers(object: JsonValue, stored: JsonValue, visit: PairVisitor): boolean {
  const count = object.length();
  if (count <= FEW_MEMBERS || count * MEMBERS_PER_LOOK_UP < stored.length())
    return object.each((member) => visit(member, stored.member(member.name)));
  const { docs, budget } = stored.place;
  const hashOf = ({ name }: JsonValue): number => docs.hasher.hash(name.buf, name.start, name.end);
  budget.hold(count * HEAP_BYTES_PER_MEMBER);
  const byHash = new Map<number, JsonValue | null>();
  object.each((member) => void byHash.set(hashOf(member), null));
  stored.each((member) => {
    const hash = hashOf(member);
    if (byHash.has(hash)) byHash.set(hash, member);
  });
  const isEnded = object.each((member) => {
    const found = byHash.get(hashOf(member)) ?? null;
    return visit(member, found === null || isSameText(found.name, member.name) ? found : stored.member(member.name));
  });
  budget.release(count * HEAP_BYTES_PER_MEMBER);
  return isEnded;
}

/**
 * Like `pairMembers`, but pairs the elements of two arrays of equal length by index. `stored` is read in batches that
 * start small and grow, because most unequal arrays differ early.
 */
function pairElements(array: JsonValue, stored: JsonValue, visit: PairVisitor): boolean {
  const batch: JsonValue[] = [];
  let [first, index] = [0, 0];
  return array.each((element) => {
    if (index === first + batch.length) {
      first = index;
      batch.length = 0;
      stored.each((one) => batch.push(one) > Math.min(first, MAX_BATCH), first);
    }
    return visit(element, batch[index++ - first]);
  });
}

/**
 * Returns true if two values are deeply equal. Member order is ignored, and 1 equals 1.0 unless `isExact`. If one of
 * the values is a long text outside the arena, it must be passed as `b`.
 */
export function areEqual(a: JsonValue, b: JsonValue, isExact = false): boolean {
  if (a.isNumber && b.isNumber) {
    a.place.budget.spend(a.end - a.start + b.end - b.start + WORK_PER_VALUE);
    const x = comparableNumber(a);
    const y = comparableNumber(b);
    return x <= y && x >= y && (!isExact || a.kind === b.kind);
  }
  if (a.opener !== b.opener) return false;
  if (a.isString && a.node === 0 && b.node === 0) return isSameText(a, b);
  if (!a.isString && !a.isArray && !a.isObject) return true;
  if (a.length() !== b.length()) return false;
  if (a.isString) return a.string().equals(b.string());
  const differ: PairVisitor = (own, stored) => stored === null || !areEqual(stored, own, isExact);
  return !(a.isArray ? pairElements(b, a, differ) : pairMembers(b, a, differ));
}
