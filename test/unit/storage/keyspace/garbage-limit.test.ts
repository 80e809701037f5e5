/**
 * Rule "garbage has a bound", on servers in which maintenance never runs, as in the tools or during one long script.
 * test/e2e/budgets/garbage.test.ts repeats every command that drops a value.
 */
import { describe, expect, test } from 'vitest';
import { ShardMaintenance } from '../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { STATE } from '../../../../src/storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import { InProcess } from '../../commands/in-process.ts';

const MIB = 2 ** 20;
const LIST_BYTES = 4 * MIB;
const ELEMENT = 'x'.repeat(4000);
/** Enough rounds to make five times as much garbage as the limit allows. */
const ROUNDS = (5 * THRESHOLDS.garbageLimitBytes) / LIST_BYTES;
/** The source, the destination, the first dropped value, and a spare MiB. */
const MAX_BYTES = THRESHOLDS.garbageLimitBytes + 3 * LIST_BYTES + MIB;

/** Returns a server with 16 shards, in which `{b}source` is a list of about LIST_BYTES. */
function serverWithList(options = {}): InProcess {
  const server = new InProcess({ shards: 16, journalled: false, ...options });
  server.run('RPUSH', '{b}source', ...Array(1000).fill(ELEMENT));
  return server;
}

function copy(server: InProcess, key = '{b}copy'): void {
  expect(server.run('COPY', '{b}source', key, 'REPLACE')).toBe(':1\r\n');
}

/** Returns the most memory that the server has allocated after any of the rounds. */
function peakOf(server: InProcess, round: (number: number) => void, rounds = ROUNDS): number {
  const { access } = server;
  let peak = 0;
  for (let number = 0; number < rounds; number++) {
    round(number);
    peak = Math.max(peak, access.liveBytes() + access.snapshots.reduce((sum, { store }) => sum + store.liveBytes(), 0));
  }
  return peak;
}

function maintain({ access, nowMs }: InProcess, { executor }: ReturnType<InProcess['parts']>): void {
  const { headers, process } = access;
  const deps = { executor, headers, process, owns: () => true, isAbandoned: () => false, uptimeMs: () => 0 };
  new ShardMaintenance(deps).tick(nowMs);
}

