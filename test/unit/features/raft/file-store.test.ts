/** Tests the format of a region's files (docs/internals/formats.md), corruption and disk errors. */
import { describe, expect, test } from 'vitest';
import { readWhole, writeSynced } from '../../../../src/env/files.ts';
import { sealHeader } from '../../../../src/features/raft/store/entry-record.ts';
import { prepareNewDirectory } from '../../../../src/features/raft/store/file-store.ts';
import { readIdentity, writeIdentity } from '../../../../src/features/raft/store/node-identity.ts';
import type { ReorderingFiles } from './reordering-files.ts';
import { adopt, append, DIRECTORY, dataEntry, entriesOf, newFiles, openStore, REGION, SALT } from './store-samples.ts';

const RECORD_BYTES = 48;
const segment = (first: number) => `${REGION}/log-${String(first).padStart(15, '0')}`;

/** Each log entry is written separately, and a segment holds five entries. */
function storeWith(entries: number) {
  const files = newFiles();
  const store = openStore(files);
  for (let index = 1; index <= entries; index++) append(store, dataEntry(index));
  return { files, store };
}

function flip(files: ReorderingFiles, path: string, at: number): void {
  const bytes = readWhole(files, path);
  bytes[at] ^= 1;
  writeSynced(files, path, bytes);
}

test('the files match format 7 byte for byte', () => {
  const { files, store } = storeWith(0);
  append(store, dataEntry(1, 2, 3), { index: 2, term: 3, kind: 'noop', bytes: Buffer.alloc(0) });
  store.saveVote({ term: 3, votedFor: 7 });
  adopt(files, store, 1, 2);
  store.close();
  const group = {
    id: 'ab',
    secret: 'cd',
    shards: 2,
    databases: 16,
    hashKey: [1, -2] as [number, number],
    electionMs: 600,
  };
  writeIdentity(files, DIRECTORY, { group, node: 7, salt: SALT });
  const hex = (path: string, start: number, end: number) => readWhole(files, path).toString('hex', start, end);
  expect({
    names: files.list(REGION).sort(),
    log: [hex(segment(1), 0, 40), hex(segment(1), 40, 72), hex(segment(1), 72, 104)],
    vote: [hex(`${REGION}/vote`, 0, 16), hex(`${REGION}/vote`, 4096, 5000)],
    head: String(readWhole(files, `${REGION}/head`)).split('\n'),
    identity: String(readWhole(files, `${DIRECTORY}/identity`)).split('\n'),
  }).toMatchInlineSnapshot(`
    {
      "head": [
        "{"index":1,"term":2,"members":{"nodes":[]},"shards":{"first":0,"end":2}}",
        "37af8aae",
        "",
      ],
      "identity": [
        "{"format":7,"group":{"id":"ab","secret":"cd","shards":2,"databases":16,"hashKey":[1,-2],"electionMs":600},"node":7,"salt":4660}",
        "523c1493",
        "",
      ],
      "log": [
        "acfe832f583f2300010000000000020000000000030000000000000000000000312f320000000000",
        "97c9766800000000020000000000030000000000000000000000010001000000",
        "52a9955e00000000030000000000000000000000000000000000ffff00000000",
      ],
      "names": [
        "head",
        "log-000000000000001",
        "snapshot-1.rdb",
        "vote",
      ],
      "vote": [
        "27244e11030000000000070000000000",
        "27244e11030000000000070000000000",
      ],
    }
  `);
  flip(files, `${DIRECTORY}/identity`, 30);
  expect(() => readIdentity(files, DIRECTORY)).toThrow('the checksum is wrong');
});

describe('damage', () => {
  test('any changed byte in a sealed log fails startup', () => {
    const { files, store } = storeWith(7);
    store.close();
    for (const [first, place] of [
      [1, 4],
      [6, 0],
      [6, 1],
    ]) {
      for (let at = place * RECORD_BYTES; at < place * RECORD_BYTES + 42; at++) {
        flip(files, segment(first), at);
        expect(() => openStore(files)).toThrow(
          `at byte ${place * RECORD_BYTES}: log entry ${first + place} was stored`,
        );
        flip(files, segment(first), at);
      }
    }
    expect(openStore(files).lastIndex).toBe(7);
  });

  test('without a seal, only the last write may be torn', () => {
    const { files, store } = storeWith(1);
    append(store, dataEntry(2), dataEntry(3), { ...dataEntry(4), bytes: sealHeader(4, 0) });
    flip(files, segment(1), 0);
    expect(() => openStore(files)).toThrow('log entry 1 was stored');
    flip(files, segment(1), 0);
    flip(files, segment(1), RECORD_BYTES);
    expect(entriesOf(openStore(files))).toEqual([dataEntry(1)]);
  });

  test('a log entry that is corrupted after startup fails when it is read', () => {
    const { files, store } = storeWith(7);
    flip(files, segment(1), RECORD_BYTES + 35);
    expect(() => store.read(1, 7, 1000)).toThrow('log entry 2 has a wrong checksum');
  });

  test.each([segment(1), segment(6), `${REGION}/vote`, `${REGION}/snapshot-2.rdb`])(
    'startup fails if %s is missing',
    (path) => {
      const { files, store } = storeWith(12);
      adopt(files, store, 2, 1);
      files.remove(path);
      expect(() => openStore(files)).toThrow(/is missing.*CLUSTER FORGET/);
    },
  );

  test.each([0, 4096])('the vote survives damage to the slot at %d, but not to both', (at) => {
    const { files, store } = storeWith(0);
    store.saveVote({ term: 4, votedFor: 0 });
    store.saveVote({ term: 4, votedFor: 9 });
    flip(files, `${REGION}/vote`, at + 5);
    expect(openStore(files).vote).toEqual({ term: 4, votedFor: 9 });
    // Opening the store has repaired the first slot, so the other slot can now be corrupted.
    flip(files, `${REGION}/vote`, 4096 - at);
    expect(openStore(files).vote).toEqual({ term: 4, votedFor: 9 });
    for (const slot of [0, 4096]) flip(files, `${REGION}/vote`, slot);
    expect(() => openStore(files)).toThrow('both checksums');
  });

  test('without an identity, only the files of an interrupted first start are removed', () => {
    const { files } = storeWith(1);
    prepareNewDirectory(files, DIRECTORY);
    expect(openStore(files).lastIndex).toBe(0);
    openStore(files).saveVote({ term: 2, votedFor: 0 });
    expect(() => prepareNewDirectory(files, DIRECTORY)).toThrow('identity is damaged');
  });
});

