/** Servers with a TLS port, certificates for both sides, and connections. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { makeCertificate, writeCertificate } from './certificates.ts';
import { RespClient } from './resp-client.ts';
import { freePort, type Options } from './server-process.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-certificates-'));
process.on('exit', () => rmSync(directory, { recursive: true, force: true }));

export const AUTHORITY = makeCertificate('authority');
export const CLIENT = makeCertificate('client', AUTHORITY);
/** Paths of certificates and keys. */
export const FILES = {
  authority: writeCertificate(directory, AUTHORITY),
  client: writeCertificate(directory, CLIENT),
  server: writeCertificate(directory, makeCertificate('server', AUTHORITY)),
  /** This certificate has an RSA key. */
  rsa: writeCertificate(directory, makeCertificate('rsa', AUTHORITY, 'rsa')),
  /** This certificate is from another CA, which the servers do not trust. */
  stranger: writeCertificate(directory, makeCertificate('stranger')),
};

/** Settings of a server with a TLS port. As in Redis, clients need a certificate. */
export async function tlsOptions(certificate = FILES.server): Promise<Options & { 'tls-port': number }> {
  return {
    'tls-port': await freePort(),
    'tls-cert-file': certificate.cert,
    'tls-key-file': certificate.key,
    'tls-ca-cert-file': FILES.authority.cert,
  };
}

/**
 * Connects with the client certificate, and resolves after the handshake. With TLS 1.3, a server that rejects the
 * certificate closes the connection only after this promise has resolved.
 */
export async function connectTls(port: number, options: tls.ConnectionOptions = {}): Promise<tls.TLSSocket> {
  const { cert, key } = CLIENT;
  const socket = tls.connect({ port, host: '127.0.0.1', ca: AUTHORITY.cert, cert, key, ...options });
  await once(socket, 'secureConnect');
  return socket;
}

export async function tlsClient(port: number, options: tls.ConnectionOptions = {}): Promise<RespClient> {
  return RespClient.speak(await connectTls(port, options));
}
