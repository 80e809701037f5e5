/** Tests login by client certificate, and the reloading of certificates that are renewed while the server runs. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Certificate, makeCertificate, writeCertificate } from '../../support/certificates.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { AUTHORITY, connectTls, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
const directory = mkdtempSync(join(tmpdir(), 'skein-renewal-'));
const files = writeCertificate(directory, makeCertificate('first', AUTHORITY));
let server: ServerProcess;
let port: number;
let admin: RespClient;

beforeAll(async () => {
  const options = { ...(await tlsOptions(files)), requirepass: 'secret', 'tls-auth-clients': 'optional' };
  port = options['tls-port'];
  server = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 2 } });
  admin = await server.connect();
  await admin.must('AUTH', 'secret');
  for (const name of ['ann', 'spiffe://app/a,b']) await admin.must('ACL', 'SETUSER', name, 'on', '+@all');
  await admin.must('ACL', 'SETUSER', 'gone', 'off', '+@all');
});
afterAll(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true });
});

/** Returns the user of a new connection with this certificate, the code of its error, or 'disconnected'. */
async function userOf(certificate: Certificate | null): Promise<unknown> {
  const socket = await connectTls(port, { cert: certificate?.cert, key: certificate?.key });
  const reply = await (await RespClient.speak(socket)).call('ACL', 'WHOAMI').catch(() => 'disconnected');
  socket.destroy();
  return reply instanceof ReplyError ? reply.message.split(' ')[0] : reply;
}

test('only a valid certificate with the name of an enabled user logs in', async () => {
  const ann = makeCertificate('ann', AUTHORITY);
  expect(await userOf(ann)).toBe('NOAUTH');
  await admin.must('CONFIG', 'SET', 'tls-auth-clients-user', 'cn');
  expect(await userOf(ann)).toBe('ann');
  for (const name of ['gone', 'ann\0x', 'nobody'])
    expect(await userOf(makeCertificate(name, AUTHORITY))).toBe('NOAUTH');
  expect(await admin.must('ACL', 'LOG', 1)).toEqual([expect.arrayContaining(['tls-cert', 'nobody'])]);
  expect(await userOf(null)).toBe('NOAUTH');
  expect(await userOf(makeCertificate('ann'))).toBe('disconnected');
  await admin.must('CONFIG', 'SET', 'tls-auth-clients', 'no');
  expect(await userOf(makeCertificate('ann'))).toBe('NOAUTH');
  expect(await admin.must('INFO', 'stats')).toContain('acl_access_denied_tls_cert:3\r');
});

test('with tls-auth-clients-user URI, the first URI SAN that names a user logs in', async () => {
  await admin.must('CONFIG', 'SET', 'tls-auth-clients', 'yes', 'tls-auth-clients-user', 'URI');
  const withUris = (...uris: string[]): Certificate => makeCertificate('ann', AUTHORITY, 'ec', { uris });
  expect(await userOf(withUris('spiffe://other', 'spiffe://app/a,b'))).toBe('spiffe://app/a,b');
  expect(await userOf(withUris('spiffe://other, URI:ann'))).toBe('NOAUTH');
});

test('renewed certificate files are reloaded automatically, once they match each other and are valid', async () => {
  const shownName = async (): Promise<unknown> => {
    const socket = await connectTls(port);
    const name = socket.getPeerCertificate().subject.CN;
    socket.destroy();
    return name;
  };
  const early = makeCertificate('early', AUTHORITY, 'ec', { validFromMs: Date.now() + 3_600_000 });
  writeFileSync(files.cert, early.cert);
  await admin.must('CONFIG', 'SET', 'tls-auto-reload-interval', 1);
  await waitUntil('the warning about the key', () =>
    server.log().includes('old certificates: Failed to load private key'),
  );
  writeFileSync(files.key, early.key);
  await waitUntil('the warning about the date', () => server.log().includes('The new certificate is valid from'));
  expect(await shownName()).toBe('first');
  const renewed = makeCertificate('renewed', AUTHORITY);
  for (const part of ['cert', 'key'] as const) writeFileSync(files[part], renewed[part]);
  await waitUntil('the new certificate', async () => (await shownName()) === 'renewed');
});
