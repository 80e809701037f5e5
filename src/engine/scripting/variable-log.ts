/**
 * The variables of function libraries, in memory that all threads share (rule "one set of variables"). A library whose
 * functions have changed a variable has a snapshot here, followed by the changes of later calls. library-variables.ts
 * encodes both.
 *
 *   record   kind, library name, body:  | Float64: instance | Float64: version | Float64: heap bytes | payload |
 *
 * Invariant 1: only a thread that holds the latches of all shards appends.
 * Invariant 2: each record of a library has the version after that of its predecessor. The first has version 1.
 */
import { joinBuffers } from '../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { createGrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { sparseBytes, wordsOf } from '../../../native-free-shm/shared-bytes.ts';
import { type LogRecord, RECORD_LOG_WORDS, SharedRecordLog } from '../../../native-free-shm/sync/shared-record-log.ts';

const RECORD = { snapshot: 1, changes: 2 } as const;
const HEAD_BYTES = 24;
/** Compacting the log is not worthwhile for fewer obsolete bytes than this. */
const MIN_DEAD_BYTES = 1024 * 1024;
/** Changes may always add up to this many heap bytes, and a snapshot may always have as many. */
const SMALL_BYTES = 64 * 1024;
/** With their changes, all libraries may exceed the limit by this factor, so that not every call needs a snapshot. */
const MAX_EXCESS = 1.25;

export interface VariableLogMemory {
  words: SharedArrayBuffer;
  log: SharedArrayBuffer;
}

/** Reserves address space for `capacityBytes` of records. Memory is committed as the log grows. */
export function createVariableLog(capacityBytes: number): VariableLogMemory {
  return { words: sparseBytes(RECORD_LOG_WORDS * 4), log: createGrowingMemory(capacityBytes) };
}

/**
 * A snapshot or the changes of one call. `heapBytes` estimates what it adds to the heap of a thread that applies it.
 */
export interface EncodedVariables {
  readonly isSnapshot: boolean;
  readonly payload: Buffer;
  readonly heapBytes: number;
}

/** The part of the log that belongs to one load of a library. */
export interface StoredVariables {
  /** Returns the latest version, or 0 if the variables have never changed. */
  version(): number;
  /** Returns the payloads that lead from `version` to the latest one, and that version. */
  readAfter(version: number): { payloads: Buffer[]; version: number };
  /** Returns the heap bytes that the next record may have, if all libraries together may have `maxBytes`. */
  limits(maxBytes: number): { changes: number; snapshot: number };
  /** Appends the next version. Returns false if there is no memory for it. */
  append(encoded: EncodedVariables): boolean;
}

/** The records of a library since its last snapshot, which is the first of them. */
interface History {
  readonly instance: number;
  readonly records: { readonly at: number; readonly length: number }[];
  readonly snapshotHeapBytes: number;
  version: number;
  heapBytes: number;
  logBytes: number;
}

/** One thread's view of the log. It keeps only the positions of the records. */
export class VariableLog {
  private readonly log: SharedRecordLog;
  private readonly histories = new Map<string, History>();
  private readonly instanceOf: (library: string) => number | undefined;

  /** `instanceOf` identifies the current load of a library. The records of other loads are obsolete. */
  constructor(memory: VariableLogMemory, instanceOf: (library: string) => number | undefined) {
    this.instanceOf = instanceOf;
    this.log = new SharedRecordLog(wordsOf(memory.words), memory.log, {
      apply: (kind, library, body, at) => this.apply(kind, library, body, at),
      clear: () => this.histories.clear(),
      lasting: () => this.lasting(),
    });
  }

  of(library: string, instance: number): StoredVariables {
    const history = (): History | undefined => {
      const found = this.histories.get(library);
      return found?.instance === instance ? found : undefined;
    };
    const version = (): number => {
      this.log.sync();
      return history()?.version ?? 0;
    };
    return {
      version,
      readAfter: (known) =>
        this.log.whileUnchanged(() => {
          const { records = [], version = known } = history() ?? {};
          const missing = records.slice(Math.max(records.length - (version - known), 0));
          return { payloads: missing.map(({ at, length }) => this.copy(at + HEAD_BYTES, at + length)), version };
        }),
      limits: (maxBytes) => this.limits(history(), maxBytes),
      append: (encoded) => this.instanceOf(library) !== instance || this.append(library, instance, version(), encoded),
    };
  }

  private apply(kind: number, library: string, body: Buffer, at: number): void {
    const [instance, version, heapBytes] = [body.readDoubleLE(0), body.readDoubleLE(8), body.readDoubleLE(16)];
    if (kind === RECORD.snapshot) {
      const empty = { instance, records: [], snapshotHeapBytes: heapBytes, version, heapBytes: 0, logBytes: 0 };
      this.histories.set(library, empty);
    }
    const history = this.histories.get(library)!;
    history.records.push({ at, length: body.length });
    history.version = version;
    history.heapBytes += heapBytes;
    history.logBytes += library.length + body.length;
  }

  private copy(start: number, end: number): Buffer {
    return copyOf(this.log.memory.bytes, start, end);
  }

  private current(): [string, History][] {
    return [...this.histories].filter(([library, { instance }]) => this.instanceOf(library) === instance);
  }

  private *lasting(): Generator<LogRecord> {
    for (const [name, { records }] of this.current())
      for (const [i, { at, length }] of records.entries())
        yield { kind: i === 0 ? RECORD.snapshot : RECORD.changes, name, body: this.copy(at, at + length) };
  }

  /**
   * Changes may add up to the size of their snapshot, so that snapshots cost no more than the changes between them. A
   * snapshot may always be as large as the previous one, so that no library fails because others have grown.
   */
  private limits(own: History | undefined, maxBytes: number): { changes: number; snapshot: number } {
    const total = this.current().reduce((sum, [, { heapBytes }]) => sum + heapBytes, 0);
    const { heapBytes = 0, snapshotHeapBytes = 0 } = own ?? {};
    const assured = Math.max(snapshotHeapBytes, SMALL_BYTES);
    const changes = Math.min(
      assured,
      Math.max(maxBytes * MAX_EXCESS - total + heapBytes - snapshotHeapBytes, SMALL_BYTES),
    );
    return {
      changes: own === undefined ? 0 : changes - (heapBytes - snapshotHeapBytes),
      snapshot: Math.max(maxBytes - (total - heapBytes), assured),
    };
  }

  private append(name: string, instance: number, version: number, encoded: EncodedVariables): boolean {
    const { log } = this;
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    for (const [i, value] of [instance, version + 1, encoded.heapBytes].entries()) head.writeDoubleLE(value, i * 8);
    const kind = encoded.isSnapshot ? RECORD.snapshot : RECORD.changes;
    if (!log.change(() => [{ kind, name, body: joinBuffers([head, encoded.payload]) }])) return false;
    const liveBytes = this.current().reduce((sum, [, { logBytes }]) => sum + logBytes, 0);
    if (log.bytes > 2 * liveBytes + MIN_DEAD_BYTES) log.compact();
    return true;
  }
}
