/** One table of TLS configurations, with the same expectations for Redis, Valkey and both I/O backends of Skein. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { uringError } from '../../src/server/net/io-backend.ts';
import { type Certificate, makeCertificate } from '../support/certificates.ts';
import { ReplyError } from '../support/reply-reader.ts';
import type { RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { CONTENT, KNOWN_SUITE, TappedTls } from '../support/tapped-tls.ts';
import { AUTHORITY, CLIENT, tlsOptions } from '../support/tls-server.ts';
import { waitUntil } from '../support/wait-until.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-tls-table-'));
afterAll(() => rmSync(directory, { recursive: true }));
let fileCount = 0;

function file(...parts: (string | Buffer)[]): string {
  const path = join(directory, `${fileCount++}.pem`);
  writeFileSync(path, Buffer.concat(parts.map((part) => Buffer.from(part))));
  return path;
}

function clientOf(ca: Certificate): tls.ConnectionOptions {
  const { cert, key } = makeCertificate('guest', ca);
  return { cert, key };
}

const BOM = '\uFEFF';
const TLS_12 = { maxVersion: 'TLSv1.2' } as const;
const [SUITE, OTHER_SUITE] = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384'];
const [CIPHER, OTHER_CIPHER] = ['ECDHE-ECDSA-AES128-GCM-SHA256', 'ECDHE-ECDSA-AES256-GCM-SHA384'];
const SERVER = makeCertificate('server', AUTHORITY);
const OTHER_CA = makeCertificate('other');
/** The result of `openssl x509 -hash` for the subject of OTHER_CA. */
const OTHER_CA_HASH = '26487dc1';
const GUEST = clientOf(OTHER_CA);
const DAMAGED = OTHER_CA.cert.replace('\nMI', '\nAA');
const PASSPHRASE = 'öffne dich';
const ENCRYPTED_KEY = SERVER.privateKey.export({
  type: 'pkcs8',
  format: 'pem',
  cipher: 'aes-128-cbc',
  passphrase: PASSPHRASE,
});
const MANY_CAS = Array.from({ length: 300 }, (_, i) => makeCertificate(`CA ${i}`.padEnd(60, '.')));
const bundle = (...parts: (string | Buffer)[]) => ({ 'tls-ca-cert-file': file(...parts) });
const LARGE_BUNDLE = bundle(AUTHORITY.cert, ...MANY_CAS.map(({ cert }) => cert));
const inBothVersions = (...clients: tls.ConnectionOptions[]) => clients.flatMap((one) => [one, { ...one, ...TLS_12 }]);

function directoryWithDanglingLink(): string {
  const path = mkdtempSync(join(directory, 'cas-'));
  symlinkSync(file(OTHER_CA.cert), join(path, `${OTHER_CA_HASH}.0`));
  symlinkSync('removed.pem', join(path, '00000000.0'));
  return path;
}

type Settings = Record<string, string>;
/** The options of clients that are served, and of clients that are rejected. */
type Clients = Partial<Record<'served' | 'rejected', tls.ConnectionOptions[]>>;

