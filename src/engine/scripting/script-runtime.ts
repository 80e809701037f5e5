/**
 * Scripts and functions of one thread: keeps its engine up to date with the shared store.
 *
 * Invariant 1: EVALSHA runs only scripts that are in the store.
 */
import { definitionOf } from '../../storage/keyspace/definitions.ts';
import { type CachedCode, CodeCache } from './code-cache.ts';
import type { ScriptEngine } from './engine.ts';
import { LoadedLibraries } from './loaded-libraries.ts';
import { libraryName, type ScriptHeader, scriptHeader, withoutHeader } from './script-header.ts';
import { scriptSha } from './script-sha.ts';
import { NOT_STORED, type ScriptHandle } from './script-sources.ts';
import type { ScriptStore } from './script-store.ts';

const OUT_OF_CAPACITY = 'OOM not enough memory to store another script';
/**
 * The fraction of `maxmemory` that each kind of stored script may use. Key eviction never frees scripts, so scripts
 * must not be able to displace all keys.
 */
const MAXMEMORY_SHARE = 0.1;
const MIN_BUDGET_BYTES = 8 * 1024 * 1024;

interface CompiledScript extends CachedCode {
  readonly header: ScriptHeader;
  handle: ScriptHandle;
}

/** How `ScriptRuntime.add` stores a script. */
export interface AddOptions {
  /** True for SCRIPT LOAD: the script is never evicted and stays until SCRIPT FLUSH. */
  readonly isLoaded: boolean;
  /** True if a master or a data file has accepted it already, so `budgetBytes` does not apply. */
  readonly isAccepted: boolean;
  /** Called with the number of EVAL scripts that were evicted. */
  readonly onEvicted: (count: number) => void;
}

/** Thrown if the script store has no memory for a library or a definition from a data file or a master. */
export class StoreFullError extends Error {
  constructor(what: string) {
    super(`Not enough memory to store ${what}`);
  }
}

/** A thread's entry point for scripts and functions. It compiles stored scripts on demand and caches their code. */
export class ScriptRuntime {
  readonly store: ScriptStore;
  readonly libraries: LoadedLibraries;
  /** The setting maxmemory, 0 for no limit. */
  maxMemory = 0;
  private readonly makeEngine: () => ScriptEngine;
  private made: ScriptEngine | null = null;
  private readonly compiled = new CodeCache<CompiledScript>((sha) => this.engine.forgetScript(sha));

  /** `warn` writes a line to the log. */
  constructor(store: ScriptStore, makeEngine: () => ScriptEngine, warn: (text: string) => void) {
    this.store = store;
    this.makeEngine = makeEngine;
    this.libraries = new LoadedLibraries(store, () => this.engine, warn);
  }

  /** The script engine. It is created lazily, because it depends on objects that are constructed after this runtime. */
  get engine(): ScriptEngine {
    return (this.made ??= this.makeEngine());
  }

  /** Makes the engine before the first script needs it. */
  prepareEngine(): void {
    this.made ??= this.makeEngine();
  }

  /** The size limit in the store for each of three categories: EVAL scripts, SCRIPT LOAD scripts, and libraries. */
  get budgetBytes(): number {
    const { maxMemory } = this;
    return maxMemory === 0 ? Number.POSITIVE_INFINITY : Math.max(maxMemory * MAXMEMORY_SHARE, MIN_BUDGET_BYTES);
  }

  /** Returns the memory that the engine uses for scripts and libraries. */
  heapBytes(): number {
    return this.compiled.bytes + this.libraries.heapBytes;
  }

  /**
   * Frees the compiled code of scripts that are no longer stored, and unloads the libraries if their variables exceed
   * their limit. Must not be called while a script runs.
   */
  freeMemory(): void {
    this.libraries.limitVariables();
    this.compiled.removeIf(({ handle }) => !this.store.scripts.isStored(handle));
  }

