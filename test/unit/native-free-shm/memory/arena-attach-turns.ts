/** The steps of both threads in arena-attach.test.ts: find what the other wrote last, remove it, write new keys. */
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import type { ExpiryHeap } from '../../../../native-free-shm/tables/expiry-heap.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { BACK_WORD, newEntry } from '../entry-fixture.ts';

export const TURNS = 400;
const KEYS_PER_TURN = 50;

export interface Player {
  arena: Arena;
  table: HashTable;
  heap: ExpiryHeap;
  sip: HalfSipHash;
  root: Handle;
  heapRoot: Handle;
  /** Word 0 is the turn number, or -1 if a thread has failed. Even turns belong to thread 0. */
  turn: Int32Array;
  me: number;
}

/** Returns the keys of a turn. The keys of every fourth turn are kept. */
export function keysOf(turn: number): Buffer[] {
  return Array.from({ length: KEYS_PER_TURN }, (_, i) => Buffer.from(`turn:${turn}:${i}`));
}

export function takeTurns(player: Player): void {
  const { arena, table, heap, turn } = player;
  for (let now = player.me; now < TURNS; now += 2) {
    for (let seen = Atomics.load(turn, 0); seen !== now; seen = Atomics.load(turn, 0)) {
      if (seen < 0) throw new Error('the other thread has failed');
      Atomics.wait(turn, 0, seen);
    }
    if (now > 0) {
      for (const key of keysOf(now - 1)) {
        const hash = player.sip.hash(key, 0, key.length);
        const entry = table.find(player.root, hash, key, 0, key.length);
        if (entry === 0) throw new Error(`${key} of the other thread is not there`);
        if (now % 4 === 0) continue;
        table.remove(player.root, hash, entry);
        heap.remove(player.heapRoot, arena.i32[segmentOf(entry)][wordIndex(entry) + BACK_WORD]);
        arena.release(entry);
      }
    }
    for (const key of keysOf(now)) {
      const hash = player.sip.hash(key, 0, key.length);
      const entry = newEntry(arena, hash, key, true);
      table.insert(player.root, hash, entry);
      heap.push(player.heapRoot, hash >>> 0, entry);
    }
    Atomics.store(turn, 0, now + 1);
    Atomics.notify(turn, 0);
  }
}
