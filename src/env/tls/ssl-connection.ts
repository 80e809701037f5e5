/**
 * The server side of one TLS connection: an OpenSSL SSL object between two memory BIOs. It is independent of any
 * socket, and can be moved between threads.
 *
 *   records ──► feed ──► input BIO ──► handshake, read ──► plaintext
 *   records ◄── output BIO ◄── encrypt ◄────────────────── plaintext
 *
 * Invariant 1: exactly one SslConnection owns an SSL. After `free` or `handOver` it has no pointer, and its methods
 *              report failure.
 * Invariant 2: the input BIO contains at most STAGING_BYTES, because `feed` accepts nothing until it is empty.
 * Invariant 3: each `encrypt` drains the output BIO. After the other methods that produce output, the caller must drain
 *              it with `takeOutput`.
 */
import { type OpenSsl, STAGING_BYTES, transfer } from './openssl.ts';
import type { SslContext } from './ssl-context.ts';

/** The maximum plaintext size of a TLS record. */
export const RECORD_BYTES = 16 * 1024;
/** The maximum output size of `encrypt` for RECORD_BYTES of plaintext. */
export const MAX_ENCRYPTED_BYTES = STAGING_BYTES;

/** The special results of `handshake` and `read`. Positive results mean success. */
export const SSL_RESULT = {
  /** No plaintext is available: the next record is incomplete, or contained no application data. */
  nothing: 0,
  /** The client has sent close_notify. */
  ended: -1,
  /** A fatal error occurred, and the connection must be closed. */
  failed: -2,
} as const;

const ERROR_WANT_READ = 2;
const ERROR_ZERO_RETURN = 6;

/**
 * An SSL pointer that is being handed over to another thread. It is stored in shared memory, so that it can be taken
 * only once even if the message is copied.
 */
export type SslInTransit = BigUint64Array<SharedArrayBuffer>;

/** Called with 1 when an SSL is created, and with -1 when it is freed. */
export type SslCountListener = (change: number) => void;

/** One TLS connection. Its owner must call `free` or `handOver`. `free` is idempotent. */
export class SslConnection {
  /** False if the input BIO is known to be empty. */
  hasInput: boolean;
  /** Why `handshake` or `read` has failed. */
  failure = '';
  private isOpen = true;
  private readonly library: OpenSsl;
  private readonly census: SslCountListener;
  private ssl: bigint;
  /** The SSL owns both BIOs. */
  private input: bigint;
  private output: bigint;

  /** Returns a connection that awaits its handshake, or null if there is no memory. */
  static accept(context: SslContext, census: SslCountListener): SslConnection | null {
    const { call } = context.library;
    const ssl = context.newSsl();
    const [input, output] = [call.BIO_new(call.BIO_s_mem()), call.BIO_new(call.BIO_s_mem())];
    if (ssl === 0n || input === 0n || output === 0n) {
      // These functions accept null.
      call.SSL_free(ssl);
      call.BIO_free(input);
      call.BIO_free(output);
      call.ERR_clear_error();
      return null;
    }
    call.SSL_set_bio(ssl, input, output);
    census(1);
    return new SslConnection(context.library, ssl, census);
  }

  /** Creates a connection from the result of `handOver`. Throws if that result has already been taken over. */
  static takeOver(library: OpenSsl, transit: SslInTransit, census: SslCountListener): SslConnection {
    const ssl = Atomics.exchange(transit, 0, 0n);
    if (ssl === 0n) throw new Error('a TLS connection is taken over twice');
    return new SslConnection(library, ssl, census);
  }

  private constructor(library: OpenSsl, ssl: bigint, census: SslCountListener) {
    this.library = library;
    this.census = census;
    this.ssl = ssl;
    this.input = library.call.SSL_get_rbio(ssl);
    this.output = library.call.SSL_get_wbio(ssl);
    this.hasInput = library.call.BIO_ctrl_pending(this.input) > 0;
  }

  /**
   * Copies a prefix of buf[start, end) into the input BIO, and returns the offset of the first unconsumed byte.
   * Consumes nothing while `hasInput` is true.
   */
  feed(buf: Buffer, start: number, end: number): number {
    if (this.hasInput || start >= end || !this.isOpen) return start;
    const { library } = this;
    const bytes = Math.min(end - start, STAGING_BYTES);
    library.copyIn(buf, start, bytes);
    if (transfer(library.transfers.toBio, this.input, bytes) === bytes) this.hasInput = true;
    else this.abandon();
    return start + bytes;
  }

  /** Continues the handshake with the input so far. Returns 1 if it is done, or an SSL_RESULT. */
  handshake(): number {
    if (!this.isOpen) return SSL_RESULT.failed;
    const { call } = this.library;
    call.ERR_clear_error();
    const result = this.conclude(call.SSL_accept(this.ssl));
    // Even a successful step can leave errors in the queue, for example for a session ticket from another server.
    call.ERR_clear_error();
    return result;
  }

