/**
 * A server-side OpenSSL SSL_CTX: certificate, CAs, protocol versions, ciphers and session tickets. It is configured as
 * `tls.createSecureContext` would configure it.
 *
 * Each connection holds a counted reference to the context, so the context may be freed while connections are open,
 * even on other threads.
 */
import { constants, createPrivateKey } from 'node:crypto';
import type { SecureVersion } from 'node:tls';
import type { OpenSsl } from './openssl.ts';

export const SSL_TICKET_KEY_BYTES = 80;

/**
 * The options have the same names and meanings as in `tls.createSecureContext`. Certificates, key and DH parameters are
 * in PEM format.
 */
export interface SslContextOptions {
  cert: string;
  key: string;
  passphrase: string;
  ca: readonly string[];
  ciphers: string;
  dhparam: string;
  minVersion: SecureVersion;
  maxVersion: SecureVersion;
  secureOptions: number;
  honorCipherOrder: boolean;
  sessionTimeout: number;
  sessionIdContext: string;
  /** The session ticket keys, exactly SSL_TICKET_KEY_BYTES long. */
  ticketKeys: Buffer;
  /** True to request a client certificate. An invalid certificate always fails the handshake. */
  requestCert: boolean;
  /** True if the handshake also fails when the client sends no certificate. */
  rejectUnauthorized: boolean;
}

/** The commands of SSL_CTX_ctrl. */
const CONTROL = {
  dhParameters: 3,
  sessionCache: 44,
  ticketKeys: 59,
  clearMode: 78,
  addToChain: 89,
  dhAuto: 118,
  minVersion: 123,
  maxVersion: 124,
} as const;
const VERSIONS: Readonly<Record<SecureVersion, number>> = {
  TLSv1: 0x301,
  'TLSv1.1': 0x302,
  'TLSv1.2': 0x303,
  'TLSv1.3': 0x304,
};
const MODE_AUTO_RETRY = 4;
const SESSION_CACHE_OFF = 0;
const VERIFY_PEER = 1;
const VERIFY_FAIL_WITHOUT_CERTIFICATE = 2;
/**
 * SSL_OP_NO_TX_CERTIFICATE_COMPRESSION and SSL_OP_NO_RX_CERTIFICATE_COMPRESSION. Compression is disabled so that an
 * unauthenticated peer cannot send a short message that decompresses into a long one.
 */
const NO_CERTIFICATE_COMPRESSION = 3n << 33n;
const NO_BYTES = Buffer.alloc(0);

type PemReader = OpenSsl['call']['PEM_read_bio_X509'];

/** Owns one SSL_CTX until `free`. */
export class SslContext {
  readonly library: OpenSsl;
  private context: bigint;

  /** Throws OpenSslError if one of the options cannot be applied. */
  constructor(library: OpenSsl, options: SslContextOptions) {
    this.library = library;
    const { call } = library;
    call.ERR_clear_error();
    this.context = call.SSL_CTX_new(call.TLS_server_method());
    library.check(this.context !== 0n, 'cannot create an SSL context');
    try {
      // Set the ciphers first, because the list may set the security level against which keys are checked.
      this.setCiphers(options.ciphers);
      this.setProtocol(options);
      this.setAuthorities(options);
      this.setCertificate(options);
      this.setDhParameters(options.dhparam);
      this.setSessions(options);
    } catch (error) {
      this.free();
      throw error;
    } finally {
      library.staging.fill(0);
      call.ERR_clear_error();
    }
  }

  /** Returns a new SSL, which the caller owns, or 0n if there is no memory. It is meant for SslConnection. */
  newSsl(): bigint {
    if (this.context === 0n) throw new Error('an SSL context is used after it was freed');
    return this.library.call.SSL_new(this.context);
  }

  free(): void {
    if (this.context !== 0n) this.library.call.SSL_CTX_free(this.context);
    this.context = 0n;
  }

  private control(command: number, value: number, pointer = 0n): number {
    return this.library.call.SSL_CTX_ctrl(this.context, command, BigInt(value), pointer);
  }

  private setCiphers(both: string): void {
    const { library, context } = this;
    const names = both.split(':').filter((name) => name !== '');
    const list = (ofTls13: boolean): bigint =>
      library.stage(Buffer.from(names.filter((name) => /^!?TLS_/.test(name) === ofTls13).join(':')));
    library.check(library.call.SSL_CTX_set_ciphersuites(context, list(true)) === 1, 'the cipher suites');
    library.check(library.call.SSL_CTX_set_cipher_list(context, list(false)) === 1, 'the ciphers');
  }

