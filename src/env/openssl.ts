/**
 * The OpenSSL that Node.js has in it, whose functions the program exports. Nothing is compiled for them. Only
 * ssl-context.ts and ssl-connection.ts call them, and own what they return.
 *
 * Invariant 1: of the memory of JavaScript, OpenSSL sees only `staging`. So no address is ever computed, and a wrong
 *              offset is an exception and not a memory error.
 * Invariant 2: this thread's queue of errors, which node:crypto shares, is emptied after each call that has failed.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../native-free-shm/bytes.ts';
import { type Libc, libc } from './libc.ts';

/** It holds the 16 KB of a record, also when they are encrypted in pieces of 512 bytes, as a client may ask for. */
export const STAGING_BYTES = 24 * 1024;
/** The numbers of commands and flags in these files are those of <openssl/ssl.h>, and hold for this major version. */
const MAJOR_VERSION = 3;

/** Thrown if OpenSSL refuses something. The message says what, and why. */
export class OpenSslError extends Error {}

/** Declares the functions. A pointer is a bigint, and 0n is null. Throws if one of them is missing. */
function bind({ foreign }: Libc) {
  const [int, pointer, long] = ['int32', 'uint64', 'uint64'] as const;
  const returning =
    <Result>(result: 'int32' | 'uint64' | 'void') =>
    (name: string, ...types: ('int32' | 'uint64')[]) =>
      foreign<Result>(result, name, types);
  // A long or a size that is declared with 32 bits loses its upper half, which is 0 in all of these.
  const [toInt, toPointer, toVoid] = [returning<number>(int), returning<bigint>(pointer), returning<void>('void')];
  const pemReader = (name: string) => toPointer(name, pointer, pointer, pointer, pointer);
  return {
    OPENSSL_version_major: toInt('OPENSSL_version_major'),
    ERR_clear_error: toVoid('ERR_clear_error'),
    ERR_peek_error: toInt('ERR_peek_error'),
    ERR_error_string_n: toVoid('ERR_error_string_n', long, pointer, long),
    BIO_s_mem: toPointer('BIO_s_mem'),
    BIO_new: toPointer('BIO_new', pointer),
    BIO_free: toInt('BIO_free', pointer),
    BIO_read: toInt('BIO_read', pointer, pointer, int),
    BIO_write: toInt('BIO_write', pointer, pointer, int),
    BIO_ctrl_pending: toInt('BIO_ctrl_pending', pointer),
    PEM_read_bio_X509: pemReader('PEM_read_bio_X509'),
    PEM_read_bio_X509_AUX: pemReader('PEM_read_bio_X509_AUX'),
    PEM_read_bio_PrivateKey: pemReader('PEM_read_bio_PrivateKey'),
    PEM_read_bio_DHparams: pemReader('PEM_read_bio_DHparams'),
    PEM_write_bio_X509: toInt('PEM_write_bio_X509', pointer, pointer),
    X509_free: toVoid('X509_free', pointer),
    X509_STORE_add_cert: toInt('X509_STORE_add_cert', pointer, pointer),
    X509_verify_cert_error_string: toPointer('X509_verify_cert_error_string', long),
    EVP_PKEY_free: toVoid('EVP_PKEY_free', pointer),
    DH_free: toVoid('DH_free', pointer),
    TLS_server_method: toPointer('TLS_server_method'),
    SSL_CTX_new: toPointer('SSL_CTX_new', pointer),
    SSL_CTX_free: toVoid('SSL_CTX_free', pointer),
    SSL_CTX_ctrl: toInt('SSL_CTX_ctrl', pointer, int, long, pointer),
    SSL_CTX_set_options: toInt('SSL_CTX_set_options', pointer, long),
    SSL_CTX_set_cipher_list: toInt('SSL_CTX_set_cipher_list', pointer, pointer),
    SSL_CTX_set_ciphersuites: toInt('SSL_CTX_set_ciphersuites', pointer, pointer),
    SSL_CTX_set_verify: toVoid('SSL_CTX_set_verify', pointer, int, pointer),
    SSL_CTX_set_timeout: toInt('SSL_CTX_set_timeout', pointer, long),
    SSL_CTX_set_session_id_context: toInt('SSL_CTX_set_session_id_context', pointer, pointer, int),
    SSL_CTX_get_cert_store: toPointer('SSL_CTX_get_cert_store', pointer),
    SSL_CTX_use_certificate: toInt('SSL_CTX_use_certificate', pointer, pointer),
    SSL_CTX_use_PrivateKey: toInt('SSL_CTX_use_PrivateKey', pointer, pointer),
    SSL_CTX_check_private_key: toInt('SSL_CTX_check_private_key', pointer),
    SSL_new: toPointer('SSL_new', pointer),
    SSL_free: toVoid('SSL_free', pointer),
    SSL_set_bio: toVoid('SSL_set_bio', pointer, pointer, pointer),
    SSL_get_rbio: toPointer('SSL_get_rbio', pointer),
    SSL_get_wbio: toPointer('SSL_get_wbio', pointer),
    SSL_accept: toInt('SSL_accept', pointer),
    SSL_read: toInt('SSL_read', pointer, pointer, int),
    SSL_write: toInt('SSL_write', pointer, pointer, int),
    SSL_shutdown: toInt('SSL_shutdown', pointer),
    SSL_get_error: toInt('SSL_get_error', pointer, int),
    SSL_get_verify_result: toInt('SSL_get_verify_result', pointer),
    SSL_get0_peer_certificate: toPointer('SSL_get0_peer_certificate', pointer),
  };
}

/** Moves up to `bytes` between the start of `staging` and a BIO or an SSL. Returns what OpenSSL does. */
type Transfer = (object: bigint, bytes: number) => number;