test('compaction keeps the requested number of log bytes before the snapshot', () => {
  const { files, store } = storeWith(22);
  adopt(files, store, 17, 1);
  store.compact(17, 6 * RECORD_BYTES);
  expect(entriesOf(store)[0].index).toBe(12);
  expect([6, 11].map((first) => files.exists(segment(first)))).toEqual([false, true]);
  store.compact(17, 0);
  expect(store.firstIndex).toBe(18);
});

test('a failed sync that may be that of the directory is fatal even with ENOSPC, and its log entries do not reappear', () => {
  const { files, store } = storeWith(1);
  files.syncData = () => {
    files.syncData = () => {};
    throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
  };
  const errors: (NodeJS.ErrnoException | null)[] = [];
  store.append([dataEntry(2)], (error) => errors.push(error));
  expect(errors.map((error) => [error?.message, error?.code])).toEqual([['no space', undefined]]);
  expect(openStore(files).lastIndex).toBe(1);
});

test('a write whose data sync finds no space is undone, and may be repeated', () => {
  const { files, store } = storeWith(1);
  files.failsNextSync = true;
  expect(() => append(store, dataEntry(2, 1, 100))).toThrow(expect.objectContaining({ code: 'ENOSPC' }));
  expect(readWhole(files, segment(1))).toHaveLength(RECORD_BYTES);
  append(store, dataEntry(2));
  files.losePower(() => false);
  expect(entriesOf(openStore(files))).toEqual([dataEntry(1), dataEntry(2)]);
});

test('saving a vote can be retried after ENOSPC, and the vote is then durable', () => {
  const { files, store } = storeWith(0);
  files.sectorsLeft = 0;
  expect(() => store.saveVote({ term: 2, votedFor: 7 })).toThrow(expect.objectContaining({ code: 'ENOSPC' }));
  files.sectorsLeft = Number.POSITIVE_INFINITY;
  store.saveVote({ term: 2, votedFor: 7 });
  files.losePower(() => false);
  expect(openStore(files).vote).toEqual({ term: 2, votedFor: 7 });
});

test.each(['is repeated', 'is found by the next start'])(
  'a vote whose sync has failed is durable when it %s',
  (how) => {
    const { files, store } = storeWith(0);
    const vote = { term: 2, votedFor: 7 };
    files.failsNextSync = true;
    expect(() => store.saveVote(vote)).toThrow('ENOSPC');
    if (how === 'is repeated') store.saveVote(vote);
    else expect(openStore(files).vote).toEqual(vote);
    files.losePower(() => false);
    expect(openStore(files).vote).toEqual(vote);
  },
);

test('compaction drops the last segment if the snapshot covers it', () => {
  const { files, store } = storeWith(3);
  adopt(files, store, 3, 1);
  store.compact(3, 0);
  expect([1, 4].map((first) => files.exists(segment(first)))).toEqual([false, true]);
  append(store, dataEntry(4));
  files.losePower(() => false);
  expect(entriesOf(openStore(files), 4)).toEqual([dataEntry(4)]);
});

describe('a full disk leaves a new segment empty, and later the power fails', () => {
  function withEmptySegment() {
    const { files, store } = storeWith(5);
    adopt(files, store, 5, 1);
    files.sectorsLeft = 0;
    expect(() => append(store, dataEntry(6))).toThrow('ENOSPC');
    files.sectorsLeft = Number.POSITIVE_INFINITY;
    return { files, store };
  }

  test.each(['compact', 'resetLog'] as const)('%s does not leave the log without a segment', (method) => {
    const { files, store } = withEmptySegment();
    const remove = files.remove.bind(files);
    files.remove = (path) => {
      files.losePower(() => false);
      remove(path);
    };
    store[method](5, 0);
    expect(openStore(files).lastIndex).toBe(5);
  });

  test('a segment that two regions share is not written again', () => {
    const { files, store } = withEmptySegment();
    store.fork(1, 5);
    const shared = readWhole(files, segment(1));
    files.losePower(() => false);
    append(openStore(files, 0, 1000), dataEntry(6));
    expect(readWhole(files, segment(1))).toEqual(shared);
  });
});
