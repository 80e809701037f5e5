/** Causes problems in a real server, because the unit tests of the rules cannot show that INFO reports them. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { dirname } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { diagnoseLive } from '../../../src/tools/tune/diagnose-server.ts';
import { makeCertificate, writeCertificate } from '../../support/certificates.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { AUTHORITY, FILES, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

async function start(options: Options = {}) {
  const server = await servers.start({ command: SKEIN, options });
  const access = { host: '127.0.0.1', port: server.port, socket: '', tls: null, user: '', password: null };
  const kindsDuring = async (during: () => Promise<unknown>) =>
    (await diagnoseLive(access, 1, during)).problems.map(({ kind }) => kind);
  return { server, client: await server.connect(), kindsDuring };
}

test('MONITOR is reported, and has the flag O until RESET', async () => {
  const { server, client, kindsDuring } = await start();
  const monitor = await server.connect();
  await monitor.must('MONITOR');
  expect(String(await client.must('CLIENT', 'LIST'))).toContain('flags=O');
  await monitor.must('RESET');
  expect(String(await client.must('CLIENT', 'LIST'))).not.toContain('flags=O');
  await monitor.must('MONITOR');
  monitor.pause();
  expect(await kindsDuring(() => client.pipeline(times(5000, () => ['GET', 'key'])))).toContain('monitor-active');
});

test('the setting timeout does not close a monitor', async () => {
  const { server, client: monitor } = await start({ timeout: 2 });
  await monitor.must('MONITOR');
  const [idle, client] = [await server.connect(), await server.connect()];
  await idle.must('CLIENT', 'LIST');
  // Monitors do not receive CLIENT LIST, so the monitor has been idle for the longest time.
  const list = async () => String(await client.must('CLIENT', 'LIST')).trim();
  await waitUntil('an idle client is closed', async () => (await list()).split('\n').length < 3);
  expect(await list()).toContain('flags=O');
});

test('an observation may last longer than the setting timeout', async () => {
  const { server, kindsDuring } = await start({ timeout: 2 });
  const outlastIdleClient = () => once(connect(server.port, '127.0.0.1').resume(), 'close');
  await expect(kindsDuring(outlastIdleClient)).resolves.toBeInstanceOf(Array);
});

test('transactions that WATCH aborts are reported', async () => {
  const { client, kindsDuring } = await start();
  const updates = (key: string) => () =>
    client.pipeline(times(500, () => [['WATCH', 'watched'], ['INCR', key], ['MULTI'], ['EXEC']]).flat());
  expect(await kindsDuring(updates('other'))).not.toContain('transactions-aborted');
  expect(await kindsDuring(updates('watched'))).toContain('transactions-aborted');
});

test('an open transaction is reported, but not once its EXEC waits for the server', async () => {
  const { server, client, kindsDuring } = await start();
  const pooled = await server.connect();
  await pooled.pipeline([['MULTI'], ['SET', 'key', 'value']]);
  const isReported = async () => (await kindsDuring(async () => {})).includes('transaction-open');
  await waitUntil('the transaction is reported', isReported);
  await client.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
  const executed = pooled.must('EXEC');
  await waitUntil('the paused EXEC is not reported', async () => !(await isReported()));
  await client.must('CLIENT', 'UNPAUSE');
  await executed;
  expect(await isReported()).toBe(false);
});

test('requests behind BLPOP are reported until the client is served', async () => {
  const { server, client, kindsDuring } = await start();
  const shared = await server.connect();
  const replies = shared.pipeline([['BLPOP', 'jobs', 0], ...times(100, () => ['GET', 'key'])]);
  const isReported = async () => (await kindsDuring(async () => {})).includes('connection-blocked');
  await waitUntil('the requests are reported', isReported);
  await client.must('LPUSH', 'jobs', 'job');
  await replies;
  expect(await isReported()).toBe(false);
});

test('an expired certificate is reported until it is replaced', async () => {
  const expired = makeCertificate('expired', AUTHORITY, 'ec', { validFromMs: Date.UTC(2010) });
  const { client, kindsDuring } = await start(await tlsOptions(writeCertificate(dirname(FILES.server.cert), expired)));
  expect(await kindsDuring(async () => {})).toContain('certificate-expired');
  const renew = () =>
    client.must('CONFIG', 'SET', 'tls-cert-file', FILES.server.cert, 'tls-key-file', FILES.server.key);
  expect(await kindsDuring(renew)).not.toContain('certificate-expired');
});

test.each(['auto', 'node'])(
  'failed handshakes are reported, but not TCP probes, with io-backend %s',
  async (backend) => {
    const options = await tlsOptions();
    const { kindsDuring } = await start({ ...options, 'io-backend': backend });
    const send = (text: string) => {
      const socket = connect(options['tls-port'], '127.0.0.1').resume().end(text);
      return new Promise((resolve) => socket.on('close', resolve).on('error', resolve));
    };
    expect(await kindsDuring(() => Promise.all(times(60, () => send(''))))).not.toContain('handshakes-failing');
    expect(await kindsDuring(() => Promise.all(times(60, () => send('PING\r\n'))))).toContain('handshakes-failing');
  },
);
