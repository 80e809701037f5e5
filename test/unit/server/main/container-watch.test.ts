/**
 * Runs commands with a simulated resident set size (RSS): the pages of the arenas, plus an amount that the test sets.
 */
import { expect, test } from 'vitest';
import { ContainerWatch } from '../../../../src/server/main/container-watch.ts';
import { InProcess } from '../../commands/in-process.ts';

const MIB = 2 ** 20;
/** For this memory limit, the soft threshold is 900 MiB and the hard threshold is 950 MiB. */
const LIMIT = 1000 * MIB;
const VALUE = 'v'.repeat(1000);

/** Returns a server with about 4 MiB of memory available for data. */
function contained(policy: string) {
  const server = new InProcess({ shards: 2 });
  server.run('CONFIG', 'SET', 'maxmemory-policy', policy, 'maxmemory-eviction-tenacity', 100);
  const { memory, ctx } = server.parts().executor;
  memory.container = server.server.samples.container;
  const system = { limitBytes: LIMIT, otherBytes: 896 * MIB, reusableBytes: 0, maxmemory: 0, nowMs: 0 };
  const snapshot = { bytes: 0, boundBytes: Infinity };
  const stream = { bytes: 0 };
  const lines: string[] = [];
  const pageBytes = (): number => ctx.spaces.reduce((sum, { arena }) => sum + arena.usedPageBytes(), 0);
  const watch = new ContainerWatch({
    shared: memory.container,
    log: { line: (_level, text) => void lines.push(text) },
    readLimit: () => system.limitBytes,
    measure: () => ({
      neededBytes: system.otherBytes + snapshot.bytes + stream.bytes + pageBytes(),
      snapshotBytes: snapshot.bytes,
      reusableBytes: system.reusableBytes,
      pageBytes: pageBytes(),
      dataBytes: memory.dataBytes(),
    }),
    streamBytes: () => stream.bytes,
    evicts: () => policy !== 'noeviction',
    returnPages: (bytes) => void (system.reusableBytes -= bytes),
    limitSnapshot: (bytes) => void (snapshot.boundBytes = bytes),
    maxmemory: () => system.maxmemory,
  });
  /** Runs the memory check `times` times. Each check is followed by a command, which gives eviction a chance to run. */
  const measure = (times = 1): void => {
    for (let i = 0; i < times; i++) {
      watch.tick((system.nowMs += 100));
      server.run('DEL', 'absent');
    }
  };
  /** Sets keys with no measurement in between, and returns how many were accepted. */
  const write = (prefix: string, count: number): number =>
    Array.from({ length: count }, (_, i) => server.run('SET', prefix + i, VALUE)).filter((one) => one[0] === '+')
      .length;
  measure();
  return { server, system, snapshot, stream, lines, measure, write, keys: () => Number(server.run('DBSIZE').slice(1)) };
}

test('writes get OOM near the container limit, and succeed after deletes even if no page becomes free', () => {
  const { server, lines, measure, write } = contained('noeviction');
  const accepted = write('a', 6000);
  expect(accepted).toBeGreaterThan(3000);
  expect(accepted).toBeLessThan(4200);
  measure();
  expect(server.run('SET', 'k', VALUE)).toMatch(/^-OOM/);
  expect(lines.at(-1)).toContain("near the container's limit");
  for (let i = 0; i < accepted; i += 2) expect(server.run('DEL', `a${i}`)).toBe(':1\r\n');
  measure(5);
  expect(write('b', 1000)).toBe(1000);
});

test('free pages are returned to the OS only as far as the process exceeds the soft threshold', () => {
  const { system, measure } = contained('noeviction');
  Object.assign(system, { otherBytes: 800 * MIB, reusableBytes: 60 * MIB });
  measure();
  expect(system.reusableBytes).toBe(60 * MIB);
  system.otherBytes = 880 * MIB;
  measure();
  expect(system.reusableBytes).toBeGreaterThan(18 * MIB);
  expect(system.reusableBytes).toBeLessThanOrEqual(20 * MIB);
  system.otherBytes = 930 * MIB;
  measure();
  expect(system.reusableBytes).toBe(0);
});

test('with an eviction policy, writes evict keys, and the resulting fragmentation causes no further evictions', () => {
  const { measure, write, keys } = contained('allkeys-random');
  expect(write('a', 6000)).toBe(6000);
  measure(50);
  expect(keys()).toBeGreaterThan(3300);
  expect(keys()).toBeLessThan(4200);
});

