/**
 * Writes some snapshots of sample data to nowhere, so that V8 compiles the code of the background thread before it is
 * needed. Compilation uses the cores that serve clients for most of the first seconds: without a warm-up, p99 was up to
 * four times as long during the first snapshot of a process, and twice as long during the second.
 */
import { createSaveState } from '../../engine/stats/save-state.ts';
import type { Files } from '../../env/files.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import { createSharedMemory } from '../../storage/shard/shared-memory.ts';
import type { SaveTask, WarmUpTask } from '../threads/background-tasks.ts';
import { saveInto } from './background-save.ts';

const ROUNDS = 10;
const KEYS = 10_000;
const MEMBERS = 5_000;
const CAPACITY_BYTES = 16 * 2 ** 20;
/** One of 16 keys changes while a snapshot runs, and one of 8 has an expiry time. */
const CHANGES_EVERY = 16;
const EXPIRES_EVERY = 8;
/** The thread number in the temporary memory. */
const THREAD = 1;
const FAR_MS = 2 ** 42;
const VALUE = Buffer.from('v'.repeat(16), 'latin1');

/** A file system that discards everything. */
const NOWHERE: Files = {
  open: () => 0,
  close() {},
  size: () => 0,
  readAt: () => 0,
  writeAt: (_fd, _buf, _offset, length) => length,
  writePartsAt: (_fd, parts) => parts.reduce((sum, part) => sum + part.length, 0),
  truncate() {},
  syncData() {},
  syncDirectory() {},
  rename() {},
  remove() {},
  removeDirectory() {},
  exists: () => false,
  list: () => [],
  makeDirectory() {},
};

/** Runs ten snapshots, or fewer if `ended` is set. Returns their number. */
export function warmUpSnapshots({ ended }: WarmUpTask): number {
  const shared = createSharedMemory({
    shards: 1,
    workers: 1,
    databases: 1,
    arenaBytes: CAPACITY_BYTES,
    hashKey: [1, 2],
  });
  const { spaces, snapshots } = new ShardAccess(shared, THREAD, THREAD);
  const [space] = spaces;
  for (let n = 0; n < KEYS; n++) setKey(space, n);
  addSortedSet(space);
  const stop = new Int32Array(ended);
  let round = 0;
  for (; round < ROUNDS && Atomics.load(stop, 0) === 0; round++) {
    const task: SaveTask = {
      shared,
      thread: THREAD,
      writer: 0,
      file: { shards: [0], directory: '', workingName: '', finalName: '' },
      roots: [[space.root(0)]],
      expiries: [[space.expiries.count(0)]],
      saves: createSaveState(0),
      rules: '',
      libraries: [],
      usage: null,
      packs: true,
      dialect: 'skein',
      withChecksum: true,
      aux: [],
    };
    snapshots[0].begin();
    for (let n = 0; n < KEYS; n += CHANGES_EVERY) setKey(space, n);
    const { errorText } = saveInto(NOWHERE, task);
    if (errorText !== '') throw new Error(`snapshot warm-up: ${errorText}`);
  }
  return round;
}

function setKey(space: Keyspace, n: number): void {
  const key = Buffer.from(`key:${n}`, 'latin1');
  const hash = space.hasher.hash(key, 0, key.length);
  const old = space.find(0, hash, key, 0, key.length);
  const expiry = n % EXPIRES_EVERY === 0 ? FAR_MS : -1;
  space.setString(0, hash, key, 0, key.length, VALUE, 0, VALUE.length, expiry, old);
}

function addSortedSet(space: Keyspace): void {
  const { sortedSets } = space.values;
  sortedSets.create(MEMBERS, VALUE.length);
  for (let n = 0; n < MEMBERS; n++) {
    const member = Buffer.from(`m:${n}`, 'latin1');
    sortedSets.append(member, 0, member.length, n / 2);
  }
  const key = Buffer.from('sorted set', 'latin1');
  const hash = space.hasher.hash(key, 0, key.length);
  space.createStructure(0, hash, key, 0, key.length, TYPE_SORTED_SET, sortedSets.root, sortedSets.encoding, -1, 0);
}
