/**
 * The sparse encoding of a HyperLogLog: its 16384 registers, run-length encoded. "Height" is the value of a register.
 * The opcodes are Redis's ZERO, XZERO and VAL:
 *
 *   00llllll            l + 1 registers of height 0             (1 … 64)
 *   01llllll llllllll   l + 1 registers of height 0             (1 … 16384)
 *   1hhhhhll            l + 1 registers of height h + 1         (1 … 4, height 1 … 32)
 *
 * A client can store arbitrary bytes with SET, so all functions validate the value and report corruption.
 */
import { reused } from '../../../env/module-state.ts';
import { HEADER_BYTES, type HeightHistogram, REGISTERS } from './hyper-log-log.ts';

const LONG_ZERO = 0x40;
const HEIGHT_RUN = 0x80;
const MAX_ZERO_RUN = 64;
const MAX_HEIGHT_RUN = 4;
/** The largest register value that the sparse encoding can store. Larger values require the dense encoding. */
const MAX_SPARSE_HEIGHT = 32;
/** Length of the longest valid value. */
export const MAX_SPARSE_BYTES = HEADER_BYTES + REGISTERS * 2;
/** The number of runs that are checked after a change for adjacent runs of equal height to merge. */
const MERGED_RUNS = 5;

/** Outcomes of raising a register. */
export const RAISE = { kept: 0, raised: 1, damaged: 2, tooLong: 3 } as const;

/** Iterates over the runs of a sparse HyperLogLog. */
export class RunWalk {
  /** The current run: position, bytes, first register, number of registers, their height. */
  at = 0;
  bytes = 0;
  first = 0;
  length = 0;
  height = 0;
  private buf: Buffer = Buffer.alloc(0);
  private end = 0;

  /** Begins before the first run of the value buf[start, end). */
  start(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.end = end;
    this.at = start + HEADER_BYTES;
    this.bytes = 0;
    this.first = 0;
    this.length = 0;
  }

  /** Goes to the next run. Returns false if there is none, or it is incomplete. */
  next(): boolean {
    const at = (this.at += this.bytes);
    this.first += this.length;
    this.bytes = 0;
    this.length = 0;
    if (at >= this.end) return false;
    const byte = this.buf[at];
    this.height = 0;
    if (byte >= HEIGHT_RUN) {
      this.height = ((byte >> 2) & 31) + 1;
      this.length = (byte & 3) + 1;
    } else if (byte < LONG_ZERO) {
      this.length = byte + 1;
    } else {
      if (at + 1 >= this.end) return false;
      this.length = (((byte & 63) << 8) | this.buf[at + 1]) + 1;
      this.bytes = 2;
      return true;
    }
    this.bytes = 1;
    return true;
  }

  /** Returns true if the runs cover exactly all registers. Call it after `next` returned false. */
  isComplete(): boolean {
    return this.at === this.end && this.first === REGISTERS;
  }
}

const walk = reused(new RunWalk());

/** Adds the registers of the value buf[start, end) to a histogram. Returns false if the value is damaged. */
export function addSparse(histogram: HeightHistogram, buf: Buffer, start: number, end: number): boolean {
  walk.start(buf, start, end);
  while (walk.next()) histogram.registers[walk.height] += walk.length;
  return walk.isComplete();
}

/**
 * Returns the value of register `index` in the sparse HyperLogLog buf[start, end), or -1 if the HyperLogLog is corrupt.
 */
export function sparseRegister(buf: Buffer, start: number, end: number, index: number): number {
  walk.start(buf, start, end);
  while (walk.next()) if (index < walk.first + walk.length) return walk.height;
  return -1;
}

/** Writes the sparse body of an empty HyperLogLog after the header. Returns the total length, including the header. */
export function writeEmptyBody(buf: Buffer): number {
  return HEADER_BYTES + writeZeros(buf, HEADER_BYTES, REGISTERS);
}

function writeZeros(buf: Buffer, at: number, length: number): number {
  if (length <= MAX_ZERO_RUN) {
    buf[at] = length - 1;
    return 1;
  }
  buf[at] = LONG_ZERO | ((length - 1) >> 8);
  buf[at + 1] = (length - 1) & 255;
  return 2;
}

