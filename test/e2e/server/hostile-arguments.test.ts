/** Sends arguments that do not fit into a string or a small heap. The server must reply and keep running. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const servers = new ServerGroup();
/** This argument would not fit into the heap as a string. HUGE_ARGUMENT_MIB=512 exceeds V8's max string length. */
const HUGE = Buffer.alloc(Number(process.env['HUGE_ARGUMENT_MIB'] ?? 100) << 20, 'X');
let server: ServerProcess;
let admin: RespClient;

beforeAll(async () => {
  const nodeOptions = ['--max-old-space-size=96'];
  server = await servers.start({ command: SKEIN, nodeOptions, skeinOptions: { workers: 1, shards: 1 } });
  admin = await server.connect();
});
afterAll(() => servers.removeAll());

test('a user without permissions gets an error for a huge option of HELLO', async () => {
  await admin.must('ACL', 'SETUSER', 'nobody', 'on', 'nopass');
  const client = await server.connect();
  await client.must('AUTH', 'nobody', 'any');
  expect(String(await client.callRaw(['HELLO', 3, HUGE]))).toMatch(/^-ERR argument is too long/);
  expect(await admin.call('PING')).toBe('PONG');
});

test('MONITOR shows a long value, and leaves out a command that is too long for its log', async () => {
  const monitor = await server.connect();
  await monitor.must('MONITOR');
  await admin.must('SET', 'huge', HUGE);
  await admin.must('SET', 'long', Buffer.alloc(1 << 18, 1));
  const line = String(await monitor.nextReply());
  expect(line.slice(line.indexOf('"')) === `"SET" "long" "${'\\x01'.repeat(1 << 18)}"\r\n`).toBe(true);
});
