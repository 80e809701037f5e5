/**
 * Checks that client buffers stay small under maxmemory and are released to the operating system, and that workers
 * enforce a container's memory limit.
 */
import net from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';

const MIB = 2 ** 20;
const skeinOptions = { workers: 1, shards: 2 };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function infoNumber(client: RespClient, field: string): Promise<number> {
  return Number(new RegExp(`\n${field}:(\\d+)`).exec(String(await client.must('INFO')))![1]);
}

test('with maxmemory, about one reply is buffered for a client that does not read, and none is lost', async () => {
  const server = await servers.start({ command: SKEIN, options: { maxmemory: 50 * MIB }, skeinOptions });
  const [admin, client] = [await server.connect(), await server.connect()];
  const value = 'v'.repeat(100_000);
  await admin.must('SET', 'k', value);
  client.pause();
  const replies = client.pipeline(Array.from({ length: 500 }, () => ['GET', 'k']));
  await waitUntil('the socket is full', async () => (await infoNumber(admin, 'client_recent_max_output_buffer')) > 0);
  // Each round trip takes an event loop turn, in which the server would buffer more replies if it had not paused the
  // connection.
  for (let i = 0; i < 50; i++) expect(await infoNumber(admin, 'mem_clients_normal')).toBeLessThan(250_000);
  client.resume();
  expect((await replies).filter((reply) => reply === value)).toHaveLength(500);
});

test('the buffers of a huge request and its reply go back to the system', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions });
  const client = await server.connect();
  const before = await infoNumber(client, 'used_memory_rss');
  // Hashing the key caches a view of the request buffer, which must not keep that buffer alive. LPOS stores nothing.
  expect(await client.must('LPOS', 'a key of some length', Buffer.alloc(120 * MIB))).toBeNull();
  // Uses a raw socket, because RespClient would copy the whole reply again for each chunk received.
  const socket = net.connect(server.port, '127.0.0.1').on('error', () => {});
  socket.resume().write(frame(['ECHO', Buffer.alloc(120 * MIB)]));
  await waitUntil('the reply has come', () => socket.bytesRead > 120 * MIB);
  const areFreed = async () => (await infoNumber(client, 'used_memory_rss')) < before + 110 * MIB;
  await waitUntil('they are freed', areFreed, TIMEOUT_MS, 100);
  socket.destroy();
});

test('writes get OOM if the container memory limit is too low, and the log reports the limit', async () => {
  const plant = { file: 'src/env/cgroups.ts', text: 'lowest < totalmem() ? lowest : 0', replacement: `${20 * MIB}` };
  const server = await servers.start({ ...planted([plant]), skeinOptions });
  const client = await server.connect();
  expect(String(await client.callRaw(['SET', 'k', 'v']))).toMatch(/^-OOM/);
  expect(await client.must('GET', 'k')).toBeNull();
  expect(await infoNumber(client, 'container_memory_limit')).toBe(20 * MIB);
  expect(server.log()).toContain('The memory limit of the container is 20.00M');
});