const TABLE: [title: string, Settings, Clients | 'refused'][] = [
  ['a damaged second CA', bundle(AUTHORITY.cert, DAMAGED, OTHER_CA.cert), 'refused'],
  ['a CA with invalid base64', bundle(AUTHORITY.cert, OTHER_CA.cert.replace('\nMI', '\n*I')), 'refused'],
  ['a truncated bundle', bundle(AUTHORITY.cert, OTHER_CA.cert.slice(0, 200)), 'refused'],
  ['a bundle without certificates', bundle('# empty\n'), 'refused'],
  [
    'a damaged certificate chain',
    { 'tls-cert-file': file(SERVER.cert, DAMAGED), 'tls-key-file': file(SERVER.key) },
    'refused',
  ],
  ['a bundle with a byte order mark', bundle(BOM, AUTHORITY.cert, OTHER_CA.cert), { served: [{}, GUEST] }],
  [
    'concatenated files with byte order marks',
    bundle(BOM, AUTHORITY.cert, BOM, OTHER_CA.cert),
    { served: [{}, GUEST] },
  ],
  [
    'a bundle with a Latin-1 comment, a key and CRLF',
    bundle(Buffer.from('# Zürich\n', 'latin1'), AUTHORITY.cert, CLIENT.key, OTHER_CA.cert.replaceAll('\n', '\r\n')),
    { served: [{}, GUEST] },
  ],
  [
    'a certificate and a key with byte order marks',
    { 'tls-cert-file': file(BOM, SERVER.cert), 'tls-key-file': file(BOM, SERVER.key) },
    { served: [{}] },
  ],
  [
    'a non-ASCII passphrase',
    { 'tls-cert-file': file(SERVER.cert), 'tls-key-file': file(ENCRYPTED_KEY), 'tls-key-file-pass': PASSPHRASE },
    { served: [{}] },
  ],
  [
    'a dangling link in the CA directory',
    { 'tls-ca-cert-dir': directoryWithDanglingLink(), 'tls-ca-cert-file': '' },
    { served: [GUEST], rejected: [{}] },
  ],
  [
    'a name of the other TLS version in each cipher list',
    { 'tls-ciphersuites': `${OTHER_CIPHER}: ${SUITE}`, 'tls-ciphers': `${OTHER_SUITE}:${CIPHER}` },
    {
      served: [{ ciphers: SUITE }, { ...TLS_12, ciphers: CIPHER }],
      rejected: [{ ciphers: OTHER_SUITE }, { ...TLS_12, ciphers: OTHER_CIPHER }],
    },
  ],
  ['only a TLS 1.2 name in tls-ciphersuites', { 'tls-ciphersuites': CIPHER }, 'refused'],
  ['only a TLS 1.3 name in tls-ciphers', { 'tls-ciphers': SUITE }, 'refused'],
  [
    '300 CAs',
    LARGE_BUNDLE,
    {
      served: inBothVersions({}, clientOf(MANY_CAS[299])),
      rejected: inBothVersions(GUEST, { cert: undefined, key: undefined }),
    },
  ],
];

const TARGETS = [
  { name: 'Redis 8.8', command: referenceServer('redis-8.8'), backend: '' },
  { name: 'Valkey 9.1', command: referenceServer('valkey-9.1'), backend: '' },
  { name: 'Skein with node:tls', command: SKEIN, backend: 'node' },
  ...(uringError() === null ? [{ name: 'Skein with io_uring', command: SKEIN, backend: 'uring' }] : []),
];

