/**
 * Shared by all threads (rule "no handler waits for a thread"): the sources of scripts by SHA1, function libraries, and which thread runs
 * which script.
 *
 *   control   Int32:  | lock, generation and end of the log | scripts may run all commands | slow scripts | – … |
 *                     per thread, 8 words:  | kind | wrote, or killed | – | number of scripts begun | bytes of the description | – |
 *             then Float64 per thread: start of its script, steady ms
 *             then 4 KiB per thread: description of a slow script, name and command as JSON
 *   log       see native-free-shm/shared-record-log.ts
 *
 * Invariant 1: when a client gets the reply to SCRIPT LOAD, all threads know the script: they call `sync` before they report that a script
 *              does not exist.
 */
import { bufferOf, sparseBytes } from '../../native-free-shm/shared-bytes.ts';
import { type LogRecord, SharedRecordLog } from '../../native-free-shm/shared-record-log.ts';

const LOG_BYTES = 1 << 29;
const CONTROL_WORDS = 1024;
const MAX_THREADS = 64;
/** DEBUG SET-DISABLE-DENY-SCRIPTS. */
const FREE = 3;
const SLOW = 4;
const RUNNING = 64;
const RUNNING_WORDS = 8;
const KIND = 0;
/** 0, WROTE or KILLED. The first write and SCRIPT KILL race for this word, so no script is killed after a write. */
const FATE = 1;
const WROTE = 1;
const KILLED = 2;
const NUMBER = 3;
const TEXT_LENGTH = 4;
const TEXT_BYTES = 4096;
const TEXTS = CONTROL_WORDS * 4 + MAX_THREADS * 8;

const RECORD = { script: 1, lastingScript: 2, library: 3, noLibrary: 4, noScripts: 5, noLibraries: 6 } as const;
/** Kinds of what a thread runs. */
export const RUNS = { nothing: 0, script: 1, function: 2 } as const;

export interface ScriptStoreMemory {
  control: SharedArrayBuffer;
  log: SharedArrayBuffer;
}

export function createScriptStore(logBytes: number = LOG_BYTES): ScriptStoreMemory {
  return {
    control: sparseBytes(TEXTS + MAX_THREADS * TEXT_BYTES),
    log: sparseBytes(logBytes),
  };
}

export interface StoredScript {
  readonly source: Buffer;
  /** Stored by SCRIPT LOAD. Other scripts are removed when the log is full. */
  readonly isLasting: boolean;
}

export class ScriptStore {
  /** By SHA1 in lower case. */
  readonly scripts = new Map<string, StoredScript>();
  /** Code of libraries by name. */
  readonly libraries = new Map<string, Buffer>();
  /** Incremented when all scripts were removed, so compiled ones are invalid. */
  flushes = 0;
  /** Incremented with each added or removed library. */
  libraryChanges = 0;
  private readonly words: Int32Array;
  private readonly beganMs: Float64Array;
  private readonly texts: Buffer;
  private readonly log: SharedRecordLog;

  constructor(memory: ScriptStoreMemory) {
    this.words = new Int32Array(memory.control, 0, CONTROL_WORDS);
    this.beganMs = new Float64Array(memory.control, CONTROL_WORDS * 4, MAX_THREADS);
    this.texts = bufferOf(memory.control, TEXTS);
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
    this.scripts.clear();
    this.libraries.clear();
    this.flushes++;
    this.libraryChanges++;
  }

  private apply(kind: number, name: string, body: Buffer): void {
    if (kind === RECORD.script || kind === RECORD.lastingScript) {
      const source = this.scripts.get(name)?.source ?? Buffer.from(body);
      this.scripts.set(name, { source, isLasting: kind === RECORD.lastingScript });
      return;
    }
    if (kind === RECORD.noScripts) {
      this.scripts.clear();
      this.flushes++;
      return;
    }
    this.libraryChanges++;
    if (kind === RECORD.library) this.libraries.set(name, Buffer.from(body));
    else if (kind === RECORD.noLibrary) this.libraries.delete(name);
    else this.libraries.clear();
  }

  /** All but the scripts that came only with EVAL. */
  private *lasting(): Generator<LogRecord> {
    for (const [name, { source, isLasting }] of this.scripts)
      if (isLasting) yield { kind: RECORD.lastingScript, name, body: source };
    for (const [name, body] of this.libraries) yield { kind: RECORD.library, name, body };
  }

  /** Appends a record. False: there is no room. */
  private append(kind: number, name: string, body: Buffer | null): boolean {
    return this.log.change(() => [{ kind, name, body }]);
  }

  /** Stores a script for all threads. False: there is no room. */
  addScript(sha: string, source: Buffer, isLasting: boolean): boolean {
    const known = this.scripts.get(sha);
    if (known !== undefined && (known.isLasting || !isLasting)) return true;
    return this.append(isLasting ? RECORD.lastingScript : RECORD.script, sha, source);
  }

  flushScripts(): void {
    this.append(RECORD.noScripts, '', null);
  }

  /** Stores a library and replaces one with the same name. False: there is no room. */
  putLibrary(name: string, code: Buffer): boolean {
    return this.append(RECORD.library, name, code);
  }

