/**
 * Workloads that have caused the process to grow much larger than its data. Each returns resident sizes in MB, and also
 * runs against Redis and Valkey.
 */
import type { RespClient } from '../../../test/support/resp-client.ts';
import type { Options, ServerProcess } from '../../../test/support/server-process.ts';
import { pauseFor } from '../../../test/support/wait-until.ts';
import { loadKeys } from '../../support/load-keys.ts';
import { peakResidentMb, residentMb } from '../../support/process-use.ts';

export interface ResidentLoad {
  readonly title: string;
  readonly goal: string;
  readonly options?: Options;
  readonly skeinOptions?: Options;
  run(server: ServerProcess, client: RespClient): Promise<number[]>;
}

/** Long enough for Skein to collect its startup garbage, which it does after 20 s. */
const IDLE_MS = 25_000;
const SETTLE_MS = 12_000;
const CACHE = { maxmemory: '100mb', 'maxmemory-policy': 'allkeys-lru' };

async function residentAfter(server: ServerProcess, ms: number): Promise<number> {
  await pauseFor(ms);
  return residentMb(server.pid);
}

/** Fills and deletes 24 lists one after another. The lists are spread over different shards. */
async function listsInTurn(client: RespClient): Promise<void> {
  const elements = Array.from({ length: 100 }, () => 'x'.repeat(8000));
  for (let list = 0; list < 24; list++) {
    for (let pushed = 0; pushed < 100; pushed++) await client.must('RPUSH', `list:${list}`, ...elements);
    await client.must('DEL', `list:${list}`);
  }
}

/**
 * Provokes fragmentation: writes `bytesPerSize` of values of each size, and deletes all but one key in 25, so the slabs
 * of each size stay allocated but nearly empty.
 */
async function driftingSizes(client: RespClient, bytesPerSize: number): Promise<void> {
  const BATCH = 500;
  for (let size = 400; size <= 3400; size += 300) {
    const value = 'v'.repeat(size);
    const batches = Array.from({ length: Math.ceil(bytesPerSize / size / BATCH) }, (_, batch) =>
      Array.from({ length: BATCH }, (_, i) => `${size}:${batch * BATCH + i}`),
    );
    for (const keys of batches) await client.pipeline(keys.map((key) => ['SET', key, value]));
    for (const keys of batches) await client.must('DEL', ...keys.filter((_, i) => i % 25 !== 0));
    await pauseFor(1000);
  }
}

export const RESIDENT_LOADS: Readonly<Record<string, ResidentLoad>> = {
  idle: {
    title: 'idle, `workers 16`',
    goal: '≤ 100',
    skeinOptions: { workers: 16 },
    run: async (server) => [await residentAfter(server, IDLE_MS)],
  },
  workers: {
    title: 'idle, with five workers running',
    goal: '≤ idle + 4 × 30',
    skeinOptions: { workers: 16, 'min-workers': 5 },
    run: async (server) => [await residentAfter(server, IDLE_MS)],
  },
  users: {
    title: 'idle, with 10,000 ACL users, each with a password and three rules',
    goal: '',
    async run(server, client) {
      for (let n = 0; n < 10_000; n++)
        await client.must('ACL', 'SETUSER', `user${n}`, 'on', `>secret${n}`, `~app${n}:*`, '+@read', '+set');
      return [await residentAfter(server, IDLE_MS)];
    },
  },
  cache: {
    title: '`maxmemory 100mb`, LRU, a million values of 1 KB: peak, without child processes',
    goal: '≤ 260',
    options: CACHE,
    async run(server) {
      await loadKeys({ port: server.port, keys: 1_000_000, valueBytes: 1024 });
      return [peakResidentMb(server.pid)];
    },
  },
  lists: {
    title: '`maxmemory 100mb`; 24 lists grow to 80 MB and are deleted, one after another: peak',
    goal: '≤ 240',
    options: { maxmemory: '100mb' },
    async run(server, client) {
      await listsInTurn(client);
      return [peakResidentMb(server.pid)];
    },
  },
  drift: {
    title: '`maxmemory 100mb`; value sizes drift from 400 to 3,400 bytes, and one key in 25 is kept: peak',
    goal: '≤ 260',
    options: { maxmemory: '100mb' },
    async run(server, client) {
      // Ignore the error from a build without jemalloc, which is then measured without defragmentation.
      await client.call('CONFIG', 'SET', 'activedefrag', 'yes');
      await driftingSizes(client, 55e6);
      return [peakResidentMb(server.pid)];
    },
  },
  flush: {
    title: '500 MB of data, then FLUSHALL: 12 s later',
    goal: '≤ idle + 40',
    async run(server, client) {
      await loadKeys({ port: server.port, keys: 500_000, valueBytes: 1000 });
      await client.must('FLUSHALL');
      return [await residentAfter(server, SETTLE_MS)];
    },
  },
  huge: {
    title: 'a value of 200 MB set three times and deleted: peak, 12 s later',
    goal: '≤ 750, idle + 40',
    async run(server, client) {
      const value = Buffer.alloc(200 * 2 ** 20, 'v');
      for (let i = 0; i < 3; i++) await client.must('SET', 'huge', value);
      await client.must('DEL', 'huge');
      const laterMb = await residentAfter(server, SETTLE_MS);
      return [peakResidentMb(server.pid), laterMb];
    },
  },
};
