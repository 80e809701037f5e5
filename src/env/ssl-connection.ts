/**
 * The server's side of one TLS connection in OpenSSL: an SSL between two memory BIOs. It knows no socket, and belongs
 * to no thread.
 *
 *   records ──► feed ──► input BIO ──► handshake, read ──► plain bytes
 *   records ◄── output BIO ◄── encrypt ◄────────────────── plain bytes
 *
 * Invariant 1: one object owns an SSL. After `free` or `handOver` it has no pointer, and its methods report failure.
 * Invariant 2: the input BIO holds at most STAGING_BYTES, because `feed` takes nothing until it is empty.
 * Invariant 3: the output BIO is emptied by each `encrypt`. The caller empties it after the other steps that write.
 */
import { type OpenSsl, STAGING_BYTES, transfer } from './openssl.ts';
import type { SslContext } from './ssl-context.ts';

/** The most plain bytes in a record. */
export const RECORD_BYTES = 16 * 1024;
/** The most that `encrypt` makes of them. */
export const MAX_ENCRYPTED_BYTES = STAGING_BYTES;

/** The results of `handshake` and `read` that are no number of bytes. */
export const SSL_RESULT = {
  /** A record is not complete, or had no data. */
  nothing: 0,
  /** The client has sent close_notify. */
  ended: -1,
  /** The connection is of no further use. */
  failed: -2,
} as const;

const ERROR_WANT_READ = 2;
const ERROR_ZERO_RETURN = 6;

/** An SSL on its way to another thread. The memory is shared, so that it can be taken only once, of whatever copy. */
export type SslInTransit = BigUint64Array<SharedArrayBuffer>;

/** Is told of each SSL that is made (1) and freed (-1). */
export type SslCensus = (change: number) => void;

/** Its owner must call `free` or `handOver`. Further calls of `free` do no harm. */
export class SslConnection {
  /** False if the input BIO is known to be empty. */
  hasInput: boolean;
  /** Why `handshake` or `read` has failed. */
  failure = '';
  private isOpen = true;
  private readonly library: OpenSsl;
  private readonly census: SslCensus;
  private ssl: bigint;
  /** The SSL owns both BIOs. */
  private input: bigint;
  private output: bigint;

  /** Returns a connection that awaits its handshake, or null if there is no memory. */
  static accept(context: SslContext, census: SslCensus): SslConnection | null {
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

  /** Takes over the result of `handOver`. Throws if that has been done before. */
  static takeOver(library: OpenSsl, transit: SslInTransit, census: SslCensus): SslConnection {
    const ssl = Atomics.exchange(transit, 0, 0n);
    if (ssl === 0n) throw new Error('a TLS connection is taken over twice');
    return new SslConnection(library, ssl, census);
  }

  private constructor(library: OpenSsl, ssl: bigint, census: SslCensus) {
    this.library = library;
    this.census = census;
    this.ssl = ssl;
    this.input = library.call.SSL_get_rbio(ssl);
    this.output = library.call.SSL_get_wbio(ssl);
    this.hasInput = library.call.BIO_ctrl_pending(this.input) > 0;
  }

  /** Takes the first bytes of buf[start, end), unless it `hasInput`. Returns where the rest begins. */
  feed(buf: Buffer, start: number, end: number): number {
    if (this.hasInput || start >= end || !this.isOpen) return start;
    const { library } = this;
    const bytes = Math.min(end - start, STAGING_BYTES);
    library.copyIn(buf, start, bytes);
    if (transfer(library.ways.toBio, this.input, bytes) === bytes) this.hasInput = true;
    else this.abandon();
    return start + bytes;
  }

  /** Continues the handshake with the input so far. Returns 1 if it is done, or an SSL_RESULT. */
  handshake(): number {
    if (!this.isOpen) return SSL_RESULT.failed;
    const { call } = this.library;
    call.ERR_clear_error();
    const result = this.conclude(call.SSL_accept(this.ssl));
    // A step that has succeeded may leave errors, such as those of a foreign ticket.
    call.ERR_clear_error();
    return result;
  }

  /** Decrypts the next record into `into`, which has RECORD_BYTES from `at` on. Returns its bytes, or an SSL_RESULT. */
  read(into: Buffer, at: number): number {
    if (!this.isOpen) return SSL_RESULT.failed;
    const { call, ways } = this.library;
    // An error that node:crypto has left would count as one of this call. Looking is much cheaper than clearing.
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
   * Encrypts buf[start, end), which are 1 to RECORD_BYTES, into `into`, which has MAX_ENCRYPTED_BYTES from `at` on.
   * Returns the number of bytes there, or SSL_RESULT.failed.
   */
  encrypt(buf: Buffer, start: number, end: number, into: Buffer, at: number): number {
    const bytes = end - start;
    if (bytes <= 0 || bytes > RECORD_BYTES) throw new RangeError(`${bytes} bytes are no record`);
    if (!this.isOpen) return SSL_RESULT.failed;
    const { ways } = this.library;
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

  /** Returns the records that `handshake`, `read` and `shutDown` have made, or null if there are none. */
  takeOutput(): Buffer | null {
    const { library, output } = this;
    return this.isOpen && library.call.BIO_ctrl_pending(output) > 0 ? library.drain(output) : null;
  }

  /** Makes the record close_notify, except after a fatal error, when OpenSSL forbids that. */
  shutDown(): void {
    if (!this.isOpen || this.failure !== '') return;
    this.library.call.SSL_shutdown(this.ssl);
    this.library.call.ERR_clear_error();
  }

  /** True if the client has shown a valid certificate, in this handshake or for the session that it resumes. */
  get isCertified(): boolean {
    const { call } = this.library;
    return this.isOpen && call.SSL_get0_peer_certificate(this.ssl) !== 0n && call.SSL_get_verify_result(this.ssl) === 0;
  }

  /**
   * Returns the client's certificate in PEM, or null unless it `isCertified`. DER would not do: Node.js first searches
   * any input for PEM, and would take an unchecked certificate that the client has put into its own.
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

  /** Gives the SSL up. Whoever gets the result must pass it to `takeOver`. Throws if it is freed. */
  handOver(): SslInTransit {
    if (!this.isOpen) throw new Error('a TLS connection is handed over after its end');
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
