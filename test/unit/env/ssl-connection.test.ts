/**
 * Tests the ownership of OpenSSL's `SSL` objects, how much data they buffer, and what they leave in OpenSSL's error
 * queue.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { describe, expect, test, vi } from 'vitest';
import { type OpenSsl, OpenSslError, openSsl, STAGING_BYTES } from '../../../src/env/tls/openssl.ts';
import { RECORD_BYTES, SSL_RESULT, SslConnection } from '../../../src/env/tls/ssl-connection.ts';
import { SSL_TICKET_KEY_BYTES, SslContext, type SslContextOptions } from '../../../src/env/tls/ssl-context.ts';
import { makeCertificate } from '../../support/certificates.ts';

const { cert, key } = makeCertificate('server');
const OPTIONS: SslContextOptions = {
  cert,
  key,
  passphrase: '',
  ca: [],
  ciphers: 'TLS_AES_128_GCM_SHA256:DEFAULT',
  dhparam: 'auto',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  secureOptions: 0,
  honorCipherOrder: false,
  sessionTimeout: 300,
  sessionIdContext: 'test',
  ticketKeys: Buffer.alloc(SSL_TICKET_KEY_BYTES),
  requestCert: false,
  rejectUnauthorized: false,
};
const START_OF_HELLO = Buffer.from([22, 3, 1, 2, 0, 1, 0]);

describe.skipIf(typeof openSsl() === 'string')('OpenSSL', () => {
  const library = openSsl() as OpenSsl;
  const plain = Buffer.alloc(RECORD_BYTES);

  /** Returns a connection whose context has already been freed, and the changes reported to its `census` callback. */
  function accept() {
    const changes: number[] = [];
    const census = (change: number): void => void changes.push(change);
    const context = new SslContext(library, OPTIONS);
    const ssl = SslConnection.accept(context, census)!;
    context.free();
    return { ssl, changes, census };
  }

  test('an SSL object is freed only once, and later calls fail safely', () => {
    const { ssl, changes } = accept();
    ssl.free();
    ssl.free();
    expect(changes).toEqual([1, -1]);
    expect([ssl.handshake(), ssl.read(plain, 0), ssl.encrypt(plain, 0, 1, plain, 0)]).toEqual([-2, -2, -2]);
    expect([ssl.feed(plain, 0, 9), ssl.takeOutput(), ssl.certificate()]).toEqual([0, null, null]);
    expect(() => ssl.handOver()).toThrow('already closed');
  });

  test('an SSL object that is handed over can be taken over only once, even if its message is cloned', () => {
    const { ssl, changes, census } = accept();
    ssl.feed(START_OF_HELLO, 0, START_OF_HELLO.length);
    const transit = ssl.handOver();
    ssl.free();
    const next = SslConnection.takeOver(library, structuredClone(transit), census);
    expect(() => SslConnection.takeOver(library, transit, census)).toThrow('twice');
    expect([changes, next.hasInput, next.handshake()]).toEqual([[1], true, SSL_RESULT.nothing]);
    next.free();
    expect(changes).toEqual([1, -1]);
  });

  test('feed accepts at most STAGING_BYTES, and no more until they are consumed', () => {
    const { ssl } = accept();
    const long = Buffer.alloc(4 * STAGING_BYTES);
    expect([ssl.feed(long, 0, long.length), ssl.feed(long, 5, long.length)]).toEqual([STAGING_BYTES, 5]);
    ssl.free();
  });

  test('a failure leaves the error queue empty, and errors queued by other code cause no failure', () => {
    const { ssl } = accept();
    const leaveError = (): void => {
      library.withBio(Buffer.from('text'), (bio) => library.call.PEM_read_bio_X509(bio, 0n, 0n, 0n));
      expect(library.call.ERR_peek_error()).not.toBe(0);
    };
    leaveError();
    expect(ssl.handshake()).toBe(SSL_RESULT.nothing);
    leaveError();
    expect(ssl.read(plain, 0)).toBe(SSL_RESULT.nothing);
    ssl.feed(Buffer.from('PING\r\n'), 0, 6);
    expect([ssl.handshake(), library.call.ERR_peek_error()]).toEqual([SSL_RESULT.failed, 0]);
    expect(ssl.failure).toMatch(/^error:\w+:SSL routines::wrong version number$/);
    ssl.free();
  });

  test('the error queue is empty when a context calls node:crypto, which Node.js 26.9 requires', () => {
    const unlocked = crypto.createPrivateKey(key);
    const queued: number[] = [];
    const spy = vi.spyOn(crypto, 'createPrivateKey').mockImplementationOnce(() => {
      queued.push(library.call.ERR_peek_error());
      return unlocked;
    });
    syncBuiltinESMExports();
    new SslContext(library, { ...OPTIONS, ca: [cert] }).free();
    spy.mockRestore();
    syncBuiltinESMExports();
    expect([...queued, library.call.ERR_peek_error()]).toEqual([0, 0]);
  });

  test.each<Partial<SslContextOptions>>([
    { cert: 'none' },
    { key: makeCertificate('other').key },
    { ciphers: 'TLS_AES_128_GCM_SHA256:none' },
    { ciphers: 'TLS_none:DEFAULT' },
    { dhparam: cert },
    { ticketKeys: Buffer.alloc(48) },
  ])('an option that cannot be applied is refused (%#)', (change) => {
    expect(() => new SslContext(library, { ...OPTIONS, ...change })).toThrow(OpenSslError);
    expect(library.call.ERR_peek_error()).toBe(0);
  });
});
