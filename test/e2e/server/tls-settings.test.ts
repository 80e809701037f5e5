/** Tests changes of TLS settings at run time, and clients that are rejected or do not finish their handshake. */
import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import net from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import type tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { freePort, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { connectTls, FILES, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const IS_STOCK = serverUnderTest().kind === 'stock';
const NO_CERTIFICATE = { cert: undefined, key: undefined };
const REFUSED = 'Unable to update TLS configuration. Check server logs.';
const refusalOf = (setting: string, reason = REFUSED): string =>
  `ERR CONFIG SET failed (possibly related to argument '${setting}') - ${reason}`;

let server: ServerProcess;
let port: number;
let admin: RespClient;
beforeAll(async () => {
  const options = await tlsOptions();
  port = options['tls-port'];
  server = await servers.start({ command: serverUnderTest(), options, skeinOptions: { workers: 2 } });
  admin = await server.connect();
});

/** Returns the reply to PING over TLS, or 'disconnected'. */
async function ping(options: tls.ConnectionOptions = {}): Promise<string> {
  const client = await tlsClient(port, options).catch(() => null);
  const reply = await client?.call('PING').catch(() => 'disconnected');
  client?.close();
  return String(reply ?? 'disconnected');
}

async function set(...pairs: string[]): Promise<string> {
  const reply = await admin.call('CONFIG', 'SET', ...pairs);
  return reply instanceof ReplyError ? reply.message : String(reply);
}

async function certificateName(): Promise<string> {
  const socket = await connectTls(port);
  const { CN } = socket.getPeerCertificate().subject;
  socket.destroy();
  return String(CN);
}

describe('certificates', () => {
  test('a new certificate is used at once; a bad one is rejected, and the old one stays', async () => {
    expect(await certificateName()).toBe('server');
    expect(await set('tls-cert-file', FILES.client.cert)).toBe(refusalOf('tls-cert-file'));
    expect(await set('tls-cert-file', '/missing')).toBe(refusalOf('tls-cert-file'));
    await waitUntil('the log says why', () => server.log().includes('Failed to load certificate: /missing'));
    for (const name of ['tls-cert-file', 'tls-key-file']) expect(await set(name, '/dev/null')).toBe(refusalOf(name));
    expect(await certificateName()).toBe('server');
    expect(await set('tls-cert-file', FILES.rsa.cert, 'tls-key-file', FILES.rsa.key)).toBe('OK');
    expect(await certificateName()).toBe('rsa');
  });

  // Skipped for Redis, which accepts the mismatched pair and then rejects every client.
  test.skipIf(IS_STOCK)('a key of another type than the certificate is rejected', async () => {
    expect(await set('tls-cert-file', FILES.server.cert)).toBe(refusalOf('tls-cert-file'));
  });

  test('CONFIG SET with the same names reads the files again', async () => {
    const [cert, key] = ['renewed.crt', 'renewed.key'].map((name) => join(server.directory, name));
    copyFileSync(FILES.rsa.cert, cert);
    copyFileSync(FILES.rsa.key, key);
    expect(await set('tls-cert-file', cert, 'tls-key-file', key)).toBe('OK');
    copyFileSync(FILES.server.cert, cert);
    copyFileSync(FILES.server.key, key);
    expect(await certificateName()).toBe('rsa');
    expect(await set('tls-cert-file', cert)).toBe('OK');
    expect(await certificateName()).toBe('server');
  });

  test.each([
    ['tls-protocols', 'SSLv3'],
    ['tls-ciphers', 'none'],
    ['tls-ciphersuites', 'none'],
    ['tls-ca-cert-file', '/missing'],
    ['tls-ca-cert-file', ''],
    ['tls-dh-params-file', FILES.server.cert],
  ])('%s "%s" is rejected', async (name, value) => {
    const before = await admin.call('CONFIG', 'GET', name);
    expect(await set(name, value)).toBe(refusalOf(name));
    expect(await admin.call('CONFIG', 'GET', name)).toEqual(before);
    expect(await ping()).toBe('PONG');
  });

  test('a server without a certificate does not start', async () => {
    const failing = servers.add(
      await ServerProcess.spawn({ command: serverUnderTest(), options: { 'tls-port': await freePort() } }),
    );
    expect((await failing.exit()).code).toBe(1);
    expect(failing.log()).toContain('No tls-cert-file configured!');
    expect(failing.log()).toContain('Failed to configure TLS. Check logs for more info.');
  });
});

describe('clients', () => {
  const refusals = (): number => server.log().split('Error accepting a client connection').length;

  test.each([
    ['yes', 'disconnected', 'disconnected'],
    ['optional', 'PONG', 'disconnected'],
    ['no', 'PONG', 'PONG'],
  ])('tls-auth-clients %s: without a certificate %s, with an untrusted one %s', async (mode, without, strange) => {
    expect(await set('tls-auth-clients', mode)).toBe('OK');
    expect(await ping()).toBe('PONG');
    expect(await ping(NO_CERTIFICATE)).toBe(without);
    expect(await ping({ cert: readFileSync(FILES.stranger.cert), key: readFileSync(FILES.stranger.key) })).toBe(
      strange,
    );
  });

  test('plain text, garbage and empty connections on the TLS port are logged and harmless', async () => {
    for (const bytes of ['PING\r\n', 'GET / HTTP/1.1\r\n\r\n', Buffer.alloc(20_000, 0x16), '']) {
      const linesBefore = refusals();
      const socket = net.connect(port, '127.0.0.1');
      socket.on('error', () => {});
      await once(socket, 'connect');
      if (bytes === '') socket.end();
      else socket.write(bytes);
      socket.resume();
      await new Promise((resolve) => socket.on('close', resolve));
      await waitUntil('a line in the log', () => refusals() > linesBefore);
    }
    expect(await ping()).toBe('PONG');
  });

  test('clients that disconnect during a handshake or during their replies leak no connections', async () => {
    const leave = async (i: number): Promise<void> => {
      const raw = net.connect(port, '127.0.0.1');
      raw.on('error', () => {});
      await once(raw, 'connect');
      if (i % 2 === 0) {
        // These bytes are the start of a ClientHello.
        raw.end(Buffer.from([22, 3, 1, 2, 0, 1, 0]));
        return;
      }
      const socket = await connectTls(port, { socket: raw });
      socket.on('error', () => {});
      socket.end('PING\r\n'.repeat(3000));
      await once(socket, 'data');
      raw.resetAndDestroy();
    };
    await Promise.all(Array.from({ length: 200 }, (_, i) => leave(i)));
    await waitUntil('one client is left', async () =>
      String(await admin.call('INFO', 'clients')).includes('connected_clients:1\r\n'),
    );
    // Connections in a handshake count toward maxclients too.
    await set('maxclients', '2');
    await waitUntil('there is room for another one', async () => (await ping()) === 'PONG');
    await set('maxclients', '1000');
  });

  // Like Redis, Skein closes a TLS connection beyond maxclients without a handshake.
  test('protected mode and maxclients reject TLS clients, and the server keeps running', async () => {
    const outside = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    const host = outside.find(({ family, internal }) => family === 'IPv4' && !internal)?.address;
    if (host !== undefined) {
      await set('bind', '0.0.0.0');
      const socket = await connectTls(port, { host, checkServerIdentity: () => undefined });
      expect(String((await once(socket, 'data'))[0])).toMatch(/^-DENIED /);
      await set('bind', '127.0.0.1');
    }
    await set('maxclients', '1');
    expect(await ping()).toBe('disconnected');
    await set('maxclients', '1000');
    expect(await ping()).toBe('PONG');
  });

  test('resuming a session does not bypass the rejection of a certificate', async () => {
    await set('tls-auth-clients', 'yes');
    const stranger = { cert: readFileSync(FILES.stranger.cert), key: readFileSync(FILES.stranger.key) };
    const first = await connectTls(port, stranger);
    first.on('error', () => {});
    let session: Buffer | undefined;
    first.on('session', (ticket: Buffer) => {
      session = ticket;
    });
    await new Promise((resolve) => first.on('close', resolve));
    expect(await ping({ ...stranger, session })).toBe('disconnected');
    await set('tls-auth-clients', 'no');
  });

  // Redis resumes sessions of clients without a certificate even when one is required.
  test.skipIf(IS_STOCK)(
    'sessions are resumed on all workers, but not across a change of tls-auth-clients',
    async () => {
      const first = await connectTls(port, NO_CERTIFICATE);
      const [session] = (await once(first, 'session')) as [Buffer];
      first.destroy();
      const reused = async (): Promise<boolean> => {
        const socket = await connectTls(port, { ...NO_CERTIFICATE, session });
        const isReused = socket.isSessionReused();
        socket.destroy();
        return isReused;
      };
      expect(await Promise.all([reused(), reused(), reused(), reused()])).toEqual([true, true, true, true]);
      await set('tls-auth-clients', 'yes');
      expect(await ping({ ...NO_CERTIFICATE, session })).toBe('disconnected');
      await set('tls-auth-clients', 'no', 'tls-session-caching', 'no');
      expect(await reused()).toBe(false);
      await set('tls-session-caching', 'yes');
    },
  );
});

describe('listening', () => {
  const MOVED = 'Unable to listen on this port. Check server logs.';
  const isOpen = async (where: number, host = '127.0.0.1'): Promise<boolean> => {
    const socket = net.connect(where, host);
    const opened = await once(socket, 'connect').then(
      () => true,
      () => false,
    );
    socket.destroy();
    return opened;
  };

  test('tls-port and port can be changed, and open connections stay', async () => {
    const old = port;
    port = await freePort();
    expect(await set('tls-port', String(port))).toBe('OK');
    expect([await isOpen(old), await ping()]).toEqual([false, 'PONG']);
    const plain = await freePort();
    expect(await set('port', String(plain))).toBe('OK');
    expect([await isOpen(server.port), await isOpen(plain)]).toEqual([false, true]);
    expect(String(await admin.call('INFO', 'server'))).toContain(`tcp_port:${plain}`);
    expect(await set('port', '0')).toBe('OK');
    expect(await isOpen(plain)).toBe(false);
    expect(String(await admin.call('INFO', 'server'))).toContain(`tcp_port:${port}`);
    expect(await set('port', String(server.port))).toBe('OK');
  });

  test('a port that is in use is rejected, together with the other changes of the command', async () => {
    expect(await set('maxclients', '77', 'port', String(port))).toBe(refusalOf('port', MOVED));
    const other = net.createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const taken = String((other.address() as net.AddressInfo).port);
    expect(await set('port', String(await freePort()), 'tls-port', taken)).toBe(refusalOf('tls-port', MOVED));
    other.close();
    expect(await admin.call('CONFIG', 'GET', 'port')).toEqual(['port', String(server.port)]);
    expect(await admin.call('CONFIG', 'GET', 'maxclients')).not.toContain('77');
    expect([await isOpen(server.port), await ping()]).toEqual([true, 'PONG']);
  });

  test('bind changes the addresses of both ports', async () => {
    expect(await set('bind', '127.0.0.2')).toBe('OK');
    expect([await isOpen(port), await isOpen(port, '127.0.0.2')]).toEqual([false, true]);
    expect(await set('bind', '192.0.2.1')).toBe(refusalOf('bind', 'Failed to bind to specified addresses.'));
    expect(await isOpen(port, '127.0.0.2')).toBe(true);
    expect(await set('bind', '127.0.0.1')).toBe('OK');
    expect(await ping()).toBe('PONG');
  });

  test('a port change inside MULTI takes effect after EXEC', async () => {
    const moved = await freePort();
    await admin.call('MULTI');
    await admin.call('CONFIG', 'SET', 'port', moved);
    expect(await admin.call('EXEC')).toEqual(['OK']);
    await waitUntil('the new port is open', () => isOpen(moved));
    expect(await set('port', String(server.port))).toBe('OK');
  });
});
