/**
 * Slot sets, represented as ascending ranges that neither overlap nor adjoin. No function mutates its arguments, so
 * sets can be shared.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';

/** Sorts and merges ranges, which may be in any order and may overlap, into a slot set. */
export function normalize(ranges: readonly SlotRange[]): SlotRange[] {
  const set: SlotRange[] = [];
  for (const [first, last] of ranges.toSorted((a, b) => a[0] - b[0])) {
    const previous = set.at(-1);
    if (previous !== undefined && first <= previous[1] + 1) previous[1] = Math.max(previous[1], last);
    else set.push([first, last]);
  }
  return set;
}

/** Returns the set of these slots, which may come in any order. */
export function rangesOf(slots: Iterable<number>): SlotRange[] {
  return normalize(Array.from(slots, (slot): SlotRange => [slot, slot]));
}

/** Yields each slot of the ranges, in their order. */
export function* slotsIn(ranges: readonly SlotRange[]): Generator<number> {
  for (const [first, last] of ranges) for (let slot = first; slot <= last; slot++) yield slot;
}

/** Returns the slots that are in `a` or `b`. The result may be `a` itself. */
export function union(a: SlotRange[], b: SlotRange[]): SlotRange[] {
  return b.length === 0 ? a : normalize(a.concat(b));
}

/** Returns the slots that are in both sets. The result may be `a` itself. */
export function intersect(a: SlotRange[], b: SlotRange[]): SlotRange[] {
  if (a === b) return a;
  const both: SlotRange[] = [];
  for (let i = 0, j = 0; i < a.length && j < b.length;) {
    const first = Math.max(a[i][0], b[j][0]);
    const last = Math.min(a[i][1], b[j][1]);
    if (first <= last) both.push([first, last]);
    if (a[i][1] === last) i++;
    else j++;
  }
  return both;
}

/** Returns the slots of `a` that are not in `b`. The result may be `a` itself. */
export function subtract(a: SlotRange[], b: SlotRange[]): SlotRange[] {
  if (b.length === 0) return a;
  const rest: SlotRange[] = [];
  let j = 0;
  for (let [first, last] of a) {
    for (; j < b.length && b[j][0] <= last; j++) {
      if (b[j][0] > first) rest.push([first, b[j][0] - 1]);
      first = Math.max(first, b[j][1] + 1);
      if (first > last) break;
    }
    if (first <= last) rest.push([first, last]);
  }
  return rest;
}

/** Returns true if the set contains the slot. Uses binary search, so the ranges must be ascending. */
export function hasSlot(set: readonly SlotRange[], slot: number): boolean {
  let low = 0;
  for (let high = set.length; low < high;) {
    const middle = (low + high) >> 1;
    if (set[middle][1] < slot) low = middle + 1;
    else high = middle;
  }
  return low < set.length && set[low][0] <= slot;
}

/** Returns the number of slots in the ranges. A slot in two ranges counts twice. */
export function countSlots(set: readonly SlotRange[]): number {
  return set.reduce((sum, range) => sum + range[1] - range[0] + 1, 0);
}

/** Returns true if both sets contain the same slots. Compares range by range, so both sets must be normalized. */
export function sameSlots(a: readonly SlotRange[], b: readonly SlotRange[]): boolean {
  return a === b || (a.length === b.length && a.every((range, i) => range[0] === b[i][0] && range[1] === b[i][1]));
}
