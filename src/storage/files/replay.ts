/**
 * Reads the records of journal files in order and passes them to a handler. Recovery must already have verified and
 * truncated the files: a record that cannot be parsed throws DamageError.
 */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { type Files, OPEN, readFully } from '../../env/files.ts';
import { Args } from '../../resp/args.ts';
import { HASH_SIGN, LF, STAR } from '../../resp/ascii.ts';
import { NEED_MORE, PROTOCOL_ERROR, RequestReader } from '../../resp/request-reader.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { DamageError } from './damage.ts';

const MAX_BULK_BYTES = 2 ** 31 - 1;
/** Returned instead of an offset if the handler could not apply the record now, so it must be retried. */
const LATER = -100;

export interface ReplayHandler {
  /**
   * Applies the record that starts at `offset` in its file. `args` is valid only during the call. It is not called for
   * SELECT, MULTI and EXEC. Returns false if the record cannot be applied now; the replay then yields and passes it
   * again.
   */
  apply(db: number, args: Args, offset: number): boolean;
  /** Called for MULTI (`opens`) and EXEC. */
  bracket?(opens: boolean, offset: number): void;
  /** Called for each annotation line, with its text. */
  annotation?(line: string, offset: number): void;
  /** Called with the number of bytes processed since the last call. */
  progress(bytes: number): void;
  /** Returns true if each step must end after one record, to slow down loading. */
  singleSteps?(): boolean;
}

/** Bytes `from` (default 0) to `end` of a file. */
export interface FileRange {
  path: string;
  from?: number;
  end: number;
}

/** Thrown if the file ends within the record that begins at `offset`. */
export class TornRecordError extends DamageError {}

/** Passes the records of the files to `handler`, and yields every THRESHOLDS.replayedRecordsPerStep records. */
export function* replaySteps(
  files: Files,
  shardFiles: readonly FileRange[],
  handler: ReplayHandler,
): Generator<void, void, void> {
  for (const { path, from, end } of shardFiles) {
    const fd = files.open(path, OPEN.read);
    try {
      yield* new FileReplay(files, fd, { path, from, end: Math.min(end, files.size(fd)) }, handler).steps();
    } finally {
      files.close(fd);
    }
  }
}

class FileReplay {
  private readonly files: Files;
  private readonly fd: number;
  private readonly path: string;
  private readonly size: number;
  private readonly handler: ReplayHandler;
  private readonly reader = new RequestReader();
  private readonly args = new Args();
  private buf: Buffer;
  /** `base` is the file offset of buf[0], and `filled` the number of valid bytes in `buf`. */
  private base = 0;
  private filled = 0;
  /** The file offset up to which progress has been reported to the handler. */
  private reported = 0;
  private db = 0;

  constructor(files: Files, fd: number, { path, from = 0, end }: FileRange, handler: ReplayHandler) {
    this.files = files;
    this.fd = fd;
    this.path = path;
    this.size = end;
    this.base = this.reported = from;
    this.buf = Buffer.allocUnsafeSlow(Math.min(files.readAheadBytes(), end));
    this.handler = handler;
    this.reader.maxBulkBytes = MAX_BULK_BYTES;
  }

  *steps(): Generator<void, void, void> {
    let at = 0;
    let needed = 1;
    let records = 0;
    while (this.refill(at, needed)) {
      at = 0;
      needed = 1;
      while (at < this.filled) {
        const next = this.buf[at] === HASH_SIGN ? this.skipLine(at) : this.record(at);
        if (next === LATER || ++records % THRESHOLDS.replayedRecordsPerStep === 0 || this.handler.singleSteps?.()) {
          this.report(at);
          yield;
        }
        if (next === LATER) continue;
        if (next === NEED_MORE) {
          needed = Math.max(this.filled - at + 1, this.buf[at] === HASH_SIGN ? 0 : this.reader.needBytes);
          break;
        }
        at = next;
      }
    }
  }

  /**
   * Moves the unread bytes from `at` on to the front of the buffer, and reads until it contains at least `needed`
   * bytes. Returns false at the end of the file.
   */
  private refill(at: number, needed: number): boolean {
    const left = this.filled - at;
    this.report(at);
    this.base += at;
    if (this.base === this.size) return false;
    if (this.base + needed > this.size)
      throw new TornRecordError(this.path, this.base, 'the last record is incomplete');
    const capacity = needed + this.files.readAheadBytes();
    const target = needed > this.buf.length ? newBuffer(capacity) : this.buf;
    this.buf.copy(target, 0, at, this.filled);
    this.buf = target;
    const want = Math.min(capacity, target.length, this.size - this.base) - left;
    this.filled = left + readFully(this.files, this.fd, target.subarray(left), want, this.base + left);
    if (this.filled < left + want)
      throw new DamageError(this.path, this.base, 'the file became shorter while it was read');
    return true;
  }

  /** Reports progress up to byte `at` of the buffer. */
  private report(at: number): void {
    this.handler.progress(this.base + at - this.reported);
    this.reported = this.base + at;
  }

  private skipLine(at: number): number {
    const end = this.buf.indexOf(LF, at);
    if (end < 0 || end >= this.filled) return NEED_MORE;
    this.handler.annotation?.(this.buf.toString('latin1', at, end + 1), this.base + at);
    return end + 1;
  }

  private record(at: number): number {
    const { args, reader } = this;
    if (this.buf[at] !== STAR) throw new DamageError(this.path, this.base + at, 'expected a command as a RESP array');
    const next = reader.read(this.buf, at, this.filled, args);
    if (next === NEED_MORE) return next;
    if (next === PROTOCOL_ERROR) throw new DamageError(this.path, this.base + at, reader.error);
    if (args.count === 0) throw new DamageError(this.path, this.base + at, 'expected a command as a RESP array');
    switch (args.length(0)) {
      case 4:
        if (!args.equalsIgnoreCase(0, 'exec')) break;
        this.handler.bracket?.(false, this.base + at);
        return next;
      case 5:
        if (!args.equalsIgnoreCase(0, 'multi')) break;
        this.handler.bracket?.(true, this.base + at);
        return next;
      case 6:
        if (args.count === 2 && args.equalsIgnoreCase(0, 'select')) {
          this.db = Number(args.text(1));
          return next;
        }
    }
    return this.handler.apply(this.db, args, this.base + at) ? next : LATER;
  }
}
