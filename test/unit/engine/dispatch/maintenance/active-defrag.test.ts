/** Tests when ActiveDefrag runs, how much work it does, and how much memory it reclaims. */
import { expect, test } from 'vitest';
import { checkMemory } from '../../../../../native-free-shm/memory/memory-checker.ts';
import { ActiveDefrag } from '../../../../../src/engine/dispatch/maintenance/active-defrag.ts';
import { systemPlatform } from '../../../../../src/env/process-host.ts';
import { ShardAccess } from '../../../../../src/storage/shard/shard-access.ts';
import { ACCEPTOR, FIRST_WORKER, STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { InProcess, WITH_DEBUG } from '../../../commands/in-process.ts';
import { put } from '../../../commands/seed-keys.ts';

const RESTING_MS = 1000;
const MB = 2 ** 20;

class Rig {
  readonly server: InProcess;
  readonly defrag: ActiveDefrag;
  isOwner = true;
  uptimeMs = 0;

  /** The clock advances on every read, so each tick runs only a few steps. */
  constructor(settings: Record<string, string> = {}) {
    const all = { ...WITH_DEBUG, 'active-defrag-ignore-bytes': '1mb', ...settings };
    const server = (this.server = new InProcess({ shards: 2, journalled: false, settings: all }));
    this.defrag = new ActiveDefrag({
      access: server.access,
      settings: server.settings,
      counters: server.server.ownCounters,
      owns: () => this.isOwner,
      isLoading: () => false,
      uptimeMs: () => (this.uptimeMs += 0.2),
    });
  }

  /** Writes values of a kilobyte, and deletes those for which `stays` is false. */
  fill(stays: (n: number) => boolean, keys = 10_000): this {
    for (let n = 0; n < keys; n++) put(this.server, `key ${n}`, String(n).padEnd(980));
    for (let n = 0; n < keys; n++) if (!stays(n)) this.server.run('DEL', `key ${n}`);
    return this;
  }

  /** Runs ticks until two consecutive ticks leave no work to do. */
  settle(): void {
    for (let resting = 0; resting < 2;) {
      this.defrag.tick();
      resting = this.defrag.intervalMs(RESTING_MS) === RESTING_MS ? resting + 1 : 0;
    }
  }

  info(field: string): number {
    return Number(new RegExp(`\n${field}:(\\d+)`).exec(this.server.run('INFO'))![1]);
  }

  get visited(): number {
    return this.info('active_defrag_hits') + this.info('active_defrag_misses');
  }
}

const oneIn = (step: number) => (n: number) => n % step === 0;

test('a tick that clients have delayed does the work of the ticks that it has missed', () => {
  const rig = new Rig({ 'active-defrag-max-scan-fields': '8' }).fill(oneIn(5));
  rig.defrag.tick();
  const [punctual, late, stalled] = [3, 39, 60_000].map((pauseMs) => {
    const before = rig.visited;
    rig.uptimeMs += pauseMs;
    rig.defrag.tick();
    return rig.visited - before;
  });
  expect(late).toBeGreaterThan(7 * punctual);
  expect(stalled).toBeLessThan(3 * late);
});

test('defragmentation frees sparse slabs, and INFO reports its activity', () => {
  const rig = new Rig().fill(oneIn(5));
  const digest = rig.server.digest();
  expect(rig.info('allocator_frag_bytes')).toBeGreaterThan(7 * MB);
  rig.defrag.tick();
  rig.defrag.tick();
  expect(rig.info('active_defrag_running')).toBe(25);
  expect(rig.defrag.intervalMs(RESTING_MS)).toBe(4);
  expect(rig.info('current_active_defrag_time')).toBeGreaterThan(0);
  rig.settle();
  expect(rig.info('allocator_frag_bytes')).toBeLessThan(MB);
  expect(rig.server.digest()).toBe(digest);
  for (const { arena } of rig.server.shared.shards) checkMemory(arena);
  expect(rig.info('active_defrag_key_hits') + rig.info('active_defrag_key_misses')).toBe(2000);
  for (const field of ['active_defrag_hits', 'active_defrag_misses', 'total_active_defrag_time'])
    expect(rig.info(field), field).toBeGreaterThan(0);
  expect([rig.info('active_defrag_running'), rig.info('current_active_defrag_time')]).toEqual([0, 0]);
});

test.each<[string, Record<string, string>, number]>([
  ['without fragmentation', {}, 1],
  ['if it is off', { activedefrag: 'no' }, 2],
  ['below the bytes to ignore', { 'active-defrag-ignore-bytes': '16mb' }, 2],
  ['below the lower threshold', { 'active-defrag-threshold-lower': '200' }, 2],
])('defragmentation visits no keys %s', (_, settings, step) => {
  const rig = new Rig(settings).fill(oneIn(step), 5000);
  rig.settle();
  expect(rig.visited).toBe(0);
});

test('defragmentation skips a shard during a load, while its latch is busy, or if another worker owns it', () => {
  const rig = new Rig().fill(oneIn(2), 5000);
  const { access } = rig.server;
  access.setState(STATE.asyncLoading, true);
  rig.settle();
  access.setState(STATE.asyncLoading, false);
  const other = new ShardAccess(rig.server.shared, ACCEPTOR, FIRST_WORKER, systemPlatform);
  for (const latch of other.latches) latch.tryAcquire();
  rig.defrag.tick();
  for (const latch of other.latches) latch.release();
  rig.isOwner = false;
  rig.settle();
  expect(rig.visited).toBe(0);
  rig.isOwner = true;
  access.setState(STATE.replica, true);
  rig.settle();
  expect(rig.visited).toBeGreaterThan(0);
});

test('the CPU effort is interpolated between the lower and the upper fragmentation threshold', () => {
  const rig = new Rig({ 'active-defrag-threshold-upper': '200', 'active-defrag-cycle-max': '40' }).fill(oneIn(2));
  rig.defrag.tick();
  expect(rig.info('active_defrag_running')).toBeGreaterThan(15);
  expect(rig.info('active_defrag_running')).toBeLessThan(25);
});

test('after a pass that gains nothing, only new fragmentation starts another', () => {
  // Slabs that are 6/7 full are too dense to be defragmented.
  const rig = new Rig().fill((n) => n % 7 !== 0);
  rig.settle();
  const { visited } = rig;
  expect(visited).toBeGreaterThan(0);
  expect(rig.info('allocator_frag_bytes')).toBeGreaterThan(MB);
  rig.settle();
  expect(rig.visited).toBe(visited);
  for (let n = 0; n < 10_000; n += 2) rig.server.run('DEL', `key ${n}`);
  rig.settle();
  expect(rig.info('allocator_frag_bytes')).toBeLessThan(MB);
});

test('defragmentation uses at most a quarter of snapshot-memory during a snapshot, and finishes afterwards', () => {
  const rig = new Rig({ 'snapshot-memory': '6mb' }).fill(oneIn(3));
  const { snapshots, snapshotMemory } = rig.server.access;
  for (const snapshot of snapshots) snapshot.begin();
  rig.settle();
  expect(rig.info('active_defrag_hits')).toBeGreaterThan(0);
  expect(snapshotMemory.usedBytes()).toBeLessThan(1.5 * MB);
  for (const snapshot of snapshots) {
    snapshot.end();
    while (snapshot.clear(1000));
  }
  rig.settle();
  expect(rig.info('allocator_frag_bytes')).toBeLessThan(MB);
});

test('defragmentation steps are shorter during a snapshot', () => {
  const [plain, captured] = [0, 1].map(() => new Rig().fill(oneIn(2), 3000));
  for (const snapshot of captured.server.access.snapshots) snapshot.begin();
  for (const rig of [plain, captured]) rig.defrag.tick();
  expect(captured.visited).toBeGreaterThan(0);
  expect(captured.visited).toBeLessThan(plain.visited / 2);
});

test('defragmentation does not invalidate a CLIENT SNAPSHOT by exceeding snapshot-memory', () => {
  const rig = new Rig({ 'snapshot-memory': '5mb' }).fill(oneIn(2), 14_000);
  const reader = rig.server.connect();
  expect(rig.server.runAs(reader, 'CLIENT', 'SNAPSHOT', 'ON')).not.toMatch(/^-/);
  rig.settle();
  expect(rig.info('active_defrag_hits')).toBeGreaterThan(0);
  expect(rig.info('client_snapshot_memory')).toBeLessThan(1.25 * MB);
  expect(rig.server.runAs(reader, 'STRLEN', 'key 0')).toBe(':980\r\n');
});
