/**
 * Scripting state shared by all threads (rule "no handler waits for a thread"): script sources by SHA1, function
 * libraries and their variables, definitions, the settings of cjson, and the script that each thread is running.
 *
 *   control   Int32:  | lock, generation and end of the log | scripts may run all commands | slow scripts | bytes of
 *   libraries | the log is in use |
 *                     | bytes of definitions | last instance of a library | – … | Uint64: state of math.random | – … |
 *                     per thread, a cache line:  | kind | wrote, or killed | version of the description | number of
 *                     scripts begun | bytes of the description | – |
 *                                                | Float64: start of its script, uptime in ms | – … |
 *             then 4 KiB per thread: description of a slow script, name and command as JSON
 *   sources   see script-sources.ts
 *   variables see variable-log.ts
 *   log       the libraries, the settings of cjson and the definitions (src/storage/keyspace/definitions.ts), see
 *             native-free-shm/sync/shared-record-log.ts
 *
 * Invariant 1: a library is available in all threads by the time the client receives the reply to FUNCTION LOAD,
 *              because a thread calls `sync` before it reports that a function does not exist.
 */

import { joinBuffers } from '../../../native-free-shm/available-memory.ts';
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { bufferOf, sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { beginChange, endChange, isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';
import { type LogRecord, SharedRecordLog } from '../../../native-free-shm/sync/shared-record-log.ts';
import { DEFAULT_SETTINGS } from '../../lua/library/json/json-settings.ts';
import { type Definition, definitionOf, definitionText } from '../../storage/keyspace/definitions.ts';
import { createScriptSources, ScriptSources, type ScriptSourcesMemory } from './script-sources.ts';
import { createVariableLog, VariableLog, type VariableLogMemory } from './variable-log.ts';

/** The default capacity for libraries, and for the sources of scripts. */
const SCRIPT_LOG_BYTES = 1 << 29;
const MAX_THREADS = 64;
/** 1 if scripts may run all commands (DEBUG SET-DISABLE-DENY-SCRIPTS). */
const FREE = 3;
const SLOW = 4;
const LIBRARY_BYTES = 5;
/** 1 once the first library has been stored. */
const IS_LOG_USED = 6;
const DEFINITION_BYTES = 7;
const LAST_INSTANCE = 8;
/** On a cache line of its own, because every quantum reads the words above. */
const RANDOM = 32;
const RUNNING = 64;
const RUNNING_WORDS = 16;
const CONTROL_WORDS = RUNNING + MAX_THREADS * RUNNING_WORDS;
const KIND = 0;
/**
 * Index of a thread's script state: 0, WROTE or KILLED. The script's first write and SCRIPT KILL both compare-and-swap
 * this word, so a script is never killed after it has written.
 */
const KILL_STATE = 1;
const TEXT_VERSION = 2;
const WROTE = 1;
const KILLED = 2;
const NUMBER = 3;
const TEXT_LENGTH = 4;
const BEGAN_MS = 6;
/** The description of a slow script is cut off at this length. */
export const TEXT_BYTES = 4096;
const TEXTS = CONTROL_WORDS * 4;

/** Compacting the log is not worthwhile for fewer bytes of replaced and deleted libraries than this. */
const MIN_DEAD_BYTES = 1024 * 1024;

/**
 * The size of the log's first page, which is still counted after all libraries are deleted. A tiny maxmemory is
 * therefore exceeded even without keys, as in Redis.
 */
const LOG_BASE_BYTES = 4096;

const RECORD = { library: 1, noLibrary: 2, noLibraries: 3, definition: 4, noDefinition: 5, jsonSettings: 6 } as const;
/** The body of a library's record starts with its instance number. */
const INSTANCE_BYTES = 4;
/** What a thread is currently running: nothing, a script (EVAL) or a function (FCALL). */
export const RUNS = { nothing: 0, script: 1, function: 2 } as const;

export interface ScriptStoreMemory {
  control: SharedArrayBuffer;
  sources: ScriptSourcesMemory;
  log: SharedArrayBuffer;
  variables: VariableLogMemory;
}

/** The libraries of a store by name, with their instance numbers. */
export type SavedLibraries = readonly (readonly [name: string, code: Buffer, instance: number])[];

/**
 * Allocates the shared store. `logBytes`, a multiple of 512, is the capacity for libraries. Script sources and
 * the variables of libraries each get a separate area of the same size.
 */
export function createScriptStore(logBytes: number = SCRIPT_LOG_BYTES): ScriptStoreMemory {
  return {
    control: sparseBytes(TEXTS + MAX_THREADS * TEXT_BYTES),
    sources: createScriptSources(logBytes),
    log: createGrowingMemory(logBytes),
    variables: createVariableLog(logBytes),
  };
}

/**
 * Returns the bytes that a library takes in the log: its record, and space for the record that deletes it. Returns 0
 * without `code`.
 */
function bytesOfLibrary(name: string, code: Buffer | undefined): number {
  return code === undefined ? 0 : 2 * (name.length + 16) + INSTANCE_BYTES + code.length;
}

function libraryRecord(name: string, code: Buffer, instance: number): LogRecord {
  const body = joinBuffers([Buffer.alloc(INSTANCE_BYTES), code]);
  body.writeInt32LE(instance);
  return { kind: RECORD.library, name, body };
}

function settingsRecord(kind: number, text: string): LogRecord {
  return { kind: RECORD.jsonSettings, name: String(kind), body: Buffer.from(text) };
}

function bodyOf(definition: Definition): Buffer {
  return Buffer.from(definitionText(definition), 'latin1');
}

/**
 * A thread's view of the shared scripts, libraries and running scripts. `libraries` is a local copy, which `sync`
 * updates.
 */
export class ScriptStore {
  readonly scripts: ScriptSources;
  /** The state of math.random (src/lua/library/math-random.ts). */
  readonly randomSequence: BigUint64Array;
  /** Code of libraries by name. */
  readonly libraries = new Map<string, Buffer>();
  /** A number for each library that identifies its FUNCTION LOAD. Each load starts with new variables. */
  readonly instances = new Map<string, number>();
  readonly variables: VariableLog;
  /** The settings of cjson that differ from the defaults, by RUNS. */
  private readonly settings = new Map<number, string>();
  /** Incremented with each added or removed library. */
  libraryChanges = 0;
  /**
   * Definitions by name, as of the last `sync`. A Definition object keeps its identity while the definition is
   * unchanged, except when the log is rewritten.
   */
  readonly definitions = new Map<string, Definition>();
  /** Incremented with each change of `definitions`. */
  definitionChanges = 0;
  /**
   * The undo log since `beginUndoable`: the original definition of each name that this thread changed, or null if there
   * was none.
   */
  private readonly replaced = new Map<string, Definition | null>();
  private isUndoable = false;
  private readonly words: Int32Array;
  private readonly doubles: Float64Array;
  private readonly texts: Buffer;
  private readonly log: SharedRecordLog;

  constructor(memory: ScriptStoreMemory) {
    this.words = new Int32Array(memory.control, 0, CONTROL_WORDS);
    this.doubles = new Float64Array(memory.control, 0, CONTROL_WORDS / 2);
    this.randomSequence = new BigUint64Array(memory.control, RANDOM * 4, 1);
    this.texts = bufferOf(memory.control, TEXTS);
    this.scripts = new ScriptSources(memory.sources);
    this.variables = new VariableLog(memory.variables, (name) => this.instances.get(name));
    this.log = new SharedRecordLog(this.words, memory.log, {
      apply: (kind, name, body) => this.apply(kind, name, body),
      clear: () => this.clear(),
      lasting: () => this.lasting(),
    });
  }

  /** Reads new records into the maps. */
  sync(): void {
    this.log.sync();
  }

  private clear(): void {
    this.libraries.clear();
    this.instances.clear();
    this.settings.clear();
    this.libraryChanges++;
    this.definitions.clear();
    this.definitionChanges++;
  }

  private apply(kind: number, name: string, body: Buffer): void {
    if (kind === RECORD.definition || kind === RECORD.noDefinition) {
      this.definitionChanges++;
      if (kind === RECORD.noDefinition) this.definitions.delete(name);
      else this.definitions.set(name, definitionOf(body.toString('latin1'))!);
      return;
    }
    if (kind === RECORD.jsonSettings) return void this.settings.set(Number(name), body.toString());
    this.libraryChanges++;
    if (kind === RECORD.library) {
      this.libraries.set(name, Buffer.from(body).subarray(INSTANCE_BYTES));
      this.instances.set(name, body.readInt32LE());
      return;
    }
    for (const map of [this.libraries, this.instances]) {
      if (kind === RECORD.noLibrary) map.delete(name);
      else map.clear();
    }
  }

  private *lasting(): Generator<LogRecord> {
    for (const [name, code] of this.libraries) yield libraryRecord(name, code, this.instances.get(name)!);
    for (const [kind, text] of this.settings) yield settingsRecord(kind, text);
    for (const [name, one] of this.definitions) yield { kind: RECORD.definition, name, body: bodyOf(one) };
  }

  /**
   * Appends a record that stores or deletes libraries. Returns false and changes nothing if all libraries together
   * would exceed `maxBytes`.
   */
  private change(record: LogRecord, maxBytes: number): boolean {
    const { kind, name, body } = record;
    const { words, log } = this;
    let fits = true;
    log.change(() => {
      const before = words[LIBRARY_BYTES];
      const others = kind === RECORD.noLibraries ? 0 : before - bytesOfLibrary(name, this.libraries.get(name));
      const added = bytesOfLibrary(name, body?.subarray(INSTANCE_BYTES));
      fits = body === null || (others + added <= Math.max(maxBytes, before) && this.reserveLogMemory(added));
      if (fits) words[LIBRARY_BYTES] = others + added;
      if (fits && body !== null) words[IS_LOG_USED] = 1;
      return fits ? [record] : [];
    });
    this.compactIfSparse();
    return fits;
  }

  /**
   * Commits log memory for `bytes` in addition to everything already stored, because the log briefly contains both the
   * old and the new record. Returns false if that fails. Each entry's size includes its deletion record, so a deletion
   * never needs more memory.
   */
  private reserveLogMemory(bytes: number): boolean {
    return this.log.memory.reach(this.libraryBytes + this.definitionBytes + bytes);
  }

  private compactIfSparse(): void {
    if (this.log.bytes > 2 * (this.libraryBytes + this.definitionBytes) + MIN_DEAD_BYTES) this.log.compact();
  }

  /**
   * Stores a library and replaces one with the same name. Returns false if the log is full or all libraries would
   * exceed `maxBytes`.
   */
  putLibrary(name: string, code: Buffer, maxBytes = Number.POSITIVE_INFINITY): boolean {
    return this.change(libraryRecord(name, code, Atomics.add(this.words, LAST_INSTANCE, 1)), maxBytes);
  }

  saveLibraries(): SavedLibraries {
    this.sync();
    return [...this.libraries].map(([name, code]) => [name, code, this.instances.get(name)!]);
  }

  /** Undoes all changes since `saveLibraries`. The libraries keep their variables. */
  restoreLibraries(saved: SavedLibraries): void {
    this.flushLibraries();
    for (const library of saved) this.change(libraryRecord(...library), Number.POSITIVE_INFINITY);
  }

  /**
   * Returns the settings of cjson as text. As in Redis, scripts and functions have their own; `kind` is one of RUNS.
   */
  jsonSettings(kind: number): string {
    this.sync();
    return this.settings.get(kind) ?? DEFAULT_SETTINGS;
  }

  /** Replaces the settings of cjson atomically by what `change` returns for them, or else by the defaults. */
  changeJsonSettings(kind: number, change = (_text: string): string => DEFAULT_SETTINGS): void {
    this.log.change(() => {
      const before = this.settings.get(kind) ?? DEFAULT_SETTINGS;
      const text = change(before);
      return text === before ? [] : [settingsRecord(kind, text)];
    });
    this.compactIfSparse();
  }

  deleteLibrary(name: string): void {
    this.change({ kind: RECORD.noLibrary, name, body: null }, 0);
  }

  flushLibraries(): void {
    this.change({ kind: RECORD.noLibraries, name: '', body: null }, 0);
  }

  /** Returns the code of each library, as stored in RDB files (opcode FUNCTION2). */
  libraryPayloads(): Buffer[] {
    this.sync();
    return [...this.libraries.values()];
  }

  /**
   * Returns all persistent data that is not stored in keys: the code of each library and the text of each definition.
   */
  globalPayloads(): Buffer[] {
    return [...this.libraryPayloads(), ...[...this.definitions.values()].map(bodyOf)];
  }

  /** Removes all function libraries and definitions, which are the persistent data outside the keys. */
  flushGlobals(): void {
    this.flushLibraries();
    this.flushDefinitions();
  }

  /** Stores a definition, or with null removes it. Returns false, and changes nothing, if the log is full. */
  putDefinition(name: string, definition: Definition | null): boolean {
    this.sync();
    const old = this.definitions.get(name) ?? null;
    const body = definition === null ? null : bodyOf(definition);
    if (body !== null && !this.reserveLogMemory(bytesOfLibrary(name, body))) return false;
    if (!this.log.change(() => [{ kind: body === null ? RECORD.noDefinition : RECORD.definition, name, body }]))
      return false;
    const oldBytes = old === null ? 0 : bytesOfLibrary(name, bodyOf(old));
    Atomics.add(this.words, DEFINITION_BYTES, bytesOfLibrary(name, body ?? undefined) - oldBytes);
    if (this.isUndoable && !this.replaced.has(name)) this.replaced.set(name, old);
    this.compactIfSparse();
    return true;
  }

  flushDefinitions(): void {
    if (this.definitionBytes === 0) return;
    this.sync();
    for (const name of [...this.definitions.keys()]) this.putDefinition(name, null);
  }

  /**
   * Starts recording changes to definitions so that they can be rolled back. The caller must later call either
   * `undoDefinitions` or `keepDefinitions`.
   */
  beginUndoable(): void {
    this.isUndoable = true;
  }

  keepDefinitions(): void {
    this.isUndoable = false;
    if (this.replaced.size !== 0) this.replaced.clear();
  }

  undoDefinitions(): void {
    this.isUndoable = false;
    for (const [name, old] of this.replaced) this.putDefinition(name, old);
    this.keepDefinitions();
  }

  /** The limit on the heap memory that the parsed definitions may use in each thread. */
  get maxDefinitionHeapBytes(): number {
    return HEAP_SHARE.definitions;
  }

  /** The total size of the stored definitions, or 0 if there are none. It is accurate without calling `sync`. */
  get definitionBytes(): number {
    return this.words[DEFINITION_BYTES];
  }

  /** Shared memory that scripts and libraries use now. It is the same for all threads, also without `sync`. */
  get storedBytes(): number {
    return this.scripts.bytes + this.libraryBytes + this.definitionBytes + this.words[IS_LOG_USED] * LOG_BASE_BYTES;
  }

  get libraryBytes(): number {
    return this.words[LIBRARY_BYTES];
  }

  /** Allows scripts to run all commands, for tests. */
  setFree(isFree: boolean): void {
    Atomics.store(this.words, FREE, isFree ? 1 : 0);
  }

  get isFree(): boolean {
    return this.words[FREE] !== 0;
  }

  // ---- running scripts

  private threadIndex(thread: number): number {
    return RUNNING + (thread % MAX_THREADS) * RUNNING_WORDS;
  }

  /** Records that this thread starts to run a script. `kind` is one of RUNS. */
  begin(thread: number, kind: number, uptimeMs: number): void {
    const { words } = this;
    const at = this.threadIndex(thread);
    this.doubles[(at + BEGAN_MS) >> 1] = uptimeMs;
    words[at + KILL_STATE] = 0;
    words[at + NUMBER]++;
    Atomics.store(words, at + KIND, kind);
  }

  end(thread: number): void {
    const at = this.threadIndex(thread);
    Atomics.store(this.words, at + KIND, RUNS.nothing);
    this.words[at + KILL_STATE] = 0;
    if (this.words[at + TEXT_LENGTH] === 0) return;
    this.words[at + TEXT_LENGTH] = 0;
    Atomics.sub(this.words, SLOW, 1);
  }

  runsOn(thread: number): boolean {
    return Atomics.load(this.words, this.threadIndex(thread) + KIND) !== RUNS.nothing;
  }

  /** Returns the number of scripts that a thread has started. It identifies the running one. */
  runNumber(thread: number): number {
    return this.words[this.threadIndex(thread) + NUMBER];
  }

  /** Publishes the name and command of this thread's slow script, for FUNCTION STATS. Long commands are truncated. */
  describe(thread: number, name: string, command: readonly string[]): void {
    const offset = (thread % MAX_THREADS) * TEXT_BYTES;
    const told = [name.slice(0, TEXT_BYTES / 16)];
    let left = TEXT_BYTES - JSON.stringify(told).length;
    for (const word of command) {
      left -= JSON.stringify(word).length + 1;
      if (left <= 0) break;
      told.push(word);
    }
    const at = this.threadIndex(thread);
    beginChange(this.words, at + TEXT_VERSION);
    this.words[at + TEXT_LENGTH] = this.texts.write(JSON.stringify(told), offset, TEXT_BYTES, 'latin1');
    endChange(this.words, at + TEXT_VERSION);
    Atomics.add(this.words, SLOW, 1);
  }

  /** True if any thread runs a slow script (one with a description). */
  get isAnySlow(): boolean {
    return this.words[SLOW] !== 0;
  }

  /**
   * Returns the description of a thread's slow script: its name, followed by the command's arguments. Returns null if
   * no description has been published.
   */
  description(thread: number): string[] | null {
    const at = this.threadIndex(thread);
    const version = Atomics.load(this.words, at + TEXT_VERSION);
    const length = this.words[at + TEXT_LENGTH];
    const offset = (thread % MAX_THREADS) * TEXT_BYTES;
    const text = this.texts.toString('latin1', offset, offset + length);
    // Validate the version, because the script may have finished, and another may have started, while the description
    // was being read.
    if (length === 0 || !isUnchanged(this.words, at + TEXT_VERSION, version)) return null;
    return this.runsOn(thread) ? (JSON.parse(text) as string[]) : null;
  }

  /** Records that a script is about to write. Returns false if it was killed and must not write. */
  markWrite(thread: number): boolean {
    return Atomics.compareExchange(this.words, this.threadIndex(thread) + KILL_STATE, 0, WROTE) !== KILLED;
  }

  isKilled(thread: number): boolean {
    return this.words[this.threadIndex(thread) + KILL_STATE] === KILLED;
  }

  /**
   * Marks a thread's script as killed. Returns false if the script has already written, in which case it keeps running.
   */
  kill(thread: number): boolean {
    return Atomics.compareExchange(this.words, this.threadIndex(thread) + KILL_STATE, 0, KILLED) !== WROTE;
  }

  /** Returns what a thread runs, as one of RUNS. */
  runs(thread: number): number {
    return Atomics.load(this.words, this.threadIndex(thread) + KIND);
  }

  /** Returns how long a thread's script has been running, in ms. */
  runsForMs(thread: number, uptimeMs: number): number {
    return uptimeMs - this.doubles[(this.threadIndex(thread) + BEGAN_MS) >> 1];
  }

  /** Returns the thread whose script has been running longest, or 0 if none has run for at least `ms`. */
  slowThread(ms: number, uptimeMs: number): number {
    let slowest = 0;
    let longest = ms;
    for (let thread = 1; thread < MAX_THREADS; thread++) {
      if (this.runs(thread) === RUNS.nothing) continue;
      const runs = this.runsForMs(thread, uptimeMs);
      if (runs < longest) continue;
      longest = runs;
      slowest = thread;
    }
    return slowest;
  }
}