  /** Returns a copy of the source of a script that any thread has stored, or undefined. */
  sourceOf(sha: string): Buffer | undefined {
    const { scripts } = this.store;
    return scripts.read(scripts.find(sha));
  }

  exists(sha: string): boolean {
    return this.store.scripts.find(sha) !== NOT_STORED;
  }

  /**
   * Returns the header of a stored script or an error text, without compiling it. Returns undefined if there is no such
   * script.
   */
  headerOf(sha: string): ScriptHeader | string | undefined {
    const known = this.compiled.get(sha);
    if (known !== undefined && this.store.scripts.isStored(known.handle)) return known.header;
    const source = this.sourceOf(sha);
    return source === undefined ? undefined : scriptHeader(source);
  }

  /** Makes a stored script ready to run. Returns its header, an error text, or undefined if there is no such script. */
  prepare(sha: string): ScriptHeader | string | undefined {
    const { scripts } = this.store;
    const known = this.compiled.get(sha);
    if (known !== undefined && scripts.touch(known.handle)) {
      known.isUsed = true;
      return known.header;
    }
    const handle = scripts.find(sha);
    scripts.touch(handle);
    const source = scripts.read(handle);
    if (source === undefined) return undefined;
    const script = this.compile(sha, source);
    if (typeof script === 'string') return script;
    script.handle = handle;
    return script.header;
  }

  /**
   * Compiles a script and stores it for all threads. Returns its header, or an error message. An EVAL script that does
   * not fit into the store can still run, and is counted as evicted.
   */
  add(sha: string, source: Buffer, { isLoaded, isAccepted, onEvicted }: AddOptions): ScriptHeader | string {
    const script = this.compile(sha, source);
    if (typeof script === 'string') return script;
    const maxBytes = isAccepted ? Number.POSITIVE_INFINITY : this.budgetBytes;
    const { handle, evicted } = this.store.scripts.add(sha, source, isLoaded, maxBytes);
    script.handle = handle;
    onEvicted(evicted + (handle === NOT_STORED && !isLoaded ? 1 : 0));
    return handle === NOT_STORED && isLoaded ? OUT_OF_CAPACITY : script.header;
  }

  private compile(sha: string, source: Buffer): CompiledScript | string {
    const known = this.compiled.get(sha);
    if (known !== undefined) return known;
    const header = scriptHeader(source);
    if (typeof header === 'string') return header;
    const { engine } = this;
    const bytes = engine.define(sha, withoutHeader(source));
    if (typeof bytes === 'string') return `ERR Error compiling script (new function): ${bytes}`;
    const script = { header, bytes, handle: NOT_STORED, isUsed: false };
    this.compiled.set(sha, script, engine.maxCodeBytes);
    return script;
  }

  /**
   * Stores a library from a data file or a master without running it. A library with an invalid shebang line is stored
   * under its SHA1, so that it is saved again and reported like any other library that cannot be loaded. Throws
   * StoreFullError.
   */
  storeLibrary(code: Buffer): void {
    const named = libraryName(code);
    const name = typeof named === 'string' ? scriptSha(code) : named.name;
    if (!this.store.putLibrary(name, code)) throw new StoreFullError(`the function library '${name}'`);
  }

  /** Stores a library or definition in the format of ScriptStore.globalPayloads. Throws StoreFullError. */
  storeGlobal(payload: Buffer): void {
    const definition = definitionOf(payload.toString('latin1'));
    if (definition === null) this.storeLibrary(payload);
    else if (!this.store.putDefinition(definition.name, definition))
      throw new StoreFullError(`the definition '${definition.name}'`);
  }

  /** Returns the statistics for INFO. */
  stats(): { scripts: number; scriptBytes: number; libraries: number; libraryBytes: number; functions: number } {
    const { store, libraries } = this;
    libraries.sync();
    return {
      scripts: store.scripts.count,
      scriptBytes: store.scripts.bytes,
      libraries: store.libraries.size,
      libraryBytes: store.libraryBytes,
      functions: libraries.functionCount,
    };
  }
}
