/**
 * Serializes sets of slots as strings such as `0-5 7 9`. Scattered slots can form 13,000 ranges, and every moved slot
 * causes the tables of all threads to be updated. As a string, an unchanged set costs only a copy.
 */

import type { JsonCodec } from '../../../native-free-shm/sync/shared-json.ts';
import { ZERO } from '../../resp/ascii.ts';

type Ranges = readonly (readonly [first: number, last: number])[];

interface NodeList<Slots = Ranges> {
  readonly nodes: readonly { readonly slots: Slots }[];
}

/** A NodeList whose slot sets are serialized as strings. */
export type PackedNodes = NodeList<string>;

/** Caches the string of each slot set. Slot sets are immutable, so a cached string never becomes stale. */
const texts = new WeakMap<Ranges, string>();

/** Formats a set of slots as in CLUSTER NODES. */
export function slotsText(set: Ranges): string {
  let text = texts.get(set);
  if (text === undefined) {
    text = set.map((range) => (range[0] === range[1] ? range[0] : `${range[0]}-${range[1]}`)).join(' ');
    texts.set(set, text);
  }
  return text;
}

/** Parses the output of `slotsText`, without validating it. */
function parseSlots(text: string): Ranges {
  const set: [number, number][] = [];
  let at = 0;
  const readSlot = (): number => {
    let slot = 0;
    for (; text.charCodeAt(at) >= ZERO; at++) slot = 10 * slot + text.charCodeAt(at) - ZERO;
    at++;
    return slot;
  };
  while (at < text.length) {
    const first = readSlot();
    set.push([first, text[at - 1] === '-' ? readSlot() : first]);
  }
  texts.set(set, text);
  return set;
}

/** Returns a copy of the node list in which each slot set is serialized as a string. */
export function packNodes(list: NodeList): PackedNodes {
  return { ...list, nodes: list.nodes.map((node) => ({ ...node, slots: slotsText(node.slots) })) };
}

/** Encodes and decodes a series of node lists that go from one thread to another. */
export class NodeListCodec<T extends NodeList> implements JsonCodec<T, PackedNodes> {
  readonly encode = packNodes;
  /**
   * The slot sets of the previously decoded list, keyed by their strings, so that unchanged sets are not parsed again.
   */
  private sets = new Map<string, Ranges>();

  decode(packed: PackedNodes): T {
    const sets = new Map(packed.nodes.map(({ slots }) => [slots, this.sets.get(slots) ?? parseSlots(slots)]));
    this.sets = sets;
    const list: NodeList = {
      ...packed,
      nodes: packed.nodes.map((node) => ({ ...node, slots: sets.get(node.slots)! })),
    };
    return list as T;
  }
}
