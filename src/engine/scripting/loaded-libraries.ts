/**
 * One thread's view of the function libraries. Each thread discovers a library's functions by running the library's
 * code itself.
 *
 * Invariant 1: a library that cannot be loaded stays in the store. The failure is logged and reported by FCALL, and the
 *              load is retried.
 * Invariant 2: Redis's load timeout applies only to a client's FUNCTION LOAD or RESTORE. A library that was accepted
 *              once must also load on a busy machine.
 * Invariant 3: no library is loaded while a script runs, because the engine is not reentrant.
 */
import type { Args } from '../../resp/args.ts';
import { type CachedCode, CodeCache } from './code-cache.ts';
import type { LibraryFunction, LoadedLibrary, ScriptEngine } from './engine.ts';
import { lowerCaseName, RecentNames } from './recent-names.ts';
import { libraryName, withoutHeader } from './script-header.ts';
import type { ScriptStore } from './script-store.ts';

/** The time limit for a new library's code to register its functions, as in Redis. */
const CLIENT_TIMEOUT_MS = 500;
/**
 * The time limit for loading an already accepted library. It only stops code that would otherwise block the worker
 * forever.
 */
const STORED_TIMEOUT_MS = 30_000;
/**
 * A failed load is retried after MIN_RETRY_MS at the earliest, and after RETRY_FACTOR times its duration, so retries
 * use at most a tenth of the thread's time.
 */
const MIN_RETRY_MS = 1000;
const RETRY_FACTOR = 10;
/** The estimated heap overhead of the metadata for one library or function, excluding its strings. */
const ENTRY_BYTES = 400;
const MAX_LOGGED_LENGTH = 500;
const OUT_OF_CAPACITY = 'OOM not enough memory to store another library';

/** A function that FCALL can call. */
export interface KnownFunction extends LibraryFunction {
  readonly library: string;
}

interface LibrarySource {
  /** The library's source code; the same Buffer that the store holds. */
  code: Buffer;
  /** See ScriptStore.instances. */
  readonly instance: number;
}

interface KnownLibrary extends LibrarySource {
  readonly functions: readonly LibraryFunction[];
}

interface Failure {
  readonly error: string;
  /** The monotonic time from which the load may be tried again. */
  readonly retryMs: number;
}

function listingBytes(functions: readonly LibraryFunction[]): number {
  let bytes = ENTRY_BYTES;
  for (const { name, description } of functions) bytes += ENTRY_BYTES + 2 * name.length + (description?.length ?? 0);
  return bytes;
}

/**
 * A per-thread cache of the libraries in the shared store, updated by `sync`. Evicted code is reloaded by `prepare`.
 */
export class LoadedLibraries {
  private readonly store: ScriptStore;
  private readonly engine: () => ScriptEngine;
  private readonly warn: (text: string) => void;
  private seenChanges = 0;
  private readonly known = new Map<string, KnownLibrary>();
  /** The functions, by name in lower case. */
  private readonly functions = new Map<string, KnownFunction>();
  private readonly names = new RecentNames(lowerCaseName);
  private readonly failures = new Map<string, Failure>();
  /** The known libraries whose code is in the engine. */
  private readonly compiled = new CodeCache<CachedCode>((name) => this.engine().forgetLibrary(name));
  private listedBytes = 0;
  private maxNameLength = 0;

  constructor(store: ScriptStore, engine: () => ScriptEngine, warn: (text: string) => void) {
    this.store = store;
    this.engine = engine;
    this.warn = warn;
  }

  get heapBytes(): number {
    return this.compiled.bytes + this.listedBytes;
  }

  get functionCount(): number {
    return this.functions.size;
  }

  /** Loads libraries that other threads have stored, and removes those that they have deleted. */
  sync(): void {
    const { store } = this;
    store.sync();
    if (store.libraryChanges === this.seenChanges || this.engine().isRunning) return;
    this.seenChanges = store.libraryChanges;
    for (const [name, library] of this.known) {
      if (store.instances.get(name) === library.instance) library.code = store.libraries.get(name)!;
      else this.drop(name);
    }
    for (const [name, code, instance] of store.saveLibraries())
      if (!this.known.has(name)) this.loadStored(name, { code, instance });
  }

  /** True if a library has been loaded or deleted since the last `sync`. */
  get isOutdated(): boolean {
    this.store.sync();
    return this.store.libraryChanges !== this.seenChanges;
  }

  /** Returns the function that argument `i` names, or undefined. */
  find(args: Args, i: number): KnownFunction | undefined {
    this.sync();
    // Check the length first, so that an arbitrarily long name is not copied to the heap.
    return args.length(i) > this.maxNameLength ? undefined : this.functions.get(this.names.of(args, i));
  }

  /** Makes the function that argument `i` names ready to run. Returns it, or the error for the client. */
  prepare(args: Args, i: number): KnownFunction | string {
    this.limitVariables();
    let found = this.find(args, i);
    const code = found === undefined ? undefined : this.compiled.get(found.library);
    if (code !== undefined && !this.engine().needsReload(found!.library)) {
      code.isUsed = true;
      return found!;
    }
    if (found === undefined) this.retryFailed();
    else this.loadStored(found.library, this.known.get(found.library)!);
    found = this.find(args, i);
    if (found === undefined) return this.notFound();
    // The library may have been evicted again by another library that the retry loaded afterwards. If so, start over.
    return this.compiled.get(found.library) === undefined ? this.prepare(args, i) : found;
  }

  /** Returns the code of the library that has this function. */
  codeOf(name: string): Buffer | undefined {
    const library = this.functions.get(name.toLowerCase())?.library;
    return library === undefined ? undefined : this.known.get(library)?.code;
  }

