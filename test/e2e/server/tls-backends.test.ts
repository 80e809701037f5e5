/**
 * Checks that each TLS setting takes effect with both backends: direct OpenSSL calls on io_uring, and node:tls. Some
 * tests cover features that only the OpenSSL backend supports.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import type tls from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { STAGING_BYTES } from '../../../src/env/tls/openssl.ts';
import { uringError } from '../../../src/server/net/io-backend.ts';
import { makeCertificate } from '../../support/certificates.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { isInstalled, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { CONTENT, KNOWN_SUITE, TappedTls } from '../../support/tapped-tls.ts';
import { AUTHORITY, connectTls, FILES, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber, untilRetired } from '../../support/worker-churn.ts';

const BACKENDS = uringError() === null ? ['openssl', 'node'] : ['node'];
const TLS_12 = { maxVersion: 'TLSv1.2' } as const;
const [AES_128, AES_256] = ['ECDHE-RSA-AES128-GCM-SHA256', 'ECDHE-RSA-AES256-GCM-SHA384'];
const CLOSE_NOTIFY = Buffer.from([1, 0]);

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

test("a worker can load certificates after its first use of TLS was to read a client's CN", async () => {
  const options = { ...(await tlsOptions()), 'tls-auth-clients-user': 'CN' };
  await servers.start({ command: SKEIN, options, skeinOptions: { workers: 1, 'io-backend': 'auto' } });
  const client = await tlsClient(options['tls-port']);
  expect(await client.call('CONFIG', 'SET', 'tls-cert-file', FILES.server.cert)).toBe('OK');
  client.close();
});

describe.each(BACKENDS)('through %s', (backend) => {
  const isOpenSsl = backend === 'openssl';
  let server: ServerProcess;
  let port: number;
  let admin: RespClient;
  let defaults: string[];

  beforeAll(async () => {
    const options = { ...(await tlsOptions(FILES.rsa)), 'enable-debug-command': 'yes', 'busy-reply-threshold': 10 };
    port = options['tls-port'];
    const skeinOptions = { workers: 2, 'min-workers': 2, 'io-backend': isOpenSsl ? 'uring' : 'node' };
    server = await servers.start({ command: SKEIN, options, skeinOptions });
    admin = await server.connect();
    const names = [
      'tls-c[eai]*',
      'tls-key-*',
      'tls-pr*',
      'tls-dh*',
      'tls-session-cache-timeout',
      'tls-auth*',
      'timeout',
    ];
    defaults = (await admin.must('CONFIG', 'GET', ...names)) as string[];
  });

  afterEach(async () => {
    // Check that the backend is unchanged: the server falls back to node:tls if OpenSSL rejects a setting.
    expect(await admin.must('INFO', 'server')).toContain(`tls_backend:${backend}\r`);
    await set(...defaults);
    await waitUntil('only one client is left', async () => (await infoNumber(admin, 'connected_clients')) === 1);
    await waitUntil('each SSL is freed once', async () => (await infoNumber(admin, 'openssl_connections')) === 0);
  });

  const set = (...pairs: (string | number)[]) => admin.must('CONFIG', 'SET', ...pairs);

  function file(name: string, text: string | Buffer): string {
    writeFileSync(join(server.directory, name), text);
    return join(server.directory, name);
  }

  /**
   * Connects and sends PING. Returns the result of `look` for the socket if the server replied, or 'refused' otherwise.
   */
  async function seen<T>(options: tls.ConnectionOptions, look: (socket: tls.TLSSocket) => T): Promise<T | 'refused'> {
    const client = new TappedTls(port, options);
    client.socket.write('PING\r\n');
    await Promise.race([client.closed, new Promise((resolve) => client.socket.once('data', resolve))]);
    const result = client.received === '' ? 'refused' : look(client.socket);
    await client.reset();
    return result;
  }
  const cipherOf = (options: tls.ConnectionOptions) => seen(options, (socket) => socket.getCipher().name);
  const versionOf = (options: tls.ConnectionOptions) => seen(options, (socket) => socket.getProtocol());

  async function tapped(): Promise<TappedTls> {
    const client = new TappedTls(port, KNOWN_SUITE);
    expect(await client.secured).toBe(true);
    return client;
  }

  test('tls-protocols determines which TLS versions are accepted', async () => {
    const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT:@SECLEVEL=0' } as const;
    const versions = () => Promise.all([old, TLS_12, { minVersion: 'TLSv1.3' } as const].map(versionOf));
    await set('tls-ciphers', 'DEFAULT:@SECLEVEL=0');
    expect(await versions()).toEqual(['refused', 'TLSv1.2', 'TLSv1.3']);
    await set('tls-protocols', 'TLSv1.3');
    expect(await versions()).toEqual(['refused', 'refused', 'TLSv1.3']);
    await set('tls-protocols', 'TLSv1.1 TLSv1.2');
    expect(await versions()).toEqual(['TLSv1.1', 'TLSv1.2', 'refused']);
  });

  test('tls-ciphers, tls-ciphersuites and tls-prefer-server-ciphers determine the negotiated cipher', async () => {
    const [chacha, aes] = ['TLS_CHACHA20_POLY1305_SHA256', 'TLS_AES_128_GCM_SHA256'];
    await set('tls-ciphers', `${AES_256}:${AES_128}`, 'tls-ciphersuites', `${chacha}:${aes}`);
    const chosen = () =>
      Promise.all([{ ...TLS_12, ciphers: `${AES_128}:${AES_256}` }, { ciphers: `${aes}:${chacha}` }].map(cipherOf));
    expect(await chosen()).toEqual([AES_128, aes]);
    await set('tls-prefer-server-ciphers', 'yes');
    expect(await chosen()).toEqual([AES_256, chacha]);
    expect(await cipherOf({ ...TLS_12, ciphers: 'ECDHE-RSA-CHACHA20-POLY1305' })).toBe('refused');
    expect(await cipherOf({ ciphers: 'TLS_AES_256_GCM_SHA384' })).toBe('refused');
  });

  test.skipIf(!isInstalled('openssl'))('tls-dh-params-file sets the DH group, tls-ca-cert-dir the CAs', async () => {
    const openssl = (line: string, input = ''): string => String(execFileSync('openssl', line.split(' '), { input }));
    const dhe = { ...TLS_12, ciphers: 'DHE-RSA-AES128-GCM-SHA256' };
    const keyBits = () => seen(dhe, (socket) => (socket.getEphemeralKeyInfo() as tls.EphemeralKeyInfo).size);
    expect(await keyBits()).toBe(2048);
    await set(
      'tls-dh-params-file',
      file('dh.pem', openssl('genpkey -genparam -algorithm DH -pkeyopt group:ffdhe3072')),
    );
    expect(await keyBits()).toBe(3072);
    const other = makeCertificate('other');
    const { cert, key } = makeCertificate('guest', other);
    expect(await versionOf({ cert, key })).toBe('refused');
    mkdirSync(join(server.directory, 'trusted'));
    file(`trusted/${openssl('x509 -hash -noout', other.cert).trim()}.0`, other.cert);
    await set('tls-ca-cert-dir', join(server.directory, 'trusted'), 'tls-ca-cert-file', '');
    expect([await versionOf({ cert, key }), await versionOf({})]).toEqual(['TLSv1.3', 'refused']);
  });

  test('a CA bundle, a certificate chain and a key with a passphrase are accepted', async () => {
    const [other, unknown] = [makeCertificate('other'), makeCertificate('unknown')];
    const own = makeCertificate('chained', unknown);
    const locked = own.privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'sesame' });
    await set(
      ...['tls-ca-cert-file', file('two.crt', AUTHORITY.cert + other.cert)],
      ...['tls-cert-file', file('chain.crt', own.cert + unknown.cert)],
      ...['tls-key-file', file('locked.key', locked), 'tls-key-file-pass', 'sesame'],
    );
    const { cert, key } = makeCertificate('guest', other);
    const issuer = (socket: tls.TLSSocket) => socket.getPeerCertificate(true).issuerCertificate?.subject.CN;
    for (const secrets of [{}, { cert, key }])
      expect(await seen({ ...secrets, rejectUnauthorized: false }, issuer)).toBe('unknown');
  });

  test.each([{}, TLS_12])('a session keeps its user until tls-session-cache-timeout (%o)', async (version) => {
    await admin.must('ACL', 'SETUSER', 'client', 'on', '+@all');
    await set('tls-auth-clients-user', 'CN', 'tls-session-cache-timeout', 3);
    const first = new TappedTls(port, version);
    const [session] = (await once(first.socket, 'session')) as [Buffer];
    await first.reset();
    const resumed = new TappedTls(port, { ...version, session, cert: undefined, key: undefined });
    resumed.socket.write('ACL WHOAMI\r\n');
    await once(resumed.socket, 'data');
    expect([resumed.socket.isSessionReused(), resumed.received]).toEqual([true, '$6\r\nclient\r\n']);
    await resumed.reset();
    const isOver = async () => !(await seen({ ...version, session }, (socket) => socket.isSessionReused()));
    await waitUntil('the session has expired', isOver, undefined, 200);
  });

  test('the certificate of a disabled user does not log in', async () => {
    await set('tls-auth-clients-user', 'CN');
    for (const [state, user] of Object.entries({ on: 'client', off: 'default' })) {
      await admin.must('ACL', 'SETUSER', 'client', state, '+@all');
      const client = await tlsClient(port);
      const name = await client.call('ACL', 'WHOAMI');
      client.close();
      expect(name).toBe(user);
    }
  });

  test('a certificate that embeds the PEM text of another one logs in as its own CN', async () => {
    for (const user of ['client', 'boss']) await admin.must('ACL', 'SETUSER', user, 'on', '+@all');
    await set('tls-auth-clients-user', 'CN');
    const { cert, key } = makeCertificate('client', AUTHORITY, 'ec', { note: `\n${makeCertificate('boss').cert}` });
    const client = await tlsClient(port, { cert, key });
    expect(await client.must('ACL', 'WHOAMI')).toBe('client');
    client.close();
  });

  test('a handshake that stalls ends after `timeout`', async () => {
    await set('timeout', 1);
    const socket = net.connect(port, '127.0.0.1').resume();
    socket.write(Buffer.from([22, 3, 1, 2, 0, 1, 0]));
    await waitUntil('the client is closed', async () => (await admin.must('PING')) === 'PONG' && socket.destroyed);
    await waitUntil('the log says why', () => server.log().includes('no TLS handshake within 1 seconds'));
  });

  test('a handshake that began before client certificates became required is not served without one', async () => {
    await set('tls-auth-clients', 'no');
    const client = new TappedTls(port, { cert: undefined, key: undefined });
    const held: Buffer[] = [];
    client.raw.once('data', () => (client.tap = (bytes) => void held.push(bytes)));
    client.socket.write('PING\r\n');
    await waitUntil('the client has answered', () => held.length > 0);
    await set('tls-auth-clients', 'yes');
    client.tap = (bytes) => void client.raw.write(bytes);
    client.tap(Buffer.concat(held));
    await Promise.race([client.closed, new Promise((resolve) => client.socket.once('data', resolve))]);
    expect(client.received).toBe('');
  });

  test('a client cannot renegotiate', async () => {
    const socket = await connectTls(port, TLS_12);
    socket.resume().renegotiate({}, () => {});
    expect(String((await once(socket, 'error'))[0])).toContain('no renegotiation');
    socket.destroy();
  });

  test('commands sent before close_notify are answered, and the server then sends close_notify', async () => {
    const client = await tapped();
    let lastRead: Buffer = Buffer.alloc(0);
    client.raw.on('data', (bytes: Buffer) => (lastRead = bytes));
    const records = [client.record(CONTENT.data, 'PING\r\n'), client.record(CONTENT.alert, CLOSE_NOTIFY)];
    client.raw.write(Buffer.concat(records));
    await client.closed;
    expect(client.received).toBe('+PONG\r\n');
    // The last TLS record must be the server's close_notify: a 5-byte header followed by an encrypted alert of 19
    // bytes.
    expect([...lastRead.subarray(-24, -19)]).toEqual([CONTENT.data, 3, 3, 0, 19]);
  });

  test('a tampered TLS record closes the connection, and its command does not run', async () => {
    const client = await tapped();
    const record = client.record(CONTENT.data, 'SET forged 1\r\n');
    record[record.length - 1] ^= 1;
    client.raw.write(record);
    await client.closed;
    expect(await admin.must('EXISTS', 'forged')).toBe(0);
  });

  test('commands are still answered after each TLS KeyUpdate from the client', async () => {
    const client = await tapped();
    for (let i = 1; i <= 5; i++) {
      client.raw.write(Buffer.concat([client.keyUpdate(), client.record(CONTENT.data, 'PING\r\n')]));
      await waitUntil('the reply', () => client.received === '+PONG\r\n'.repeat(i));
    }
    await client.reset();
  });

  if (!isOpenSsl) return;

  test('the server falls back to node:tls for a setting that the OpenSSL backend refuses', async () => {
    await set('tls-ciphers', AES_128.padEnd(STAGING_BYTES));
    expect(await cipherOf(TLS_12)).toBe(AES_128);
    expect(await admin.must('INFO', 'server')).toContain('tls_backend:node\r');
    await waitUntil('the warning', () =>
      server.log().includes('through node:tls, because OpenSSL refuses a setting of'),
    );
    await set('tls-ciphers', '');
  });

  test('a flood of key updates ends the connection', async () => {
    const client = await tapped();
    const flood = Array.from({ length: 200 }, () => client.keyUpdate());
    client.raw.write(Buffer.concat([...flood, client.record(CONTENT.data, 'PING\r\n')]));
    await Promise.race([client.closed, new Promise((resolve) => client.socket.once('data', resolve))]);
    expect(client.received).toBe('');
  });

  test('the key updates that a long reply allows survive a move to another worker', async () => {
    await admin.must('SETRANGE', 'long', 4_000_000, 'x');
    const clients = await Promise.all([1, 2].map(tapped));
    for (const client of clients) client.raw.write(client.record(CONTENT.data, 'GET long\r\n'));
    await waitUntil('the long replies', () => clients.every(({ received }) => received.endsWith('x\r\n')));
    const enough = (await infoNumber(admin, 'connection_moves')) + 20;
    await waitUntil('the clients have moved', async () => {
      await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
      return (await infoNumber(admin, 'connection_moves')) >= enough;
    });
    for (const client of clients) {
      const updates = Array.from({ length: 200 }, () => client.keyUpdate());
      client.raw.write(Buffer.concat([...updates, client.record(CONTENT.data, 'PING\r\n')]));
      await waitUntil('the reply', () => client.received.endsWith('+PONG\r\n'));
      await client.reset();
    }
  });

  test('connections move while they send, and keep their bytes and their user', async () => {
    await admin.must('ACL', 'SETUSER', 'client', 'on', '+@all');
    await set('tls-auth-clients-user', 'CN');
    const clients = await Promise.all(Array.from({ length: 20 }, (_, i) => tlsClient(port, i % 2 ? TLS_12 : {})));
    await Promise.all(clients.map((client) => client.must('PING')));
    expect([await infoNumber(admin, 'openssl_connections'), await infoNumber(admin, 'fixed_clients')]).toEqual([20, 0]);
    const enough = (await infoNumber(admin, 'connection_moves')) + 200;
    let sends = true;
    const work = clients.map(async (client, i) => {
      const texts = Array.from({ length: 12 }, (_, n) => `${i}:${n};`.padEnd(3 ** ((i + n) % 11), `${n}`));
      while (sends) expect(await client.pipeline(texts.map((text) => ['ECHO', text]))).toEqual(texts);
      expect(await client.must('ACL', 'WHOAMI')).toBe('client');
      client.close();
    });
    await waitUntil('many have moved', async () => {
      await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
      return (await infoNumber(admin, 'connection_moves')) >= enough;
    });
    sends = false;
    await Promise.all(work);
  });

  test('a connection with a partly received record survives worker retirement and a new certificate', async () => {
    const clients = await Promise.all([1, 2, 3, 4].map(tapped));
    const records = clients.map((client) => client.record(CONTENT.data, 'PING\r\n'));
    for (const [i, { raw }] of clients.entries()) raw.write(records[i].subarray(0, 3 + 4 * i));
    await waitUntil('all are clients', async () => (await infoNumber(admin, 'connected_clients')) === 5);
    expect(await infoNumber(admin, 'worker1_clients')).toBeGreaterThan(0);
    await set('tls-cert-file', FILES.server.cert, 'tls-key-file', FILES.server.key, 'workers', 1);
    expect(await versionOf({})).toBe('TLSv1.3');
    await untilRetired(admin);
    for (const [i, { raw }] of clients.entries()) raw.write(records[i].subarray(3 + 4 * i));
    await waitUntil('all have their replies', () => clients.every(({ received }) => received === '+PONG\r\n'));
    await Promise.all(clients.map((client) => client.reset()));
    await set('workers', 2);
  });

  test('during a slow script a client gets BUSY for each command, and what has to wait runs afterwards', async () => {
    await set('workers', 1);
    await untilRetired(admin);
    const [slow, other, long] = await Promise.all([1, 2, 3].map(() => tlsClient(port)));
    await Promise.all([other, long].map((client) => client.must('PING')));
    const ended = slow.call('EVAL', 'while true do end', 0);
    const isBusy = async () => (await other.callRaw(['GET', 'x'])).includes('-BUSY');
    await waitUntil('the server is busy', isBusy);
    const echoed = long.call('ECHO', 'e'.repeat(200_000));
    for (let i = 0; i < 3; i++) expect(await isBusy()).toBe(true);
    expect(await other.call('SCRIPT', 'KILL')).toBe('OK');
    expect(await ended).toBeInstanceOf(ReplyError);
    expect(await echoed).toBe('e'.repeat(200_000));
    for (const client of [slow, other, long]) client.close();
    await set('workers', 2);
  });
});
