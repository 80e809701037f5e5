/**
 * INFO errorstats: counts error replies by their code, which is the first word.
 *
 *   codes    Int32: [ lock | codes in use ], then 64 bytes for each code: [ length | bytes ]
 *   counts   Float64: [ thread 0: a count for each code ] [ thread 1 … ] … [ baseline ]
 *
 * Clients can cause any number of codes: scripts invent them, and some errors begin with a name from the request. So
 * the first entries are reserved for the server's own codes, and the last entry counts all codes that do not fit.
 * Invariant 1: a code is written under the lock, and never changes once `codes in use` includes it.
 * Invariant 2: each thread writes its own counts only. A reset stores a baseline, which readers subtract.
 */
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';

/** The codes that the server itself sends. They are counted separately even if the rest of the table is full. */
export const SERVER_ERROR_CODES: readonly string[] = `ASK BUSY BUSYGROUP BUSYKEY CLUSTERDOWN CROSSSLOT DENIED ERR
  EXECABORT FEEDAHEAD FEEDGONE FEEDINVALID FEEDOFF FEEDUNKNOWN INVALIDOBJ IOERR LOADING MASTERDOWN MISCONF MOVED NOAUTH
  NOGROUP NOHISTORY NOMASTERLINK NOPERM NOPROTO NOREPLICAS NOSCRIPT NOSESSION NOSPACE NOTBUSY NOTLEADER NOTMEMBER OLDSEQ
  OOM READONLY REDIRECT SEQCONFLICT TRYAGAIN UNBLOCKED UNKILLABLE UNKNOWN UNSAVED WRONGPASS WRONGTYPE`.split(/\s+/);
/** The name under which the codes that do not fit are reported together. */
const OTHER_CODE = '(other)';

const CODES = SERVER_ERROR_CODES.length + 128;
const OTHER = CODES - 1;
const CODE_BYTES = 64;
const LOCK = 0;
const USED = 1;
const HEAD_BYTES = 64;
const MAX_CODE_LENGTH = CODE_BYTES - 1;

export interface ErrorStatsMemory {
  codes: SharedArrayBuffer;
  counts: SharedArrayBuffer;
  threads: number;
}

/** Allocates the shared error codes, and counters for this many writing threads. */
export function createErrorStats(threads: number): ErrorStatsMemory {
  const memory = {
    codes: new SharedArrayBuffer(HEAD_BYTES + CODES * CODE_BYTES),
    counts: new SharedArrayBuffer((threads + 1) * CODES * 8),
    threads,
  };
  const stats = new ErrorStats(memory, 0);
  for (const code of SERVER_ERROR_CODES) stats.indexOf(code);
  return memory;
}

/**
 * Returns the code of an error reply; buf[start, end) is its text without the '-'. Other characters than those of an
 * identifier become underscores, so that a code such as `OOM:count=0` cannot pass for another field of INFO.
 */
export function errorCodeOf(buf: Buffer, start: number, end: number): string {
  let stop = start;
  while (stop < end && stop - start < MAX_CODE_LENGTH && buf[stop] !== 0x20 && buf[stop] !== 0x0d) stop++;
  return buf.toString('latin1', start, stop).replace(/[^\w.-]/g, '_');
}

/** Counts the error replies of one thread by code, and reads the sums of all threads. */
export class ErrorStats {
  private readonly words: Int32Array;
  private readonly bytes: Buffer;
  private readonly all: Float64Array;
  private readonly own: Float64Array;
  private readonly threads: number;
  /** This thread's copy of the first entries of the table: the index of each code. */
  private readonly indexes = new Map<string, number>();

  constructor(memory: ErrorStatsMemory, thread: number) {
    this.words = new Int32Array(memory.codes, 0, HEAD_BYTES / 4);
    this.bytes = Buffer.from(memory.codes, HEAD_BYTES);
    this.all = new Float64Array(memory.counts);
    this.own = new Float64Array(memory.counts, thread * CODES * 8, CODES);
    this.threads = memory.threads;
  }

  /** Counts an error reply; buf[start, end) is its text without the '-'. */
  count(buf: Buffer, start: number, end: number): void {
    this.countCode(errorCodeOf(buf, start, end));
  }

  countCode(code: string): void {
    this.own[this.indexOf(code)]++;
  }

  /** Returns the index of a code's entry, and adds the entry if it is new and fits. */
  indexOf(code: string): number {
    return this.indexes.get(code) ?? (this.indexes.size === OTHER ? OTHER : this.findIndex(code));
  }

  private code(index: number): string {
    const at = index * CODE_BYTES;
    return this.bytes.toString('latin1', at + 1, at + 1 + this.bytes[at]);
  }

  private findIndex(code: string): number {
    lockWord(this.words, LOCK);
    const used = Atomics.load(this.words, USED);
    for (let known = this.indexes.size; known < used; known++) this.indexes.set(this.code(known), known);
    const index = this.indexes.get(code) ?? used;
    if (index === used && index < OTHER) {
      const at = index * CODE_BYTES;
      this.bytes[at] = this.bytes.write(code, at + 1, MAX_CODE_LENGTH, 'latin1');
      Atomics.store(this.words, USED, used + 1);
    }
    unlockWord(this.words, LOCK);
    return index;
  }

  private sum(index: number): number {
    let sum = -this.all[this.threads * CODES + index];
    for (let thread = 0; thread < this.threads; thread++) sum += this.all[thread * CODES + index];
    return sum;
  }

  /** Returns the counts since the last reset, the server's own codes first. */
  stats(): { code: string; count: number }[] {
    const result: { code: string; count: number }[] = [];
    for (let index = 0; index < CODES; index++) {
      const count = this.sum(index);
      if (count > 0) result.push({ code: index === OTHER ? OTHER_CODE : this.code(index), count });
    }
    return result;
  }

  /** Returns the number of error replies since the last reset. */
  total(): number {
    let total = 0;
    for (let index = 0; index < CODES; index++) total += this.sum(index);
    return total;
  }

  reset(): void {
    for (let index = 0; index < CODES; index++) this.all[this.threads * CODES + index] += this.sum(index);
  }
}
