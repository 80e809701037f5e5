/**
 * Bindings to libc functions through `node:ffi`, without any native addon. Only this file uses that experimental
 * module. The server also works without it: Bun, Deno and some builds of Node.js lack it, and a flag can disable it.
 */
import { runInThisContext } from 'node:vm';

type Parameter = 'int32' | 'uint64';
type Returned = Parameter | 'void';
type Foreign<Result = number> = (...args: (number | bigint)[]) => Result;

interface Ffi {
  DynamicLibrary: new (
    path: string | null,
  ) => { getFunction<Result>(name: string, signature: { return: Returned; arguments: Parameter[] }): Foreign<Result> };
  getRawPointer(bytes: Uint8Array): bigint;
  toArrayBuffer(address: bigint, bytes: number, copies: boolean): ArrayBuffer;
  toString(address: bigint): string | null;
  getCurrentEventLoop(): bigint;
}

/**
 * The system calls that io_uring needs. Functions that return a number return -1 on failure. `errno` is not available,
 * because V8 may have overwritten it.
 */
export interface SystemCalls {
  /** Calls syscall(2) with the arguments of io_uring_setup or io_uring_register. */
  call(number: number, first: number, second: bigint, third: bigint, fourth: number): number;
  /**
   * Calls syscall(2) with the arguments of io_uring_enter. All seven are passed, because Node.js makes a foreign call
   * with seven arguments twice as fast as one with six.
   */
  enter(
    number: number,
    fd: number,
    queued: number,
    awaited: number,
    flags: number,
    mask: bigint,
    bytes: number,
  ): number;
  /** Maps a file with mmap(2), or anonymous memory if `fd` is -1. Returns null on failure. */
  map(bytes: number, fd: number, offset: bigint): ArrayBuffer | null;
  /** Unmaps a buffer that `map` returned. Any later access to the buffer crashes the process. */
  unmap(memory: ArrayBuffer): void;
  /** Reads from a socket without waiting. See recv(2). */
  receiveNow(fd: number, address: bigint, capacity: bigint): number;
  /** Creates a pipe, closes its write end, and returns the descriptor of its read end. */
  openPipe(): number;
  /**
   * Replaces `fd` with a new non-blocking eventfd under the same descriptor number (dup3). Returns false on failure.
   */
  replaceByEventFd(fd: number): boolean;
  /** Returns libuv's backend descriptor, which becomes readable when this thread's event loop has pending events. */
  eventLoopFd(): number;
  close(fd: number): number;
}

export interface Libc {
  /** The size of the system's pages. */
  readonly pageBytes: number;
  /** Returns the address of the first byte. It is valid only while the buffer is referenced. */
  addressOf(bytes: Uint8Array): bigint;
  /** Returns 0 on success. See madvise(2). */
  madvise(address: bigint, bytes: bigint, advice: number): number;
  /** See malloc_trim(3). It is null for C libraries other than glibc. */
  readonly mallocTrim: ((keptBytes: bigint) => number) | null;
  systemCalls(): SystemCalls;
  /** Binds any other function that the Node.js executable exports. Throws if there is no such symbol. */
  foreign<Result>(result: Returned, name: string, types: Parameter[]): Foreign<Result>;
  /** Returns a copy of the C string at this address. */
  textAt(address: bigint): string;
}

let loaded: Libc | null | undefined;

/** Returns the libc bindings, or null if the OS is not Linux or `node:ffi` is unavailable. */
export function libc(): Libc | null {
  if (loaded === undefined) loaded = process.platform === 'linux' ? load() : null;
  return loaded;
}

