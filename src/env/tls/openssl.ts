/**
 * FFI bindings to the OpenSSL that is built into Node.js, whose functions the executable exports. No native addon is
 * needed. Only ssl-context.ts and ssl-connection.ts call these functions, and they own the returned pointers.
 *
 * Invariant 1: `staging` is the only JavaScript memory that OpenSSL accesses. So there is no pointer arithmetic, and a
 *              wrong offset causes an exception rather than memory corruption.
 * Invariant 2: this thread's OpenSSL error queue is left empty. node:crypto shares it, and some versions of Node.js
 *              throw an entry that they find there as the error of their own call.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import { type Libc, libc } from '../libc.ts';

/**
 * Size of the staging buffer. It fits 16 KB of plaintext after encryption, even as 512-byte records, which a client may
 * negotiate.
 */
export const STAGING_BYTES = 24 * 1024;
/**
 * The required OpenSSL major version. The control command and flag values in these files are from its <openssl/ssl.h>.
 */
const MAJOR_VERSION = 3;

/** Thrown if an OpenSSL call fails. The message names what failed and gives the reason. */
export class OpenSslError extends Error {}

/** Binds the OpenSSL functions. Pointers are bigints, with 0n for NULL. Throws if a function is missing. */
function bind({ foreign }: Libc) {
  const [int, pointer, long] = ['int32', 'uint64', 'uint64'] as const;
  const returning =
    <Result>(result: 'int32' | 'uint64' | 'void') =>
    (name: string, ...types: ('int32' | 'uint64')[]) =>
      foreign<Result>(result, name, types);
  // Results of type long or size_t are declared as 32 bits. That drops the upper half, which is 0 for all these
  // functions.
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

/**
 * Transfers up to `bytes` between the start of `staging` and a BIO or SSL object. Returns the OpenSSL function's
 * result.
 */
type Transfer = (object: bigint, bytes: number) => number;

/**
 * Calls a Transfer through a call site that V8 does not inline. Node.js validates the arguments of a foreign call in
 * JavaScript, which takes 80 ns if V8 inlines the validation completely and 300 ns otherwise. Inside a command's code,
 * V8's inlining budget is already exhausted. Because four functions share this call site, each is compiled separately,
 * with its own budget.
 */
export function transfer(method: Transfer, object: bigint, bytes: number): number {
  return method(object, bytes);
}

/** One thread's access to OpenSSL. */
export class OpenSsl {
  readonly call: ReturnType<typeof bind>;
  /** The staging buffer through which all bytes pass to and from OpenSSL. The next call may overwrite its contents. */
  readonly staging = Buffer.allocUnsafeSlow(STAGING_BYTES);
  readonly stagingAddress: bigint;
  /** The four read and write calls on the path of every request. Invoke them through `transfer`. */
  readonly transfers: Readonly<Record<'toBio' | 'fromBio' | 'toSsl' | 'fromSsl', Transfer>>;
  private readonly stagingView = new DataView(this.staging.buffer);
  private readonly sources = new LastView();
  private readonly targets = new LastView();
  private readonly libc: Libc;

  constructor(functions: Libc) {
    this.libc = functions;
    this.call = bind(functions);
    const address = (this.stagingAddress = functions.addressOf(this.staging));
    const { BIO_write, BIO_read, SSL_write, SSL_read } = this.call;
    this.transfers = {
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

  /** Throws if a copy was truncated, because the rest of the destination could still contain another client's bytes. */
  private checkCopy(copied: number, wanted: number): void {
    if (copied !== wanted) throw new RangeError(`only ${copied} of ${wanted} bytes fit`);
  }

  /**
   * Copies `bytes` into `staging` with a NUL terminator, and returns the address. Throws OpenSslError if they do not
   * fit.
   */
  stage(bytes: Buffer): bigint {
    if (bytes.length >= STAGING_BYTES) throw new OpenSslError(`a setting of ${bytes.length} bytes is too long`);
    this.staging[bytes.copy(this.staging)] = 0;
    return this.stagingAddress;
  }

  /** Runs `use` with a new memory BIO that holds `content`, and frees it afterwards. Throws OpenSslError. */
  withBio<T>(content: Buffer, use: (bio: bigint) => T): T {
    const { call, staging } = this;
    const bio = call.BIO_new(call.BIO_s_mem());
    this.check(bio !== 0n, 'cannot allocate a buffer');
    try {
      for (let at = 0; at < content.length; at += STAGING_BYTES) {
        const bytes = content.copy(staging, 0, at);
        this.check(call.BIO_write(bio, this.stagingAddress, bytes) === bytes, 'cannot allocate a buffer');
      }
      return use(bio);
    } finally {
      call.BIO_free(bio);
    }
  }

  /** Empties a memory BIO, and returns its bytes. */
  drain(bio: bigint): Buffer {
    const chunks: Buffer[] = [];
    for (;;) {
      const bytes = this.call.BIO_read(bio, this.stagingAddress, STAGING_BYTES);
      if (bytes <= 0) return Buffer.concat(chunks);
      chunks.push(Buffer.from(this.staging.subarray(0, bytes)));
    }
  }

  /**
   * Throws an OpenSslError with OpenSSL's reason unless `isDone`. `what` names the object that the failed call was
   * processing.
   */
  check(isDone: boolean, what: string): void {
    if (!isDone) throw new OpenSslError(`${what}: ${this.takeError()}`);
  }

  /** Returns the first error in the queue as Redis logs it, and empties the queue. */
  takeError(): string {
    const { call, staging } = this;
    const code = call.ERR_peek_error();
    call.ERR_clear_error();
    if (code === 0) return 'OpenSSL reported no reason';
    call.ERR_error_string_n(BigInt(code >>> 0), this.stagingAddress, BigInt(STAGING_BYTES));
    return staging.toString('latin1', 0, staging.indexOf(0));
  }

  /** Returns OpenSSL's description of a certificate verification result (X509_V_*). */
  verifyText(result: number): string {
    return this.libc.textAt(this.call.X509_verify_cert_error_string(BigInt(result)));
  }
}

let loaded: OpenSsl | string | undefined;

/**
 * Returns this thread's OpenSSL bindings, or a string that explains why they are unavailable. They are loaded on first
 * use.
 */
export function openSsl(): OpenSsl | string {
  return (loaded ??= load());
}

function load(): OpenSsl | string {
  const functions = libc();
  if (functions === null) return 'it requires Linux and node:ffi';
  try {
    const library = new OpenSsl(functions);
    const version = library.call.OPENSSL_version_major();
    return version === MAJOR_VERSION ? library : `it needs OpenSSL ${MAJOR_VERSION}, and Node.js has ${version}`;
  } catch (error) {
    return `Node.js does not export its OpenSSL: ${(error as Error).message}`;
  }
}
