/**
 * The application of reloads.ts. A request updates a session with node-redis, counts with ioredis, and adds a BullMQ
 * job, which the application also processes. It uses the server at REDIS_URL, or else a background server in ./data.
 */
import cluster from 'node:cluster';
import { createServer as createHttpServer } from 'node:http';
import { createRequire } from 'node:module';
import { Server } from 'node:net';
import { resolve } from 'node:path';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import type * as Library from '../../../src/embedded/package-entry.ts';

const installed = (): typeof Library => createRequire(resolve('app.mjs'))('skein-server');
const url =
  process.env['REDIS_URL'] ||
  (await installed().createServer({ dir: './data', background: { idleTimeout: 3_600_000 } })).url;
const sessions = await createClient({ url }).connect();
const connection = new Redis(url, { maxRetriesPerRequest: null });
const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
const worker = new Worker('jobs', (job) => connection.sadd('done', job.name), { connection });

async function handle(id: string): Promise<void> {
  const key = `session:${Number(id) % 100}`;
  await sessions.set(key, String(Number(await sessions.get(key)) + 1));
  await connection.incr('requests');
  await queue.add(id, {});
}

const http = createHttpServer((request, response) =>
  handle(request.url!.slice(1)).then(
    () => response.end(String(process.pid)),
    (error) => response.writeHead(500).end(String(error)),
  ),
);
http.listen(Number(process.env['PORT']), '127.0.0.1', () => process.send?.('ready'));

/** Disconnects first, so that a connection that is on its way to this worker goes to another one. */
function exit(): void {
  if (cluster.worker?.isConnected()) cluster.worker.disconnect().on('disconnect', () => process.exit());
  else process.exit();
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.on(signal, () => Server.prototype.close.call(http, () => worker.close().then(exit)));