/**
 * Calls a Transfer. Node.js checks the arguments of a foreign call in JavaScript, which takes 300 ns unless V8 inlines
 * all of it, and then 80. In the middle of a command V8 has no budget left for that. This one call site for four
 * functions keeps it from inlining them, so each is compiled alone.
 */
export function transfer(way: Transfer, object: bigint, bytes: number): number {
  return way(object, bytes);
}

/** One thread's access to OpenSSL. */
export class OpenSsl {
  readonly call: ReturnType<typeof bind>;
  /** All bytes go to OpenSSL and come from it through this buffer. The next call may overwrite them. */
  readonly staging = Buffer.allocUnsafeSlow(STAGING_BYTES);
  readonly stagingAddress: bigint;
  /** The calls that each request needs, for `transfer`. */
  readonly ways: Readonly<Record<'toBio' | 'fromBio' | 'toSsl' | 'fromSsl', Transfer>>;
  private readonly stagingView = new DataView(this.staging.buffer);
  private readonly sources = new LastView();
  private readonly targets = new LastView();
  private readonly libc: Libc;

  constructor(functions: Libc) {
    this.libc = functions;
    this.call = bind(functions);
    const address = (this.stagingAddress = functions.addressOf(this.staging));
    const { BIO_write, BIO_read, SSL_write, SSL_read } = this.call;
    this.ways = {
      toBio: (bio, bytes) => BIO_write(bio, address, bytes),
      fromBio: (bio, bytes) => BIO_read(bio, address, bytes),
      toSsl: (ssl, bytes) => SSL_write(ssl, address, bytes),
      fromSsl: (ssl, bytes) => SSL_read(ssl, address, bytes),
    };
  }

  /** Copies `bytes` from buf[start] to the start of `staging`. */
  copyIn(buf: Buffer, start: number, bytes: number): void {
    if (bytes > MAX_VIEW_COPY) this.checkCopy(buf.copy(this.staging, 0, start, start + bytes), bytes);
    else copyByView(this.stagingView, 0, this.sources.of(buf), start, bytes);
  }

  /** Copies the first `bytes` of `staging` to into[at]. */
  copyOut(into: Buffer, at: number, bytes: number): void {
    if (bytes > MAX_VIEW_COPY) this.checkCopy(this.staging.copy(into, at, 0, bytes), bytes);
    else copyByView(this.targets.of(into), at, this.stagingView, 0, bytes);
  }

  /** After a copy that was cut short, the bytes of another client would stand in for the rest. */
  private checkCopy(copied: number, wanted: number): void {
    if (copied !== wanted) throw new RangeError(`only ${copied} of ${wanted} bytes fit`);
  }

  /** Returns the address of a copy of `bytes` with a zero behind them. Throws OpenSslError if they are too many. */
  stage(bytes: Buffer): bigint {
    if (bytes.length >= STAGING_BYTES) throw new OpenSslError(`a setting of ${bytes.length} bytes is too long`);
    this.staging[bytes.copy(this.staging)] = 0;
    return this.stagingAddress;
  }

  /** Runs `use` with a new memory BIO that holds `content`, and frees it afterwards. Throws OpenSslError. */
  withBio<T>(content: Buffer, use: (bio: bigint) => T): T {
    const { call, staging } = this;
    const bio = call.BIO_new(call.BIO_s_mem());
    this.check(bio !== 0n, 'a buffer');
    try {
      for (let at = 0; at < content.length; at += STAGING_BYTES) {
        const bytes = content.copy(staging, 0, at);
        this.check(call.BIO_write(bio, this.stagingAddress, bytes) === bytes, 'a buffer');
      }
      return use(bio);
    } finally {
      call.BIO_free(bio);
    }
  }

  /** Empties a memory BIO, and returns its bytes. */
  drain(bio: bigint): Buffer {
    const pieces: Buffer[] = [];
    for (;;) {
      const bytes = this.call.BIO_read(bio, this.stagingAddress, STAGING_BYTES);
      if (bytes <= 0) return Buffer.concat(pieces);
      pieces.push(Buffer.from(this.staging.subarray(0, bytes)));
    }
  }

  /** Throws OpenSslError unless `isDone`. `what` names the subject of the last call. */
  check(isDone: boolean, what: string): void {
    if (!isDone) throw new OpenSslError(`${what}: ${this.takeError()}`);
  }

  /** Returns the first error in the queue as Redis logs it, and empties the queue. */
  takeError(): string {
    const { call, staging } = this;
    const code = call.ERR_peek_error();
    call.ERR_clear_error();
    if (code === 0) return 'OpenSSL names no reason';
    call.ERR_error_string_n(BigInt(code >>> 0), this.stagingAddress, BigInt(STAGING_BYTES));
    return staging.toString('latin1', 0, staging.indexOf(0));
  }

  /** Returns the text for a result of the check of a certificate. */
  verifyText(result: number): string {
    return this.libc.textAt(this.call.X509_verify_cert_error_string(BigInt(result)));
  }
}

let loaded: OpenSsl | string | undefined;

/** Returns this thread's OpenSSL, or why it cannot be called. It is looked up on first use. */
export function openSsl(): OpenSsl | string {
  return (loaded ??= load());
}

function load(): OpenSsl | string {
  const functions = libc();
  if (functions === null) return 'it needs Linux, and node:ffi of Node.js 26';
  try {
    const library = new OpenSsl(functions);
    const version = library.call.OPENSSL_version_major();
    return version === MAJOR_VERSION ? library : `it needs OpenSSL ${MAJOR_VERSION}, and Node.js has ${version}`;
  } catch (error) {
    return `Node.js does not export its OpenSSL: ${(error as Error).message}`;
  }
}
