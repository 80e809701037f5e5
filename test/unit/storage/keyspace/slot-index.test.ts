import { expect, it } from 'vitest';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { UndoLog } from '../../../../native-free-shm/snapshots/undo-log.ts';
import { systemPlatform } from '../../../../src/env/process-host.ts';
import { NO_EXPIRY } from '../../../../src/storage/keyspace/entry.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { createSlotMap, slotOf } from '../../../../src/storage/keyspace/slot.ts';
import { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';
import { createSharedMemory } from '../../../../src/storage/shard/shared-memory.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';

const seed = seedOf('INDEX_SEED');
const VALUE = Buffer.alloc(200);

function newKeyspace(): Keyspace {
  const sizes = { shards: 1, workers: 1, databases: 1, rootCount: 2, arenaBytes: 2 ** 26 };
  return new ShardAccess(createSharedMemory({ ...sizes, hasSlotIndex: true, hashKey: [1, 2] }), 1, 1, systemPlatform)
    .spaces[0];
}

function named(ks: Keyspace, name: string): [hash: number, key: Buffer, start: number, end: number] {
  const key = Buffer.from(name);
  return [ks.hasher.hash(key, 0, key.length), key, 0, key.length];
}

function change(ks: Keyspace, choice: SeededChoice): void {
  const [key, other] = [0, 1].map(() => named(ks, `${choice.one(['', '{a}', '{b}'])}${choice.between(0, 200)}`));
  const db = choice.between(0, 1);
  const h = ks.find(db, ...key);
  const expiry = choice.one([NO_EXPIRY, 5]);
  if (choice.chance(0.002)) ks.flush(db);
  else if (choice.chance(0.01)) ks.swap(0, 1);
  else if (h === 0 || choice.chance(0.2)) ks.setString(db, ...key, VALUE, 0, choice.between(0, 200), expiry, h);
  else if (choice.chance(0.3)) ks.remove(db, h);
  else if (choice.chance(0.4)) ks.setExpiry(db, h, expiry);
  else if (ks.find(0, ...other) === 0) ks.rename(db, h, 0, ...other);
  else ks.resizeString(db, key[0], h, choice.between(0, 5000));
}

it(`the slot index tracks every change and undo, and frees its memory (replay: INDEX_SEED=${seed})`, () => {
  const ks = newKeyspace();
  const choice = new SeededChoice(seed);
  const undoLog = new UndoLog(ks.arena);
  for (let round = 0; round < 30; round++) {
    ks.beginUndoable();
    undoLog.begin();
    for (let i = 0; i < 200; i++) change(ks, choice);
    if (choice.chance(0.3)) {
      undoLog.undo();
      ks.undo();
    } else {
      undoLog.keep();
      ks.keep();
    }
    for (let i = 0; i < 20; i++) ks.freeDropped(4);
    for (const db of [0, 1]) {
      const entries = new Set<Handle>();
      ks.forEach(db, (h) => entries.add(h));
      ks.slots!.check(db, entries);
    }
  }
  for (const db of [0, 1]) ks.flush(db);
  while (ks.freeDropped(4));
  expect([ks.slots!.bytes, ks.arena.liveBytes()]).toEqual([0, 0]);
});

it('the table of a slot shrinks with its keys', () => {
  const ks = newKeyspace();
  const index = ks.slots!;
  const slot = slotOf(Buffer.from('a'), 0, 1);
  const add = (i: number) => ks.setString(0, ...named(ks, `{a}${i}`), VALUE, 0, 1, NO_EXPIRY, 0);
  add(0);
  const min = index.bytes;
  for (let i = 1; i <= 10_000; i++) add(i);
  expect(index.count(0, slot)).toBe(10_001);
  for (let i = 0; i < 100; i++) for (const h of index.entries(0, slot, 100, i * 7919)) ks.remove(0, h);
  expect([index.count(0, slot), ks.count(0)]).toEqual([1, 1]);
  expect(index.bytes).toBeLessThan(min + 256);
});

it('a striped slot map assigns consecutive slots to the shards round-robin', () => {
  expect([...new Uint8Array(createSlotMap(3, true), 0, 7)]).toEqual([0, 1, 2, 0, 1, 2, 0]);
});

it('the list of open databases follows new tables, swaps, flushes and an undo', () => {
  const ks = newKeyspace();
  ks.reserve(1 << 16);
  expect(ks.openDatabases).toEqual([]);
  ks.openRoot(0);
  expect(ks.openDatabases).toEqual([0]);
  ks.beginUndoable();
  // Database 1 is hidden.
  ks.swap(0, 1);
  expect(ks.openDatabases).toEqual([]);
  ks.undo();
  expect(ks.openDatabases).toEqual([0]);
  ks.flush(0);
  expect(ks.openDatabases).toEqual([]);
});