function heightRun(height: number, length: number): number {
  return HEIGHT_RUN | ((height - 1) << 2) | (length - 1);
}

/** The runs that replace one run, written by `split`. */
const parts = Buffer.alloc(8);

/** Changes one private value buf[0, length), whose buffer has space for three more bytes. */
export class SparseEditor {
  /** Bytes of the value after `raise`. */
  length = 0;
  /**
   * The offset and first register of the run that precedes the most recently found run. Edits never move the start of
   * this run, so the next search can resume there, and raising registers in ascending order takes a single pass.
   */
  private previousAt = HEADER_BYTES;
  private previousFirst = 0;

  /** Makes the next search begin at the first run. Call it after loading a different value into the buffer. */
  rewind(): void {
    this.previousAt = HEADER_BYTES;
    this.previousFirst = 0;
  }

  /**
   * Sets register `index` to `height` if that is greater than its value. Returns one of RAISE. `tooLong` means that
   * nothing was changed, because the height does not fit the sparse encoding or the value would exceed `maxBytes`.
   */
  raise(buf: Buffer, length: number, index: number, height: number, maxBytes: number): number {
    this.length = length;
    if (height > MAX_SPARSE_HEIGHT) return RAISE.tooLong;
    if (!this.seek(buf, index)) return RAISE.damaged;
    if (walk.height >= height) return RAISE.kept;
    if (walk.length === 1 && walk.bytes === 1) {
      buf[walk.at] = heightRun(height, 1);
    } else {
      const bytes = this.split(index, height);
      const growth = bytes - walk.bytes;
      if (growth > 0 && length + growth > maxBytes) return RAISE.tooLong;
      buf.copyWithin(walk.at + bytes, walk.at + walk.bytes, length);
      parts.copy(buf, walk.at, 0, bytes);
      this.length = length + growth;
    }
    this.mergeFrom(buf, this.previousAt);
    return RAISE.raised;
  }

  /** Moves `walk` to the run with register `index`. Returns false if the value is damaged. */
  private seek(buf: Buffer, index: number): boolean {
    walk.start(buf, 0, this.length);
    walk.at = this.previousAt;
    walk.first = this.previousFirst;
    if (!walk.next()) return false;
    if (walk.first > 0 && index < walk.first + walk.length) {
      this.rewind();
      return this.seek(buf, index);
    }
    while (index >= walk.first + walk.length) {
      this.previousAt = walk.at;
      this.previousFirst = walk.first;
      if (!walk.next()) return false;
    }
    return true;
  }

  /**
   * Writes the replacement of the current run to `parts`: up to three runs, for the registers before `index`, for that
   * register, and for those after it. Returns their size in bytes.
   */
  private split(index: number, height: number): number {
    const before = index - walk.first;
    const behind = walk.first + walk.length - 1 - index;
    let at = 0;
    if (before > 0) at += this.writeRun(at, before);
    parts[at++] = heightRun(height, 1);
    if (behind > 0) at += this.writeRun(at, behind);
    return at;
  }

  private writeRun(at: number, length: number): number {
    if (walk.height === 0) return writeZeros(parts, at, length);
    parts[at] = heightRun(walk.height, length);
    return 1;
  }

  /** Merges runs of equal height, from `at` on. */
  private mergeFrom(buf: Buffer, at: number): void {
    for (let runs = MERGED_RUNS; runs > 0 && at < this.length; runs--) {
      const byte = buf[at];
      if (byte < HEIGHT_RUN) {
        at += byte < LONG_ZERO ? 1 : 2;
        continue;
      }
      const together = (byte & 3) + (buf[at + 1] & 3) + 2;
      if (at + 1 < this.length && byte >> 2 === buf[at + 1] >> 2 && together <= MAX_HEIGHT_RUN) {
        buf.copyWithin(at, at + 1, this.length--);
        buf[at] = (byte & ~3) | (together - 1);
      } else {
        at++;
      }
    }
  }
}
