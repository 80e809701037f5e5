/**
 * The hash table of an object node, which maps a member name to the chunk that contains it. It uses linear probing and
 * stores only hashes, so a hit must be confirmed by scanning the chunk. The hash function is keyed with the keyspace's
 * secret.
 *
 *   slot   | hash of the name | id of the chunk, or 0 if the slot is free |
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type Blocks, NODE } from './blocks.ts';

const SLOT_BYTES = 8;
const MIN_SLOTS = 8;
const MAX_LOAD = 0.85;
const LOAD_AFTER_RESIZE = 0.6;
const MIN_LOAD = 0.15;

function slotsFor(names: number): number {
  return Math.max(Math.ceil(names / LOAD_AFTER_RESIZE), MIN_SLOTS);
}

/**
 * Returns the first slot to probe for a hash. The mapping is monotonic, so a resize reads and writes memory
 * sequentially.
 */
function homeOf(hash: number, slots: number): number {
  return Math.floor(((hash >>> 0) / 2 ** 32) * slots);
}

/**
 * Operations on the name tables of one shard's nodes. The caller must hold the shard's latch, and must reserve
 * `growthBytes` before calling `grow`.
 */
export class NameTables {
  private readonly blocks: Blocks;

  constructor(blocks: Blocks) {
    this.blocks = blocks;
  }

  /** Returns the bytes that `grow` would allocate. */
  growthBytes(node: Handle, names: number): number {
    return names > this.blocks.word(node, NODE.slots) * MAX_LOAD ? slotsFor(names) * SLOT_BYTES : 0;
  }

  /** Makes the table large enough for `names` names in total. */
  grow(node: Handle, names: number): void {
    if (this.growthBytes(node, names) > 0) this.resize(node, slotsFor(names));
  }

  /**
   * Shrinks a table whose load factor is below MIN_LOAD, if memory is available. This can cancel an earlier reservation
   * in the arena.
   */
  shrink(node: Handle, names: number): void {
    const slots = this.blocks.word(node, NODE.slots);
    if (slots <= MIN_SLOTS || names >= slots * MIN_LOAD) return;
    if (this.blocks.arena.reserve(slotsFor(names) * SLOT_BYTES)) this.resize(node, slotsFor(names));
  }

  private resize(node: Handle, slots: number): void {
    const { blocks } = this;
    const old = blocks.word(node, NODE.table);
    const oldSlots = blocks.word(node, NODE.slots);
    const table = blocks.arena.allocateZeroed(slots * SLOT_BYTES);
    const words = blocks.changeWords(table, 0, slots * 2);
    for (let from = 0; from < oldSlots; from++) {
      const id = blocks.word(old, from * 2 + 1);
      if (id === 0) continue;
      const hash = blocks.word(old, from * 2);
      let slot = homeOf(hash, slots);
      while (words[slot * 2 + 1] !== 0) slot = (slot + 1) % slots;
      words[slot * 2] = hash;
      words[slot * 2 + 1] = id;
    }
    blocks.changeWord(node, NODE.table, table);
    blocks.changeWord(node, NODE.slots, slots);
    if (old !== 0) blocks.arena.release(old);
  }

  /** Returns the ids of the chunks that contain a name with this hash. */
  chunksWith(node: Handle, hash: number): number[] {
    const { blocks } = this;
    const table = blocks.word(node, NODE.table);
    const slots = blocks.word(node, NODE.slots);
    const ids: number[] = [];
    if (table === 0) return ids;
    for (let slot = homeOf(hash, slots); blocks.word(table, slot * 2 + 1) !== 0; slot = (slot + 1) % slots)
      if (blocks.word(table, slot * 2) === hash) ids.push(blocks.word(table, slot * 2 + 1));
    return ids;
  }

  /** Inserts the hash of a name that is in chunk `id`. The caller must have ensured capacity with `grow`. */
  add(node: Handle, hash: number, id: number): void {
    const { blocks } = this;
    const table = blocks.word(node, NODE.table);
    const slots = blocks.word(node, NODE.slots);
    let slot = homeOf(hash, slots);
    while (blocks.word(table, slot * 2 + 1) !== 0) slot = (slot + 1) % slots;
    blocks.changeWord(table, slot * 2, hash);
    blocks.changeWord(table, slot * 2 + 1, id);
  }

  /** Removes a name with backward-shift deletion, so that no probe sequence stops early at the freed slot. */
  remove(node: Handle, hash: number, id: number): void {
    const { blocks } = this;
    const table = blocks.word(node, NODE.table);
    const slots = blocks.word(node, NODE.slots);
    let gap = homeOf(hash, slots);
    for (; blocks.word(table, gap * 2) !== hash || blocks.word(table, gap * 2 + 1) !== id; gap = (gap + 1) % slots)
      if (blocks.word(table, gap * 2 + 1) === 0)
        throw new Error('a member name to remove is missing from the name table of its JSON object');
    for (let slot = (gap + 1) % slots; blocks.word(table, slot * 2 + 1) !== 0; slot = (slot + 1) % slots) {
      const other = blocks.word(table, slot * 2);
      if ((slot - homeOf(other, slots) + slots) % slots < (slot - gap + slots) % slots) continue;
      blocks.changeWord(table, gap * 2, other);
      blocks.changeWord(table, gap * 2 + 1, blocks.word(table, slot * 2 + 1));
      gap = slot;
    }
    blocks.changeWord(table, gap * 2 + 1, 0);
  }
}
