/**
 * Logs and snapshots take pages from the pool without reserving them first. Checks that, in a small pool, each of them
 * stays within its share of the spare pages.
 */
import { expect, test } from 'vitest';
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import { createPoolMemory, PagePool, type PoolMemory } from '../../../../native-free-shm/memory/page-pool.ts';
import { processHost } from '../../../../src/env/process-host.ts';
import { type SnapshotDeps, Snapshots } from '../../../../src/server/persistence/snapshots.ts';
import { createReplicationMemory } from '../../../../src/storage/backlog/replication-memory.ts';
import { StreamLog } from '../../../../src/storage/backlog/stream-log.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { createJournalMemory, openJournal, POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import { spareBytes } from '../../../../src/storage/shard/pool-capacity.ts';
import { InProcess } from '../../commands/in-process.ts';
import { MemoryFiles } from '../../storage/journal/memory-files.ts';

const MIB = 2 ** 20;
const DATA_BYTES = 32 * MIB;
const SHARE_BYTES = spareBytes(DATA_BYTES) / 4;

/** Allocates all pages that are available for data, without writing to them. */
function fillWithData(pool: PoolMemory): Arena {
  const arena = new Arena(createArenaIn(pool));
  while (arena.allocatePrivate(64 * 1024) !== 0);
  return arena;
}

test('the journals and the replication stream each stay within their share of the spare pages', () => {
  const shards = 4;
  const pool = createPoolMemory(DATA_BYTES, spareBytes(DATA_BYTES));
  const journals = createJournalMemory(shards, { pools: new Array(shards).fill(pool) });
  fillWithData(pool);
  const record = Buffer.alloc(10_000);
  let unwrittenBytes = 0;
  for (let shard = 0; shard < shards; shard++) {
    openJournal(journals, shard, { position: 0, fd: 1, fileBytes: 0, salt: 0, policy: POLICY.everysec });
    const journal = new Journal(journals, shard, new MemoryFiles());
    while (!journal.backlogFull()) {
      journal.begin(0);
      journal.verbatim(0, record, 0, record.length);
      journal.publish();
    }
    unwrittenBytes += journal.head();
  }
  // The last record of each shard may exceed the limit.
  expect(unwrittenBytes).toBeLessThanOrEqual(SHARE_BYTES + shards * record.length);
  const stream = new StreamLog(createReplicationMemory(1, 'a'.repeat(40), 2 ** 30, pool), () => {});
  stream.backlogBytes = 2 ** 29;
  stream.cut([]);
  const usedBytes = PagePool.of(pool).sizes().usedBytes;
  for (let bytes = 0; bytes < 2 * DATA_BYTES; bytes += record.length) {
    stream.begin();
    stream.put(record, 0, record.length);
    stream.commit();
  }
  expect(PagePool.of(pool).sizes().usedBytes - usedBytes).toBeLessThanOrEqual(SHARE_BYTES);
  expect([stream.read(0, record), stream.read(stream.end() - MIB, record)]).toEqual([-1, record.length]);
});

test('a long record needs pages for the journal and for the replication stream', () => {
  const pool = createPoolMemory(DATA_BYTES, 16 * MIB);
  fillWithData(pool);
  const journal = new Journal(createJournalMemory(1, { pools: [pool], backlogBytes: MIB }), 0, new MemoryFiles());
  expect([journal.reserve(7 * MIB), journal.reserve(9 * MIB)]).toEqual([true, false]);
});

test('a CLIENT SNAPSHOT is aborted when its retained old values exceed their share of the spare pages', () => {
  const server = new InProcess({ arenaBytes: DATA_BYTES, journalled: false });
  const reader = server.connect();
  const value = Buffer.alloc(SHARE_BYTES / 64);
  const write = (first: number, end: number): void => {
    for (let key = first; key < end; key++) expect(server.run('SET', key, value)).toBe('+OK\r\n');
  };
  write(0, 96);
  server.run('SET', 'unchanged', 'v');
  server.runAs(reader, 'CLIENT', 'SNAPSHOT', 'ON');
  write(0, 32);
  expect(server.runAs(reader, 'STRLEN', 'unchanged')).toBe(':1\r\n');
  write(32, 96);
  expect(server.runAs(reader, 'STRLEN', 'unchanged')).toMatch(/^-.*snapshot/i);
});

test('a snapshot for a file may keep a quarter of the free pages', () => {
  const { access, settings, shared } = new InProcess({ arenaBytes: DATA_BYTES });
  const { pool } = fillWithData(shared.shards[0].arena.pool);
  const host = processHost;
  const snapshots = new Snapshots({ access, settings, host } as SnapshotDeps);
  expect(snapshots['memoryBound']()).toBe(pool.sizes().freeBytes / 4);
});