  /**
   * Decrypts the next record into `into` at offset `at`, where RECORD_BYTES must be free. Returns the plaintext length,
   * or an SSL_RESULT.
   */
  read(into: Buffer, at: number): number {
    if (!this.isOpen) return SSL_RESULT.failed;
    const { call, transfers: ways } = this.library;
    // Clear errors left by node:crypto, which would be attributed to this call. Peek first, because that is much
    // cheaper than clearing.
    if (call.ERR_peek_error() !== 0) call.ERR_clear_error();
    const bytes = this.conclude(transfer(ways.fromSsl, this.ssl, RECORD_BYTES));
    if (bytes > 0) this.library.copyOut(into, at, bytes);
    return bytes;
  }

  /** Translates the result of SSL_accept or SSL_read. */
  private conclude(result: number): number {
    const { library, ssl } = this;
    const { call } = library;
    const error = result > 0 ? 0 : call.SSL_get_error(ssl, result);
    this.hasInput = call.BIO_ctrl_pending(this.input) > 0;
    if (result > 0) return result;
    if (error === ERROR_WANT_READ) return SSL_RESULT.nothing;
    if (error === ERROR_ZERO_RETURN) return SSL_RESULT.ended;
    const verdict = call.SSL_get_verify_result(ssl);
    this.failure = library.takeError() + (verdict === 0 ? '' : `: ${library.verifyText(verdict)}`);
    return SSL_RESULT.failed;
  }

  /**
   * Encrypts buf[start, end), which must be 1 to RECORD_BYTES long, into `into` at offset `at`, where
   * MAX_ENCRYPTED_BYTES must be free. Returns the number of bytes written, or SSL_RESULT.failed.
   */
  encrypt(buf: Buffer, start: number, end: number, into: Buffer, at: number): number {
    const bytes = end - start;
    if (bytes <= 0 || bytes > RECORD_BYTES) throw new RangeError(`invalid TLS record length ${bytes}`);
    if (!this.isOpen) return SSL_RESULT.failed;
    const { transfers: ways } = this.library;
    this.library.copyIn(buf, start, bytes);
    const isWritten = transfer(ways.toSsl, this.ssl, bytes) === bytes;
    const encrypted = isWritten ? transfer(ways.fromBio, this.output, STAGING_BYTES) : 0;
    if (encrypted <= 0 || encrypted === STAGING_BYTES) return this.abandon();
    this.library.copyOut(into, at, encrypted);
    return encrypted;
  }

  private abandon(): number {
    this.failure = this.library.takeError();
    this.free();
    return SSL_RESULT.failed;
  }

  /**
   * Drains and returns the TLS records that `handshake`, `read` and `shutDown` have produced, or null if there are
   * none.
   */
  takeOutput(): Buffer | null {
    const { library, output } = this;
    return this.isOpen && library.call.BIO_ctrl_pending(output) > 0 ? library.drain(output) : null;
  }

  /** Queues a close_notify alert for `takeOutput`, except after a fatal error, when OpenSSL forbids SSL_shutdown. */
  shutDown(): void {
    if (!this.isOpen || this.failure !== '') return;
    this.library.call.SSL_shutdown(this.ssl);
    this.library.call.ERR_clear_error();
  }

  /** True if the client presented a valid certificate, in this handshake or in the session that it resumed. */
  get isCertified(): boolean {
    const { call } = this.library;
    return this.isOpen && call.SSL_get0_peer_certificate(this.ssl) !== 0n && call.SSL_get_verify_result(this.ssl) === 0;
  }

  /**
   * Returns the client's certificate as PEM, or null unless `isCertified`. DER would be unsafe: Node.js first searches
   * any input for PEM, and would parse an unverified certificate that the client had embedded in its own.
   */
  certificate(): Buffer | null {
    if (!this.isCertified) return null;
    const { library } = this;
    return library.withBio(Buffer.alloc(0), (bio) => {
      const result = library.call.PEM_write_bio_X509(bio, library.call.SSL_get0_peer_certificate(this.ssl));
      library.check(result === 1, "the client's certificate");
      return library.drain(bio);
    });
  }

  /**
   * Releases ownership of the SSL for a handover to another thread. The recipient must pass the result to `takeOver`.
   * Throws if the connection is already freed or handed over.
   */
  handOver(): SslInTransit {
    if (!this.isOpen) throw new Error('cannot hand over a TLS connection that is already closed');
    const transit = new BigUint64Array(new SharedArrayBuffer(BigUint64Array.BYTES_PER_ELEMENT));
    Atomics.store(transit, 0, this.disown());
    return transit;
  }

  free(): void {
    if (!this.isOpen) return;
    this.library.call.SSL_free(this.disown());
    this.census(-1);
  }

  private disown(): bigint {
    const { ssl } = this;
    this.isOpen = this.hasInput = false;
    this.ssl = this.input = this.output = 0n;
    return ssl;
  }
}
