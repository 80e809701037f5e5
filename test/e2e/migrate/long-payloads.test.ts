/** MIGRATE reads a large value in steps, and RESTORE builds it in steps. */
import { expect, test } from 'vitest';
import { LiveView } from '../../../native-free-shm/snapshots/block-view.ts';
import { findKey } from '../../../src/features/migrate/key-dump.ts';
import { RDB_VERSION } from '../../../src/storage/keyspace/rdb/rdb-types.ts';
import { RdbValueWriter } from '../../../src/storage/keyspace/rdb/rdb-value-writer.ts';
import { RdbWriter } from '../../../src/storage/types/encodings/rdb-writer.ts';
import { WorkerRig } from '../../unit/engine/dispatch/worker-rig.ts';
import { fill, KINDS } from './large-keys.ts';

const OTHER_WRITES = ['RPUSH l a', 'SADD s 1', 'ZADD z 1 a', 'HSET h a b', 'XADD x * a b', 'DEL l s z h x'];

/** A string of about 400 KB, which DUMP compresses to a quarter of its size. */
const PACKED = Array.from({ length: 20_000 }, (_, i) => `the number ${i * 7919}`).join();
const VALUES = [
  ...KINDS.map((kind) => [kind, fill(kind, 'k', kind === 'string' ? 20_000 : 4000)] as const),
  ['compressed string', ['SET', 'k', PACKED]] as const,
];

test.each(VALUES)('other commands run while RESTORE builds a %s, and a failure leaks no memory', (_, create) => {
  const rig = new WorkerRig({ workers: 1, shards: 1, arenaBytes: 2 ** 27 });
  const [worker] = rig.workers;
  const [ks] = worker.access.spaces;
  const other = worker.connect();
  const run = (...words: (string | number)[]) => worker.send(other, ...words)!;
  const liveBytes = () => {
    while (!worker.server.cleanup.isDone) worker.server.cleanup.work();
    while (ks.freeDropped(1000));
    ks.arena.freeOrphans();
    return ks.arena.liveBytes();
  };
  /** Returns the reply and the number of steps. The client disconnects after `timeout` steps. */
  const restore = (key: string, bytes: Buffer, timeout = 10_000) => {
    const client = worker.connect();
    expect(worker.send(client, 'RESTORE', key, 0, bytes)).toBeNull();
    let steps = 0;
    for (; client.replies.length === 0 && steps <= timeout; steps++) {
      if (steps === timeout) client.session.peer = null;
      for (const line of OTHER_WRITES) expect(run(...line.split(' '))).toMatch(/^[:$]/);
      worker.dispatcher.poll();
    }
    return { reply: client.replies[0], steps };
  };
  run(...create);
  const dumped = run('DUMP', 'k');
  const payload = Buffer.from(dumped.slice(dumped.indexOf('\n') + 1, -2), 'latin1');
  const before = liveBytes();

  const half = new RdbWriter();
  half.raw(payload, 0, payload.length - 5000);
  half.sealPayload(0, RDB_VERSION);
  expect(restore('copy', half.buf.subarray(0, half.pos)).reply).toContain('Bad data format');
  expect(restore('copy', Buffer.from(payload).fill(0, 100, 110)).reply).toContain('checksum');
  expect(restore('k', payload).reply).toContain('BUSYKEY');
  const { reply, steps } = restore('copy', payload);
  expect(reply).toBe('+OK\r\n');
  expect(steps).toBeGreaterThan(8);
  const sortedBytes = (key: string) => Buffer.from(run('DUMP', key).slice(0, -10), 'latin1').sort();
  expect(sortedBytes('copy').equals(sortedBytes('k'))).toBe(true);
  run('DEL', 'copy');
  for (const timeout of [steps >> 1, steps - 1]) expect(restore('copy', payload, timeout).reply).toBeUndefined();
  expect(liveBytes()).toBe(before);
});

// Strings are left out, because key-dump.ts splits them itself.
test.each(KINDS.filter((kind) => kind !== 'string'))('a large %s is dumped in steps under 16 KiB', (kind) => {
  const [worker] = new WorkerRig({ workers: 1, shards: 1, arenaBytes: 2 ** 27 }).workers;
  const [ks] = worker.access.spaces;
  worker.send(worker.connect(), ...fill(kind, 'k', 4000));
  const out = new RdbWriter();
  const writer = new RdbValueWriter(new LiveView(ks.arena), out, undefined);
  writer.entry(findKey(ks, 0, Buffer.from('k')));
  writer.begin();
  for (let hasMore = true; hasMore; out.clear()) {
    hasMore = writer.step(16);
    expect(out.pos).toBeLessThan(16 * 1024);
  }
});
