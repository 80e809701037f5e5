/** INFO and MEMORY STATS read the sizes of tables without the latch, while other threads change or free them. */
import { expect, test } from 'vitest';
import { tableBytes } from '../../../../src/engine/stats/memory-use.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { InProcess } from '../../commands/in-process.ts';
import { put } from '../../commands/seed-keys.ts';

/** With this many keys, the hash table and the expiry heap each consist of a directory and several pages. */
const MANY_KEYS = 12_000;

function filled(keys: number, afterEach = (_ks: Keyspace): void => {}): Keyspace {
  const server = new InProcess({ journalled: false });
  const [ks] = server.access.spaces;
  for (let n = 0; n < keys; n++) {
    put(server, `key ${n}`, 'v', server.nowMs + 1000);
    afterEach(ks);
  }
  return ks;
}

const STRUCTURES = [
  { name: 'table', of: (ks: Keyspace) => ks.table, read: (ks: Keyspace) => tableBytes(ks, 0) },
  { name: 'heap', of: (ks: Keyspace) => ks.expiries['heap'], read: (ks: Keyspace) => ks.expiries.bytes(0) },
];

test('the reported sizes of the key table and the expiry heap equal their allocated bytes', () => {
  let entryBytes = 0;
  const errors = new Set<number>();
  filled(MANY_KEYS, (ks) => {
    entryBytes += ks.arena.blockBytes(ks.expiries.entryAt(0, ks.count(0) - 1));
    errors.add(ks.arena.liveBytes() - entryBytes - tableBytes(ks, 0) - ks.expiries.bytes(0));
  });
  expect([...errors]).toEqual([0]);
});

test.each(STRUCTURES)('a $name that is freed and overwritten during the read counts as 0', ({ of, read }) => {
  const ks = filled(100);
  expect(read(ks)).toBeGreaterThan(500);
  const structure = of(ks);
  const bytes = structure.bytes.bind(structure);
  structure.bytes = (root) => {
    ks.flush(0);
    while (ks.freeDropped(1000));
    ks.arena.bytesOf(root, 32).fill(0x25);
    return bytes(root);
  };
  expect(read(ks)).toBe(0);
});

test.each(STRUCTURES)('an exception while the size of a $name is computed propagates to the caller', ({ of, read }) => {
  const ks = filled(1);
  of(ks).bytes = () => {
    throw new Error('damaged');
  };
  expect(() => read(ks)).toThrow('damaged');
});