  private setProtocol({ minVersion, maxVersion, secureOptions, honorCipherOrder }: SslContextOptions): void {
    const { library } = this;
    library.check(this.control(CONTROL.minVersion, VERSIONS[minVersion]) === 1, 'the minimum TLS version');
    library.check(this.control(CONTROL.maxVersion, VERSIONS[maxVersion]) === 1, 'the maximum TLS version');
    const order = honorCipherOrder ? constants.SSL_OP_CIPHER_SERVER_PREFERENCE : 0;
    library.call.SSL_CTX_set_options(this.context, BigInt(secureOptions) | BigInt(order) | NO_CERTIFICATE_COMPRESSION);
    // Without auto-retry, SSL_read returns after each record that has no application data, so that such records can be
    // counted.
    this.control(CONTROL.clearMode, MODE_AUTO_RETRY);
  }

  private setAuthorities({ ca, requestCert, rejectUnauthorized }: SslContextOptions): void {
    const { library, context } = this;
    const { call } = library;
    const store = call.SSL_CTX_get_cert_store(context);
    // As in Redis, the CAs are trusted but not listed in the handshake. Java rejects handshake messages over 32 KB.
    const trust = (one: bigint): number => call.X509_STORE_add_cert(store, one);
    for (const text of ca)
      library.withBio(Buffer.from(text), (bio) => {
        while (this.useNext(bio, call.PEM_read_bio_X509_AUX, call.X509_free, trust, 'a CA certificate'));
      });
    const required = rejectUnauthorized ? VERIFY_FAIL_WITHOUT_CERTIFICATE : 0;
    call.SSL_CTX_set_verify(context, requestCert ? VERIFY_PEER | required : 0, 0n);
  }

  private setCertificate({ cert, key, passphrase }: SslContextOptions): void {
    const { library, context } = this;
    const { call } = library;
    library.withBio(Buffer.from(cert), (bio) => {
      const use = (one: bigint): number => call.SSL_CTX_use_certificate(context, one);
      this.useNext(bio, call.PEM_read_bio_X509_AUX, call.X509_free, use, 'the certificate');
      // The argument 1 makes the context take its own reference (SSL_CTX_add1_chain_cert).
      const add = (one: bigint): number => this.control(CONTROL.addToChain, 1, one);
      while (this.useNext(bio, call.PEM_read_bio_X509, call.X509_free, add, 'the certificate chain'));
    });
    const unlocked = createPrivateKey({ key, passphrase }).export({ type: 'pkcs8', format: 'pem' });
    library.withBio(Buffer.from(unlocked), (bio) => {
      const use = (one: bigint): number => call.SSL_CTX_use_PrivateKey(context, one);
      this.useNext(bio, call.PEM_read_bio_PrivateKey, call.EVP_PKEY_free, use, 'the key');
    });
    library.check(call.SSL_CTX_check_private_key(context) === 1, 'the certificate and its key');
  }

  private setDhParameters(text: string): void {
    const { library } = this;
    const { call } = library;
    const what = 'the Diffie-Hellman parameters';
    if (text === 'auto') return library.check(this.control(CONTROL.dhAuto, 1) === 1, what);
    library.withBio(Buffer.from(text), (bio) => {
      const use = (one: bigint): number => this.control(CONTROL.dhParameters, 0, one);
      library.check(this.useNext(bio, call.PEM_read_bio_DHparams, call.DH_free, use, what), what);
    });
  }

  /** Configures session resumption by tickets only. There is no server-side session cache that clients could fill. */
  private setSessions({ sessionIdContext, sessionTimeout, ticketKeys }: SslContextOptions): void {
    const { library, context } = this;
    const { call } = library;
    this.control(CONTROL.sessionCache, SESSION_CACHE_OFF);
    call.SSL_CTX_set_timeout(context, BigInt(sessionTimeout));
    const name = Buffer.from(sessionIdContext);
    library.check(call.SSL_CTX_set_session_id_context(context, library.stage(name), name.length) === 1, 'the sessions');
    const keys = library.stage(ticketKeys);
    library.check(this.control(CONTROL.ticketKeys, ticketKeys.length, keys) === 1, 'the session ticket keys');
  }

  /**
   * Reads the next PEM object from `bio`, passes it to `use`, and frees it. Returns false if there are no more objects.
   * Throws OpenSslError unless `use` returns 1.
   */
  private useNext(
    bio: bigint,
    read: PemReader,
    free: (object: bigint) => void,
    use: (object: bigint) => number,
    what: string,
  ): boolean {
    const { library } = this;
    // Pass an empty passphrase, because without one OpenSSL would prompt on the terminal for an encrypted object.
    const object = read(bio, 0n, 0n, library.stage(NO_BYTES));
    if (object !== 0n) {
      const result = use(object);
      free(object);
      library.check(result === 1, what);
    }
    // The end of the input queues "no start line", and a successful read may queue the errors of decoders that it
    // tried.
    library.call.ERR_clear_error();
    return object !== 0n;
  }
}
