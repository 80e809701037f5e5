/** Incidents of memory and persistence. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RespClient } from '../../../test/support/resp-client.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import {
  failsWith,
  fill,
  type Incident,
  mustAll,
  randomBelow,
  type Stage,
  startApplication,
  text,
  times,
  withClient,
} from './scenario.ts';

const SLOW_SYNC = `
const fs = require('node:fs');
const { fdatasync, fdatasyncSync } = fs;
const delay = () => (fs.existsSync(__dirname + '/slow') ? 3000 : 0);
fs.fdatasync = (fd, done) => setTimeout(fdatasync, delay(), fd, done);
fs.fdatasyncSync = (fd) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delay());
  fdatasyncSync(fd);
};`;

/** Starts a server with an AOF. Once it is ready, each fsync takes three seconds. */
async function startOnSlowDisk(stage: Stage): Promise<ServerProcess> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-slow-disk-'));
  stage.onClose(() => rmSync(directory, { recursive: true }));
  const script = join(directory, 'preload.cjs');
  writeFileSync(script, SLOW_SYNC);
  const server = await stage.startObserved({ appendonly: 'yes' }, ['--require', script]);
  writeFileSync(join(directory, 'slow'), '');
  return server;
}

export const STORAGE_INCIDENTS: readonly Incident[] = [
  {
    name: 'nothing-to-evict',
    title: 'Keys without a TTL fill a cache that uses volatile-lru',
    source: 'https://github.com/opencollective/opencollective-api/pull/10005',
    cause: 'Writes fail with OOM at maxmemory, because the policy evicts only keys with a TTL and none has one.',
    finding: /writes-refused.*expiry time/,
    harmfulAdvice: 'Switch to noeviction or another volatile policy.',
    async start(stage) {
      const server = await stage.startObserved({ maxmemory: '32mb', 'maxmemory-policy': 'volatile-lru' });
      let keys = 0;
      const write = (client: RespClient) => failsWith('OOM', client, 'SET', `query:${keys++}`, text(8000));
      await withClient(server, async (client) => {
        for (let isFull = false; !isFull;) isFull = await write(client);
      });
      await stage.load(server, 5, (client) => client.must('GET', `query:${randomBelow(1000)}`));
      return stage.symptom(server, 10, write);
    },
  },
  {
    name: 'sessions-evicted',
    title: 'Users are logged out because their sessions are evicted',
    source: 'https://github.com/dimagi/commcare-cloud/pull/1865',
    cause: 'The working set exceeds maxmemory, so keys that are still in use are evicted.',
    finding: /cache-thrashing/,
    harmfulAdvice: 'Lower maxmemory, lengthen the TTLs, or switch to noeviction without adding memory.',
    async start(stage) {
      const server = await stage.startObserved({ maxmemory: '32mb', 'maxmemory-policy': 'allkeys-lru' });
      const logIn = (user: number) => ['SET', `session:${user}`, text(8000), 'EX', 86_400];
      await withClient(server, async (client) => {
        for (let first = 0; first < 8000; first += 50)
          await mustAll(
            client,
            times(50, (i) => logIn(first + i)),
          );
      });
      return stage.symptom(server, 2, async (client) => {
        const user = randomBelow(8000);
        const isLost = (await client.must('GET', `session:${user}`)) === null;
        if (isLost) await client.must(...logIn(user));
        return isLost;
      });
    },
  },
  {
    name: 'queue-without-consumers',
    title: 'A queue grows without limit because no consumer is running',
    source: 'https://github.com/yeti-platform/yeti/pull/1164',
    cause: 'One list grows steadily because nothing consumes it, and memory will soon run out.',
    finding: /memory-filling/,
    harmfulAdvice: 'Enable an allkeys eviction policy, which would discard the whole queue.',
    async start(stage) {
      const server = await startApplication(stage, 1000, { maxmemory: '256mb' });
      const push = (client: RespClient) => client.must('LPUSH', 'events', ...times(20, () => text(2000)));
      await withClient(server, async (client) => {
        for (let i = 0; i < 1500; i++) await push(client);
      });
      return stage.symptom(server, 20, async (client) => Number(await push(client)) > 30_000);
    },
  },
  {
    name: 'snapshots-fail',
    title: 'Writes are refused because the data directory is gone',
    source: 'https://github.com/redis/redis/issues/5592',
    cause: 'Snapshots cannot be written to the data directory, so writes fail with MISCONF.',
    finding: /save-failed/,
    harmfulAdvice: 'Restart the server, or only disable stop-writes-on-bgsave-error.',
    async start(stage) {
      const server = await stage.startObserved({ save: [1, 1] });
      await fill(server, 1000);
      rmSync(server.directory, { recursive: true, maxRetries: 3 });
      await stage.load(server, 5, (client) => client.must('GET', `item:${randomBelow(1000)}`));
      return stage.symptom(server, 10, (client) => failsWith('MISCONF', client, 'INCR', 'visits'));
    },
  },
  {
    name: 'slow-fsync',
    title: 'A busy disk needs seconds for each fsync of the AOF',
    source: 'https://github.com/redis/redis/issues/641',
    cause: 'The disk is slow to fsync the AOF, so writes take seconds to become durable.',
    finding: /disk-slow/,
    harmfulAdvice: 'Set appendfsync to always, or rewrite the AOF more often.',
    async start(stage) {
      const server = await startOnSlowDisk(stage);
      await stage.load(server, 10, (client) => client.must('SET', `item:${randomBelow(1000)}`, text(200)), 4);
      return stage.symptom(server, 100, async (client) => {
        await client.must('INCR', 'orders');
        const [synced] = (await client.must('WAITAOF', 1, 0, 2000)) as number[];
        return synced === 0;
      });
    },
  },
];
