/** The HTTP port with TLS. */
import https from 'node:https';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { afterEach, expect, test } from 'vitest';
import { makeCertificate } from '../../support/certificates.ts';
import { AUTHORITY, CLIENT, FILES } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers, TOKEN } from './http-server.ts';

const servers = new HttpServers();
afterEach(() => servers.removeAll());

const TLS = { workers: 1, 'http-tls': 'yes', 'tls-cert-file': FILES.server.cert, 'tls-key-file': FILES.server.key };

/** Sends a GET request, and returns the common name of the server's certificate followed by the response body. */
function get({ port }: HttpServer, path: string, { cert, key }: { cert?: string; key?: string } = {}): Promise<string> {
  const options = { host: '127.0.0.1', port, path, headers: TOKEN, agent: false, ca: AUTHORITY.cert, cert, key };
  return new Promise((resolve, reject) => {
    const request = https.get(options, (response) => {
      const name = (response.socket as TLSSocket).getPeerCertificate().subject.CN;
      text(response).then((body) => resolve(`${name} ${body}`), reject);
    });
    request.on('error', reject);
  });
}

test('the HTTPS port rejects plain HTTP, needs no CA, and uses a new certificate after CONFIG SET', async () => {
  const server = await servers.start({ skeinOptions: { ...TLS, maxclients: 4 } });
  const client = await server.process.connect();
  expect(await get(server, '/readyz')).toBe('server ok\n');
  expect(await get(server, '/set/a/1')).toBe('server {"result":"OK"}');
  // Fail more handshakes than maxclients allows. Later requests succeed only if each failed connection was counted as
  // closed.
  for (let i = 0; i < 6; i++) await expect(server.ask('/readyz')).rejects.toThrow();
  await client.must('CONFIG', 'SET', 'tls-cert-file', FILES.rsa.cert, 'tls-key-file', FILES.rsa.key);
  for (let i = 0; i < 6; i++)
    await waitUntil('an answer', async () => (await get(server, '/get/a').catch(String)) === 'rsa {"result":"1"}');
});

test('http-tls-auth-clients admits only clients with a certificate from the configured CA', async () => {
  const authority = { 'http-tls-auth-clients': 'yes', 'tls-ca-cert-file': FILES.authority.cert };
  const server = await servers.start({ skeinOptions: { ...TLS, ...authority, 'tls-auth-clients': 'no' } });
  expect(await get(server, '/healthz', CLIENT)).toBe('server ok\n');
  await expect(get(server, '/healthz')).rejects.toThrow();
  await expect(get(server, '/healthz', makeCertificate('stranger'))).rejects.toThrow();
});