  /** Returns the functions of a library, in the order of their registration. */
  functionsOf(library: string): readonly LibraryFunction[] {
    return this.known.get(library)?.functions ?? [];
  }

  /** Returns why this thread could not load a library, or undefined. */
  errorOf(library: string): string | undefined {
    return this.failures.get(library)?.error;
  }

  /**
   * Loads a library and stores it for all threads. The caller holds the latches of all shards. Returns the library's
   * name, or an error message, in which case nothing has changed. `maxBytes` is the size limit for all libraries in the
   * store, or null if a master has already accepted this library.
   */
  add(code: Buffer, mayReplace: boolean, maxBytes: number | null): { name: string } | string {
    const named = libraryName(code);
    if (typeof named === 'string') return named;
    this.sync();
    const { name } = named;
    if (!mayReplace && this.store.libraries.has(name)) return `ERR Library '${name}' already exists`;
    const timeoutMs = maxBytes === null ? STORED_TIMEOUT_MS : CLIENT_TIMEOUT_MS;
    const loaded = this.engine().loadLibrary(withoutHeader(code), timeoutMs);
    if (typeof loaded === 'string') return loaded;
    const error = this.conflictOf(name, loaded.functions) ?? this.put(name, code, loaded, maxBytes);
    if (error !== null) {
      loaded.discard();
      return error;
    }
    const { libraries, instances } = this.store;
    this.install(name, { code: libraries.get(name) ?? code, instance: instances.get(name) ?? -1 }, loaded);
    return named;
  }

  private put(name: string, code: Buffer, { functions }: LoadedLibrary, maxBytes: number | null): string | null {
    if (maxBytes === null) return this.store.putLibrary(name, code) ? null : OUT_OF_CAPACITY;
    // Apply the heap limits as well, because each thread keeps a copy of all library code and a list of all functions.
    const { maxCodeBytes } = this.engine();
    const replaced = this.known.has(name) ? listingBytes(this.functionsOf(name)) : 0;
    const fits = this.listedBytes - replaced + listingBytes(functions) <= maxCodeBytes / 2;
    return fits && this.store.putLibrary(name, code, Math.min(maxBytes, maxCodeBytes)) ? null : OUT_OF_CAPACITY;
  }

  private conflictOf(library: string, functions: readonly LibraryFunction[]): string | null {
    if (functions.length === 0) return 'ERR No functions registered';
    for (const { name } of functions) {
      const other = this.functions.get(name.toLowerCase());
      if (other !== undefined && other.library !== library) return `ERR Function ${name} already exists`;
    }
    return null;
  }

  private install(name: string, source: LibrarySource, loaded: LoadedLibrary): void {
    this.drop(name);
    this.addMetadata(name, source, loaded.functions);
    loaded.install(name, this.store.variables.of(name, source.instance));
    this.compiled.set(name, { bytes: loaded.bytes, isUsed: false }, this.engine().maxCodeBytes);
  }

  private loadStored(name: string, source: LibrarySource): void {
    const { code } = source;
    const engine = this.engine();
    const beganMs = engine.monotonicMs();
    const named = libraryName(code);
    const loaded = typeof named === 'string' ? named : engine.loadLibrary(withoutHeader(code), STORED_TIMEOUT_MS);
    const reason = typeof loaded === 'string' ? loaded : this.conflictOf(name, loaded.functions);
    if (typeof loaded !== 'string') {
      if (reason === null) return this.install(name, source, loaded);
      loaded.discard();
    }
    const error = reason!.slice(0, MAX_LOGGED_LENGTH);
    if (error !== this.errorOf(name)) this.warn(`The function library '${name}' could not be loaded: ${error}`);
    this.drop(name);
    this.addMetadata(name, source, []);
    const nowMs = engine.monotonicMs();
    this.failures.set(name, { error, retryMs: nowMs + Math.max(MIN_RETRY_MS, (nowMs - beganMs) * RETRY_FACTOR) });
  }

  /** Loads the libraries again whose last load has failed, unless that was recently or a script is running. */
  retryFailed(): void {
    for (const [name, { retryMs }] of [...this.failures]) {
      const engine = this.engine();
      if (!engine.isRunning && engine.monotonicMs() >= retryMs) this.loadStored(name, this.known.get(name)!);
    }
  }

  private notFound(): string {
    const [failure] = this.failures;
    if (failure === undefined) return 'ERR Function not found';
    return `ERR Function not found, and the library '${failure[0]}' could not be loaded: ${failure[1].error}`;
  }

  /**
   * Unloads all libraries if they have filled the heap, because the memory cannot be attributed to a single library.
   * They are reloaded on demand, and get their variables from the store.
   */
  limitVariables(): void {
    if (this.compiled.size === 0 || !this.engine().retainsTooMuch()) return;
    this.warn('Function libraries take too much memory. This worker is reloading them, with their variables.');
    this.compiled.removeIf(() => true);
    this.engine().collectLibraries();
  }

  private addMetadata(name: string, { code, instance }: LibrarySource, functions: readonly LibraryFunction[]): void {
    this.known.set(name, { code, instance, functions });
    this.listedBytes += listingBytes(functions);
    for (const one of functions) {
      this.functions.set(one.name.toLowerCase(), { ...one, library: name });
      this.maxNameLength = Math.max(this.maxNameLength, one.name.length);
    }
  }

  private drop(library: string): void {
    const functions = this.known.get(library)?.functions;
    if (functions === undefined) return;
    for (const { name } of functions) this.functions.delete(name.toLowerCase());
    this.listedBytes -= listingBytes(functions);
    this.compiled.remove(library);
    this.failures.delete(library);
    this.known.delete(library);
  }
}