  deleteLibrary(name: string): void {
    this.append(RECORD.noLibrary, name, null);
  }

  flushLibraries(): void {
    this.append(RECORD.noLibraries, '', null);
  }

  /** The code of each library, as RDB files have it (opcode FUNCTION2). */
  libraryPayloads(): Buffer[] {
    this.sync();
    return [...this.libraries.values()];
  }

  /** Shared memory used by scripts and libraries. */
  get storedBytes(): number {
    return this.log.bytes;
  }

  /** Size of all sources. */
  sourceBytes(): number {
    let bytes = 0;
    for (const { source } of this.scripts.values()) bytes += source.length;
    return bytes;
  }

  libraryBytes(): number {
    let bytes = 0;
    for (const code of this.libraries.values()) bytes += code.length;
    return bytes;
  }

  /** Allows scripts to run all commands, for tests. */
  setFree(isFree: boolean): void {
    Atomics.store(this.words, FREE, isFree ? 1 : 0);
  }

  get isFree(): boolean {
    return this.words[FREE] !== 0;
  }

  // ---- running scripts

  private place(thread: number): number {
    return RUNNING + (thread % MAX_THREADS) * RUNNING_WORDS;
  }

  /** This thread starts to run a script. `kind`: one of RUNS. */
  begin(thread: number, kind: number, steadyMs: number): void {
    const { words } = this;
    const at = this.place(thread);
    this.beganMs[thread % MAX_THREADS] = steadyMs;
    words[at + FATE] = 0;
    words[at + NUMBER]++;
    Atomics.store(words, at + KIND, kind);
  }

  end(thread: number): void {
    const at = this.place(thread);
    Atomics.store(this.words, at + KIND, RUNS.nothing);
    this.words[at + FATE] = 0;
    if (this.words[at + TEXT_LENGTH] === 0) return;
    this.words[at + TEXT_LENGTH] = 0;
    Atomics.sub(this.words, SLOW, 1);
  }

  runsOn(thread: number): boolean {
    return Atomics.load(this.words, this.place(thread) + KIND) !== RUNS.nothing;
  }

  /** The number of scripts that a thread has started. It identifies the running one. */
  runNumber(thread: number): number {
    return this.words[this.place(thread) + NUMBER];
  }

  /** Stores name and command of this thread's slow script, for FUNCTION STATS. Cuts off long commands. */
  describe(thread: number, name: string, command: readonly string[]): void {
    const place = (thread % MAX_THREADS) * TEXT_BYTES;
    const told = [name.slice(0, TEXT_BYTES / 16)];
    let left = TEXT_BYTES - JSON.stringify(told).length;
    for (const word of command) {
      left -= JSON.stringify(word).length + 1;
      if (left <= 0) break;
      told.push(word);
    }
    const length = this.texts.write(JSON.stringify(told), place, TEXT_BYTES, 'latin1');
    Atomics.store(this.words, this.place(thread) + TEXT_LENGTH, length);
    Atomics.add(this.words, SLOW, 1);
  }

  /** Does any thread run a slow script (one with a description)? */
  get isAnySlow(): boolean {
    return this.words[SLOW] !== 0;
  }

  /** The description of a thread's script: its name, then the words of the command. null: none yet. */
  description(thread: number): string[] | null {
    const at = this.place(thread);
    const number = this.runNumber(thread);
    const length = Atomics.load(this.words, at + TEXT_LENGTH);
    const place = (thread % MAX_THREADS) * TEXT_BYTES;
    const text = this.texts.toString('latin1', place, place + length);
    // the script may have ended while its text was read, and another one started
    if (length === 0 || this.runs(thread) === RUNS.nothing || this.runNumber(thread) !== number) return null;
    return JSON.parse(text) as string[];
  }

  /** Before the first write of a script. False: it was killed, and must not write. */
  noteWrite(thread: number): boolean {
    return Atomics.compareExchange(this.words, this.place(thread) + FATE, 0, WROTE) !== KILLED;
  }

  isKilled(thread: number): boolean {
    return this.words[this.place(thread) + FATE] === KILLED;
  }

  /** False: the script has written, and runs on. */
  kill(thread: number): boolean {
    return Atomics.compareExchange(this.words, this.place(thread) + FATE, 0, KILLED) !== WROTE;
  }

  /** What a thread runs: one of RUNS. */
  runs(thread: number): number {
    return Atomics.load(this.words, this.place(thread) + KIND);
  }

  /** How long a thread's script has been running, in ms. */
  runsForMs(thread: number, steadyMs: number): number {
    return steadyMs - this.beganMs[thread % MAX_THREADS];
  }

  /** The thread whose script has been running longest, if at least `ms`; 0: none. */
  slowThread(ms: number, steadyMs: number): number {
    let slowest = 0;
    let longest = ms;
    for (let thread = 1; thread < MAX_THREADS; thread++) {
      if (this.runs(thread) === RUNS.nothing) continue;
      const runs = this.runsForMs(thread, steadyMs);
      if (runs < longest) continue;
      longest = runs;
      slowest = thread;
    }
    return slowest;
  }
}