test('unevictable memory evicts only about a quarter of the keys, and writes resume once it is freed', () => {
  const { system, measure, write, keys } = contained('allkeys-random');
  write('a', 3000);
  measure();
  system.otherBytes += 80 * MIB;
  measure(200);
  expect(write('b', 100)).toBe(0);
  expect(keys()).toBeGreaterThan(2100);
  expect(keys()).toBeLessThan(3000);
  system.otherBytes -= 80 * MIB;
  measure();
  expect(write('b', 100)).toBe(100);
});

test.each(['noeviction', 'allkeys-random'])(
  '%s: a snapshot is bounded, and costs neither writes nor keys',
  (policy) => {
    const { system, snapshot, lines, measure, write, keys } = contained(policy);
    system.otherBytes = 800 * MIB;
    measure();
    write('a', 2000);
    measure();
    expect(snapshot.boundBytes / MIB).toBeGreaterThan(130);
    expect(snapshot.boundBytes / MIB).toBeLessThan(140);
    snapshot.bytes = snapshot.boundBytes;
    measure(50);
    expect(snapshot.boundBytes).toBe(snapshot.bytes);
    expect(write('b', 2000)).toBe(2000);
    measure(50);
    expect(keys()).toBe(4000);
    expect(lines.at(-1)).not.toContain("near the container's limit");
    system.otherBytes = 960 * MIB;
    measure();
    expect(snapshot.boundBytes).toBe(16 * MIB);
  },
);

test('a cache without maxmemory evicts keys for the stream, because its replica could otherwise never sync', () => {
  const { server, system, stream, measure, write, keys } = contained('allkeys-random');
  system.otherBytes = 800 * MIB;
  measure();
  write('a', 2000);
  stream.bytes = 150 * MIB;
  measure(50);
  write('b', 1);
  expect(server.server.samples.container.streamRoomBytes).toBe(Number.POSITIVE_INFINITY);
  expect(keys()).toBeLessThan(2000);
});

test.each(['noeviction', 'allkeys-random'])(
  '%s: the stream of a slow replica costs neither writes nor keys',
  (policy) => {
    const { server, system, snapshot, stream, measure, write, keys } = contained(policy);
    const { container } = server.server.samples;
    if (policy !== 'noeviction') system.maxmemory = 50 * MIB;
    system.otherBytes = 800 * MIB;
    measure();
    write('a', 2000);
    snapshot.bytes = 50 * MIB;
    measure();
    // The snapshot can be held at its minimum.
    expect(container.streamRoomBytes).toBe(snapshot.boundBytes - 16 * MIB);
    [stream.bytes, snapshot.bytes] = [container.streamRoomBytes, 16 * MIB];
    measure(50);
    expect(container.streamRoomBytes).toBe(stream.bytes);
    expect(snapshot.boundBytes).toBe(16 * MIB);
    expect(write('b', 2000)).toBe(2000);
    measure(50);
    expect(keys()).toBe(4000);
    expect(container.streamRoomBytes).toBeLessThan(stream.bytes);
  },
);

test('above the hard threshold, writes may reuse the memory of deleted keys until they need new pages', () => {
  const { server, system, measure, write } = contained('noeviction');
  system.otherBytes -= 4 * MIB;
  measure();
  expect(write('a', 6000)).toBe(6000);
  measure();
  system.otherBytes += 55 * MIB;
  measure();
  expect(write('b', 1)).toBe(0);
  for (let i = 0; i < 6000; i += 2) server.run('DEL', `a${i}`);
  measure();
  expect(write('b', 500)).toBe(500);
  measure();
  expect(server.run('SET', 'long', 'v'.repeat(MIB))).toBe('+OK\r\n');
  measure();
  expect(server.server.samples.container.refuseAbove).toBeLessThan(server.parts().executor.memory.dataBytes());
});

test('the log and INFO show the container limit, and writes succeed again once it is removed', () => {
  const { server, system, lines, measure, write } = contained('noeviction');
  expect(server.run('INFO', 'memory')).toContain(`container_memory_limit:${LIMIT}\r\n`);
  for (const maxmemory of [MIB, 10 * MIB]) {
    system.maxmemory = maxmemory;
    measure(2);
  }
  expect(lines).toEqual([
    expect.stringMatching(/is 1000.00M$/),
    expect.stringMatching(/^maxmemory 10.00M does not fit/),
  ]);
  system.otherBytes = LIMIT;
  measure();
  expect(write('a', 1)).toBe(0);
  system.limitBytes = 0;
  measure(50);
  expect(write('a', 1)).toBe(1);
  expect(server.run('INFO', 'memory')).toContain('container_memory_limit:0\r\n');
});