function load(): Libc | null {
  try {
    const ffi = withoutWarnings(() => process.getBuiltinModule('node:ffi') as Ffi | undefined);
    if (ffi === undefined) return null;
    const open = (name: string, ...types: Parameter[]) => foreign<number>(ffi, 'int32', name, types);
    return {
      pageBytes: open('getpagesize')(),
      addressOf: (bytes) => ffi.getRawPointer(bytes),
      madvise: open('madvise', 'uint64', 'uint64', 'int32'),
      mallocTrim: ifPresent(() => open('malloc_trim', 'uint64')),
      systemCalls: () => systemCalls(ffi),
      foreign: (result, name, types) => foreign(ffi, result, name, types),
      textAt: (address) => ffi.toString(address) ?? '',
    };
  } catch {
    // The permission model, or a policy against executable memory, can forbid foreign calls. INFO shows the resulting
    // fallbacks.
    return null;
  }
}

/**
 * Binds a function of the Node.js executable (library path null), which provides the symbols of libuv, OpenSSL, and
 * glibc or musl. Each call creates a new library object, because one object allows only one signature per symbol.
 */
function foreign<Result>(ffi: Ffi, result: Returned, name: string, types: Parameter[]): Foreign<Result> {
  return new ffi.DynamicLibrary(null).getFunction(name, { return: result, arguments: types });
}

const READ_AND_WRITE = 3;
const MAP_SHARED = 1;
const MAP_ANONYMOUS_PRIVATE = 0x22;
const MAP_FAILED = 2n ** 64n - 1n;
const MSG_DONTWAIT = 0x40;
const O_CLOEXEC = 0x80000;
const O_NONBLOCK = 0x800;

function systemCalls(ffi: Ffi): SystemCalls {
  // Pointers and sizes must be declared with 64 bits: the upper half of an int32 argument is undefined.
  const [int, long] = ['int32', 'uint64'] as const;
  const open = (name: string, ...types: Parameter[]) => foreign<number>(ffi, int, name, types);
  const mmap = foreign<bigint>(ffi, long, 'mmap', [long, long, int, int, int, long]);
  const munmap = open('munmap', long, long);
  const recv = open('recv', int, long, long, int);
  const close = open('close', int);
  return {
    call: open('syscall', int, int, long, long, int),
    enter: open('syscall', int, int, int, int, int, long, int),
    map(bytes, fd, offset) {
      const address = mmap(0n, BigInt(bytes), READ_AND_WRITE, fd < 0 ? MAP_ANONYMOUS_PRIVATE : MAP_SHARED, fd, offset);
      return address === MAP_FAILED ? null : ffi.toArrayBuffer(address, bytes, false);
    },
    unmap: (memory) => void munmap(ffi.getRawPointer(new Uint8Array(memory)), BigInt(memory.byteLength)),
    receiveNow: (fd, address, capacity) => recv(fd, address, capacity, MSG_DONTWAIT),
    openPipe() {
      const ends = Buffer.allocUnsafeSlow(128);
      if (open('pipe2', long, int)(ffi.getRawPointer(ends), O_CLOEXEC) < 0) return -1;
      close(ends.readInt32LE(4));
      return ends.readInt32LE(0);
    },
    replaceByEventFd(fd) {
      const eventFd = open('eventfd', int, int)(0, O_CLOEXEC | O_NONBLOCK);
      if (eventFd < 0) return false;
      const result = open('dup3', int, int, int)(eventFd, fd, O_CLOEXEC);
      close(eventFd);
      return result === fd;
    },
    eventLoopFd: () => open('uv_backend_fd', long)(ffi.getCurrentEventLoop()),
    close,
  };
}

function ifPresent(open: () => Foreign): Foreign | null {
  try {
    return open();
  } catch {
    return null;
  }
}

/**
 * Runs `run` with process warnings suppressed, to hide the ExperimentalWarning of `node:ffi`. Warnings are restored
 * afterwards, so an application that embeds the server still gets its own.
 */
function withoutWarnings<T>(run: () => T): T {
  // Get the real `process` object, because under Jest the global is a copy.
  const own = runInThisContext('process') as NodeJS.Process;
  const { emitWarning } = own;
  own.emitWarning = () => {};
  try {
    return run();
  } finally {
    own.emitWarning = emitWarning;
  }
}
