/**
 * Compares two values, and pairs the members of two objects. Both take linear time, although one look-up by name or
 * index reads a whole piece.
 */
import { equalBytes } from '../../../../native-free-shm/bytes.ts';
import type { Text } from '../text/compact-text.ts';
import { comparableNumber } from '../text/exact-numbers.ts';
import { type JsonValue, WORK_PER_VALUE } from './json-value.ts';

/** Up to this many members are always looked up one by one. */
const FEW_MEMBERS = 32;
/** A look-up takes about as long as visiting this many members. */
const MEMBERS_PER_LOOK_UP = 16;
const HEAP_BYTES_PER_MEMBER = 256;
const MAX_BATCH = 256;

function isSameText(a: Text, b: Text): boolean {
  return a.end - a.start === b.end - b.start && equalBytes(a.buf, a.start, b.buf, b.start, a.end - a.start);
}

/** Ends the loop by returning true. */
type PairVisitor = (own: JsonValue, stored: JsonValue | null) => unknown;

/**
 * Visits each member of `object` in order, with the member of `stored` that has its name. Returns true if the visitor
 * has ended the loop.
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
 * Works like `pairMembers` for two arrays of the same length. The batches grow, because most arrays that differ do so
 * early.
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
 * Returns true if two values are equal. The order of members does not matter, and 1 equals 1.0 unless `isExact`. Only
 * `b` may be a long text outside the arena.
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
