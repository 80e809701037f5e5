/** Checks that a snapshot can be written to any sink, and contains the data as of the snapshot point. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RdbOutput, type RdbSink } from '../../../../src/storage/files/rdb/rdb-output.ts';
import { SnapshotWriter } from '../../../../src/storage/files/snapshot-writer.ts';
import { RdbValueWriter } from '../../../../src/storage/keyspace/rdb/rdb-value-writer.ts';
import { InProcess } from '../../commands/in-process.ts';
import { filesWith } from './rdb/rdb-in-process.ts';
import { load, must, stateOf } from './stored-state.ts';

const SETTINGS = { 'enable-debug-command': 'yes' };

class MemorySink implements RdbSink {
  readonly pieces: Buffer[] = [];
  write(bytes: Buffer): void {
    this.pieces.push(Buffer.from(bytes));
  }
}

/** Writes a snapshot of all shards, and runs `afterSlice` after every key. */
function writeSnapshot(server: InProcess, sink: RdbSink, afterSlice: () => void): void {
  const { latches, spaces, snapshots } = server.access;
  const databases = Array.from({ length: server.shared.databases }, (_, db) => db);
  const shards = spaces.map((keyspace, shard) => {
    const roots = databases.map((db) => keyspace.root(db));
    const expiries = databases.map((db) => keyspace.expiries.count(db));
    snapshots[shard].begin();
    return { keyspace, latch: latches[shard], snapshot: snapshots[shard], roots, expiries };
  });
  const pace = { uptimeMs: () => performance.now(), afterSlice, isSlow: () => true };
  const output = new RdbOutput(sink, true, true);
  const writer = new SnapshotWriter(output, pace, () => false);
  for (const shard of shards) writer.writeShard(shard);
  output.end();
}

test('an in-memory snapshot contains the data as of its start, despite concurrent writes', () => {
  const server = new InProcess({ shards: 3, settings: SETTINGS });
  for (let n = 0; n < 60; n++)
    must(server, 'SET', `k:${n}`, 'v'.repeat(n), ...(n % 3 === 0 ? ['PX', 100_000 + n] : []));
  must(server, 'SET', 'long', 'long '.repeat(14_000));
  must(server, 'RPUSH', 'list', ...Array.from({ length: 1000 }, (_, n) => `element ${n}`));
  must(server, 'ZADD', 'sorted set', 1.5, 'a', 2, 'b');
  must(server, 'XADD', 'stream', '1-1', 'field', 'value');
  const before = stateOf(server);
  let n = 0;
  const sink = new MemorySink();
  writeSnapshot(server, sink, () => {
    must(server, 'APPEND', `k:${n}`, 'later');
    must(server, 'DEL', `k:${59 - n}`, 'list');
    must(server, 'APPEND', 'long', 'later');
    n++;
  });
  expect(n).toBeGreaterThan(60);
  const loaded = new InProcess({ shards: 2, settings: SETTINGS });
  load(loaded, filesWith(Buffer.concat(sink.pieces)));
  expect(stateOf(loaded)).toEqual(before);
});

test.each(['the sink fails', 'it is stopped'])('a snapshot leaks no memory: %s', (reason) => {
  const server = new InProcess();
  const { arena } = server.access.spaces[0];
  must(server, 'SET', 'long', '');
  must(server, 'DEL', 'long');
  const before = arena.liveBytes();
  must(server, 'SET', 'long', 'long '.repeat(14_000));
  const stop = (): void => {
    throw new Error(reason);
  };
  const isFailure = reason === 'the sink fails';
  const sink = isFailure ? { write: stop } : new MemorySink();
  expect(() => writeSnapshot(server, sink, isFailure ? () => {} : stop)).toThrow(reason);
  must(server, 'DEL', 'long');
  arena.freeOrphans();
  expect(arena.liveBytes()).toBe(before);
});

test('a snapshot whose buffer cannot grow fails, and releases its latch', () => {
  const server = new InProcess({ settings: SETTINGS });
  must(server, 'HSET', 'hash', 'field', 'value');
  const refusal = new RangeError('Array buffer allocation failed');
  const spy = vi.spyOn(RdbValueWriter.prototype, 'step').mockImplementation(() => {
    throw refusal;
  });
  onTestFinished(() => spy.mockRestore());
  expect(() => writeSnapshot(server, new MemorySink(), () => {})).toThrow(refusal);
  expect(server.access.latches[0].held()).toBe(false);
});