describe('memory stops growing', () => {
  test.each([
    ['clients', {}],
    ['a replay', { replays: true }],
    ['a cluster node', { hasSlotIndex: true }],
  ])('for %s', (_, options) => {
    const server = serverWithList(options);
    expect(peakOf(server, () => copy(server))).toBeLessThan(MAX_BYTES);
  });

  test('if each value is dropped in another shard', () => {
    const server = serverWithList();
    const round = (number: number): void => {
      copy(server, `copy ${number}`);
      server.run('UNLINK', `copy ${number}`);
    };
    expect(peakOf(server, round)).toBeLessThan(MAX_BYTES);
    expect(server.access.spaces.filter((ks) => ks.hasDropped).length).toBeGreaterThan(2);
  });

  test('if the values expire', () => {
    const server = serverWithList();
    const round = (): void => {
      copy(server);
      server.run('PEXPIRE', '{b}copy', 1);
      server.nowMs += 10;
      expect(server.run('EXISTS', '{b}copy')).toBe(':0\r\n');
    };
    expect(peakOf(server, round)).toBeLessThan(MAX_BYTES);
  });

  test('within a transaction', () => {
    const server = serverWithList();
    server.run('MULTI');
    for (let round = 0; round < ROUNDS; round++) server.run('COPY', '{b}source', '{b}copy', 'REPLACE');
    expect(peakOf(server, () => expect(server.run('EXEC')).toMatch(/^\*\d+(\r\n:1)+\r\n$/), 1)).toBeLessThan(MAX_BYTES);
  });

  test('within a script, which can be undone', () => {
    const server = serverWithList();
    const script = `local peak = 0
      for i = 1, ${ROUNDS} do
        redis.call('COPY', KEYS[1], KEYS[2], 'REPLACE')
        peak = math.max(peak, tonumber(string.match(redis.call('INFO', 'memory'), 'allocator_allocated:(%d+)')))
      end
      return peak`;
    const peak = Number(server.run('EVAL', script, 2, '{b}source', '{b}copy').slice(1));
    expect(peak).toBeGreaterThan(2 * LIST_BYTES);
    expect(peak).toBeLessThan(MAX_BYTES + LIST_BYTES);
  });

  test('while flushed databases are refilled, and FLUSHALL frees next to nothing itself', () => {
    const server = new InProcess({ shards: 16, journalled: false });
    const fill = (batch: number): void =>
      void server.run('MSET', ...Array.from({ length: 256 }, (_, i) => [`${batch}:${i}`, ELEMENT]).flat());
    const dataBytes = peakOf(server, fill, 40);
    for (let round = 0; round < 2; round++) {
      const before = server.access.liveBytes();
      server.run('FLUSHALL', 'ASYNC');
      expect(server.access.liveBytes()).toBeGreaterThan(before - 4 * MIB);
      expect(peakOf(server, fill, 40)).toBeLessThan(dataBytes + THRESHOLDS.garbageLimitBytes + 2 * MIB);
    }
  });

  test('if a transaction builds and drops search indexes', () => {
    const server = new InProcess({ shards: 2, journalled: false });
    for (let i = 0; i < 300; i++) server.run('HSET', `doc:${i}`, 'v', 'abcd'.repeat(2048));
    const schema = 'v VECTOR FLAT 6 TYPE FLOAT32 DIM 2048 DISTANCE_METRIC L2'.split(' ');
    const round = (): void => {
      server.run('FT.CREATE', 'index', 'SCHEMA', ...schema);
      expect(server.run('FT.SEARCH', 'index', '*', 'LIMIT', 0, 0)).toBe('*1\r\n:300\r\n');
      server.run('FT.DROPINDEX', 'index');
    };
    const oneBytes = peakOf(server, round, 1);
    expect(peakOf(server, round, 25)).toBeLessThan(2 * oneBytes + THRESHOLDS.garbageLimitBytes);
  });
});

test('deletions alone free nothing at once, however much they drop', () => {
  const server = serverWithList();
  const keys = Array.from({ length: ROUNDS / 2 }, (_, i) => `copy ${i}`);
  for (const key of keys) copy(server, key);
  const before = server.access.liveBytes();
  for (const key of keys) server.run('UNLINK', key);
  server.run('FLUSHALL', 'ASYNC');
  expect(server.access.liveBytes()).toBeGreaterThan(before - MIB);
});

test('maintenance frees garbage during a load, but expires no key', () => {
  const server = serverWithList();
  server.run('SET', 'short-lived', 1, 'PX', 1);
  server.run('UNLINK', '{b}source');
  server.nowMs += 10;
  server.access.setState(STATE.loading, true);
  maintain(server, server.parts());
  expect(server.access.liveBytes()).toBeLessThan(MIB);
  expect(server.access.spaces.reduce((keys, ks) => keys + ks.count(0), 0)).toBe(1);
});

describe('a snapshot retains only what is older than itself', () => {
  test('to a file', () => {
    const server = serverWithList();
    copy(server);
    for (const snapshot of server.access.snapshots) snapshot.begin();
    expect(peakOf(server, () => copy(server))).toBeLessThan(MAX_BYTES + MIB);
    maintain(server, server.parts());
    // The old destination waits for the end of the snapshot, and does not count against snapshot-memory.
    expect(server.access.liveBytes()).toBeLessThan(3 * LIST_BYTES + MIB);
    expect(server.access.snapshotMemory.usedBytes()).toBeLessThan(MIB);
  });

  test('of a client', () => {
    const server = serverWithList();
    server.run('RPUSH', '{b}copy', 'old');
    const reader = server.connect();
    expect(server.runAs(reader, 'CLIENT', 'SNAPSHOT', 'ON')).not.toMatch(/^-/);
    expect(peakOf(server, () => copy(server))).toBeLessThan(MAX_BYTES + MIB);
    expect(server.runAs(reader, 'LRANGE', '{b}copy', 0, -1)).toBe('*1\r\n$3\r\nold\r\n');
  });
});