for (const { name, command, backend } of TARGETS)
  describe.skipIf(command === null)(name, () => {
    const servers = new ServerGroup();
    let port: number;
    let admin: RespClient;
    let defaults: string[];

    beforeAll(async () => {
      const options = await tlsOptions();
      port = options['tls-port'];
      const skeinOptions = { workers: 1, 'io-backend': backend };
      admin = await (await servers.start({ command: command!, options, skeinOptions })).connect();
      const names = ['tls-c[eai]*', 'tls-key-*', 'tls-cluster', 'tls-replication'];
      defaults = (await admin.must('CONFIG', 'GET', ...names)) as string[];
      await admin.must('SETRANGE', 'long', 4_000_000, 'x');
    });
    afterEach(async () => {
      const info = await admin.must('INFO', 'server');
      await admin.must('CONFIG', 'SET', ...defaults);
      if (backend === 'uring') expect(info).toContain('tls_backend:openssl');
    });
    afterAll(() => servers.removeAll());

    /** Runs CONFIG SET, and returns 'OK' or the error message. */
    async function set(settings: Settings): Promise<unknown> {
      const words = Object.entries(settings).flat();
      const reply = await admin.call('CONFIG', 'SET', ...words.map((word) => Buffer.from(word)));
      return reply instanceof ReplyError ? reply.message : reply;
    }

    /** Sends PING on a new connection. `bytes` counts all bytes that the server has sent, including the handshake. */
    async function ping(options: tls.ConnectionOptions): Promise<{ isServed: boolean; bytes: number }> {
      const client = new TappedTls(port, options);
      client.socket.write('PING\r\n');
      await Promise.race([client.closed, new Promise((resolve) => client.socket.once('data', resolve))]);
      await client.reset();
      return { isServed: client.received === '+PONG\r\n', bytes: client.raw.bytesRead };
    }

    test.each(TABLE)('a configuration is refused or enforced as expected: %s', async (_, settings, outcome) => {
      expect(await set(settings)).toMatch(outcome === 'refused' ? 'Unable to update TLS configuration' : /^OK$/);
      const { served = [], rejected = [] } = outcome === 'refused' ? ({ served: [{}] } as Clients) : outcome;
      for (const client of served) expect((await ping(client)).isServed).toBe(true);
      for (const client of rejected) expect((await ping(client)).isServed).toBe(false);
    });

    test('the handshake with 300 CAs is short, and has no certificate_authorities extension', async () => {
      expect(await set(LARGE_BUNDLE)).toBe('OK');
      for (const client of inBothVersions({})) expect((await ping(client)).bytes).toBeLessThan(8000);
      const client = new TappedTls(port, KNOWN_SUITE);
      expect(await client.secured).toBe(true);
      // Java rejects an empty certificate_authorities extension, whereas OpenSSL accepts it.
      const [signatureAlgorithms, certificateAuthorities] = [13, 47];
      expect(client.certificateRequestExtensions()).toContain(signatureAlgorithms);
      expect(client.certificateRequestExtensions()).not.toContain(certificateAuthorities);
      await client.reset();
    });

    test('a client may request a key update for each record of a long reply', async () => {
      const client = new TappedTls(port, KNOWN_SUITE);
      expect(await client.secured).toBe(true);
      client.raw.write(client.record(CONTENT.data, 'GET long\r\n'));
      const updates = Array.from({ length: 200 }, () => client.keyUpdate());
      while (client.received.length < updates.length * 16_384) await once(client.socket, 'data');
      client.raw.write(Buffer.concat([...updates, client.record(CONTENT.data, 'PING\r\n')]));
      await waitUntil('the reply or the close', () => client.received.endsWith('+PONG\r\n') || client.raw.destroyed);
      expect(client.received.slice(-10)).toBe('x\r\n+PONG\r\n');
      await client.reset();
    });

    const KILL = ['CLIENT', 'KILL', 'TYPE', 'pubsub'];
    test.each<[string, (client: TappedTls) => unknown]>([
      ['CLIENT KILL', () => admin.must(...KILL)],
      ['CLIENT KILL right after a message', () => admin.pipeline([['PUBLISH', 'news', 'last'], KILL])],
      ['QUIT', ({ socket }) => socket.write('QUIT\r\n')],
      ['a protocol error', ({ socket }) => socket.write('*x\r\n')],
      ['ACL DELUSER', () => admin.must('ACL', 'DELUSER', 'reader')],
    ])('%s ends with close_notify', async (_, close) => {
      const client = new TappedTls(port, KNOWN_SUITE);
      await admin.must('ACL', 'SETUSER', 'reader', 'on', 'nopass', '&*', '+@all');
      client.socket.write('AUTH reader any\r\nSUBSCRIBE news\r\n');
      await waitUntil('the subscription', () => client.received.endsWith(':1\r\n'));
      await close(client);
      await client.closed;
      expect(client.hasCloseNotify()).toBe(true);
    });

    test.each([
      ['localhost', 'localhost'],
      ['127.0.0.1', false],
    ])('a replica and MIGRATE connect to %s with SNI %s', async (host, servername) => {
      const names: unknown[] = [];
      const target = tls.createServer({ cert: SERVER.cert, key: SERVER.key }, (socket) => {
        names.push(socket.servername);
        socket.destroy();
      });
      onTestFinished(() => void target.close());
      await once(target.listen(0), 'listening');
      const targetPort = (target.address() as AddressInfo).port;
      expect(await set({ 'tls-replication': 'yes', 'tls-cluster': 'yes' })).toBe('OK');
      await admin.must('REPLICAOF', host, targetPort);
      await waitUntil('the replica has connected', () => names.length > 0);
      await admin.must('REPLICAOF', 'NO', 'ONE');
      expect(names.splice(0)[0]).toBe(servername);
      // Redis and Valkey send no SNI for MIGRATE.
      if (command !== SKEIN) return;
      await admin.call('MIGRATE', host, targetPort, 'long', 0, 100_000);
      expect(names.at(-1)).toBe(servername);
    });
  });
