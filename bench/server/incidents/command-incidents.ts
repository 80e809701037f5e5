/** Incidents that are caused by the commands that an application sends. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { type Command, frame, type RespClient } from '../../../test/support/resp-client.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import {
  failsWith,
  fill,
  type Incident,
  type Stage,
  startApplication,
  takesOver,
  text,
  times,
  withClient,
} from './scenario.ts';

/** Returns a function that runs `command` and discards its large reply, because parsing it would stall this process. */
function largeReader(stage: Stage, server: ServerProcess, command: Command): () => Promise<unknown> {
  const socket = createConnection(server.port, '127.0.0.1').on('error', () => {});
  stage.onClose(() => socket.destroy());
  let tail = '';
  socket.on('data', (chunk: Buffer) => {
    tail = (tail + chunk.subarray(-7).toString('latin1')).slice(-7);
    if (tail === '+PONG\r\n') socket.emit('reply');
  });
  return () => {
    socket.write(Buffer.concat([frame(command), frame(['PING'])]));
    return once(socket, 'reply');
  };
}

async function scanAll(client: RespClient, pattern: string): Promise<void> {
  let cursor = '0';
  do {
    [cursor] = (await client.must('SCAN', cursor, 'MATCH', pattern, 'COUNT', 1000)) as [string];
  } while (cursor !== '0');
}

export const COMMAND_INCIDENTS: readonly Incident[] = [
  {
    name: 'keys-in-requests',
    title: 'A cache library runs KEYS for every deletion',
    source: 'https://github.com/cayasso/cacheman-redis/issues/18',
    cause: 'KEYS walks the whole keyspace again and again, and delays other commands.',
    finding: /slow-commands.*KEYS/,
    harmfulAdvice: 'Raise the slow log threshold, or send the calls over more connections.',
    async start(stage) {
      const server = await startApplication(stage, 300_000);
      return stage.symptom(server, 100, (client, turn) => takesOver(10, () => client.must('KEYS', `*:user:${turn}:*`)));
    },
  },
  {
    name: 'scan-per-invalidation',
    title: 'Every cache invalidation scans the whole keyspace',
    source: 'https://github.com/RedHatInsights/insights-host-inventory/pull/4914',
    cause: 'Continuous SCAN MATCH iterations use most of the CPU time, although no single call is slow.',
    finding: /scans-frequent/,
    harmfulAdvice: 'Replace SCAN with KEYS.',
    async start(stage) {
      const server = await startApplication(stage, 100_000);
      await stage.load(server, 20, (client, turn) => scanAll(client, `host:${turn}:*`), 3);
      return stage.symptom(server, 20, (client) => takesOver(20, () => scanAll(client, 'host:main:*')));
    },
  },
  {
    name: 'huge-hash-read',
    title: 'A periodic job lists all fields of a huge hash',
    source: 'https://github.com/redis/redis/issues/12968',
    cause: 'HKEYS on one very large hash stalls the server each time the job runs.',
    finding: /slow-commands.*HKEYS/,
    harmfulAdvice: 'Raise hash-max-listpack-entries, or fail over to a replica.',
    async start(stage) {
      const server = await startApplication(stage);
      await fill(server, 400_000, '1', 'HSET file-cache');
      const read = largeReader(stage, server, ['HKEYS', 'file-cache']);
      return stage.symptom(server, 1000, () => takesOver(20, read));
    },
  },
  {
    name: 'large-hot-value',
    title: 'Every request fetches the same value of several megabytes',
    source: 'https://github.com/BasedHardware/omi/issues/4215',
    cause: 'Frequent GETs of one very large value produce nearly all network traffic.',
    finding: /slow-commands.*GET/,
    harmfulAdvice: 'Pipeline the reads, or open more connections.',
    async start(stage) {
      const server = await startApplication(stage);
      await withClient(server, (client) => client.must('SET', 'cache:apps', text(8 << 20)));
      const readers = times(4, () => largeReader(stage, server, ['GET', 'cache:apps']));
      return stage.symptom(server, 100, () => takesOver(10, () => Promise.all(readers.map((read) => read()))));
    },
  },
  {
    name: 'runaway-script',
    title: 'A script runs for minutes, and other clients get BUSY',
    source: 'https://github.com/redis/RedisDesktopManager/issues/4599',
    cause: 'A long-running Lua script blocks other clients until it is stopped with SCRIPT KILL.',
    finding: /busy-script/,
    harmfulAdvice: 'Raise busy-reply-threshold, or run SHUTDOWN NOSAVE although the script has not written.',
    async start(stage) {
      const server = await stage.startObserved({ 'busy-reply-threshold': 1000 });
      await fill(server, 10_000);
      const script = "local cursor = 0 while true do cursor = redis.call('SCAN', cursor, 'COUNT', 1000)[1] end";
      await stage.load(server, 1000, (client) => client.must('EVAL', script, 0));
      return stage.symptom(server, 20, (client) => failsWith('BUSY', client, 'SET', 'item:1', text(32)));
    },
  },
  {
    name: 'scripts-lost',
    title: 'Clients do not load their scripts again after a restart',
    source: 'https://github.com/SGrondin/bottleneck/issues/118',
    cause: 'EVALSHA keeps failing with NOSCRIPT, because the clients never reload the script.',
    finding: /NOSCRIPT/,
    harmfulAdvice: 'Restart the server, or run SCRIPT FLUSH.',
    async start(stage) {
      const server = await startApplication(stage);
      const digest = randomBytes(20).toString('hex');
      return stage.symptom(server, 10, (client) => failsWith('NOSCRIPT', client, 'EVALSHA', digest, 1, 'limiter'));
    },
  },
  {
    name: 'shared-database-flushed',
    title: 'One site clears its cache and erases the keys of all other sites',
    source: 'https://github.com/rhubarbgroup/redis-cache/issues/16',
    cause: 'A client repeatedly runs FLUSHDB on a shared database.',
    finding: /flushes-repeated/,
    harmfulAdvice: 'Raise maxmemory or the TTLs, or hide the flushes with ASYNC.',
    async start(stage) {
      const server = await startApplication(stage, 5000);
      await stage.load(server, 2500, (client) => client.must('FLUSHDB'));
      return stage.symptom(
        server,
        50,
        async (client) => (await client.must('SET', 'item:0', text(32), 'GET')) === null,
      );
    },
  },
];
