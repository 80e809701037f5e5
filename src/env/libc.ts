/**
 * Functions of the C library, through `node:ffi` of Node.js 26. Nothing is compiled for them. Only this file uses that experimental module,
 * and the server works without it.
 */

type Parameter = 'int32' | 'uint64';
type Foreign = (...args: (number | bigint)[]) => number;

interface Ffi {
  DynamicLibrary: new (
    path: string | null,
  ) => { getFunction(name: string, signature: { return: 'int32'; arguments: Parameter[] }): Foreign };
  getRawPointer(bytes: Uint8Array): bigint;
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
}

let loaded: Libc | null | undefined;

/** Returns the functions, or null if the system is not Linux or this Node.js cannot call them. */
export function libc(): Libc | null {
  if (loaded === undefined) loaded = process.platform === 'linux' ? load() : null;
  return loaded;
}

function load(): Libc | null {
  try {
    const ffi = withoutWarnings(() => process.getBuiltinModule('node:ffi') as Ffi | undefined);
    if (ffi === undefined) return null;
    // Null names the program itself, which has the symbols of glibc or musl.
    const program = new ffi.DynamicLibrary(null);
    const open = (name: string, ...types: Parameter[]) =>
      program.getFunction(name, { return: 'int32', arguments: types });
    return {
      pageBytes: open('getpagesize')(),
      addressOf: (bytes) => ffi.getRawPointer(bytes),
      madvise: open('madvise', 'uint64', 'uint64', 'int32'),
      mallocTrim: ifPresent(() => open('malloc_trim', 'uint64')),
    };
  } catch {
    // The permission model, or a policy against executable memory, forbids foreign calls. INFO reports the consequence.
    return null;
  }
}

function ifPresent(open: () => Foreign): Foreign | null {
  try {
    return open();
  } catch {
    return null;
  }
}

/** The module warns that it is experimental. The program around an embedded server must still get its own warnings. */
function withoutWarnings<T>(run: () => T): T {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return run();
  } finally {
    process.emitWarning = emitWarning;
  }
}
