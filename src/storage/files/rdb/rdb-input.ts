/**
 * Reads RDB data of a file or pipe and computes its checksum. If several threads read the same data, each sums up its
 * share of the blocks, as if the others were zeros; the shares together give the checksum.
 *
 * Invariant 1: bytes that the reader's registers point to stay in place until the next read; after `heldString` longer.
 */

import { isValidRdbVersion, rdbVersionName } from '../../keyspace/rdb/rdb-types.ts';
import { ADVICE_FOR_NEWER_FILES, UnknownRdbError } from '../../keyspace/rdb/rdb-unknown.ts';
import { Crc64 } from '../../types/encodings/crc64.ts';
import { type DamagedRdbError, RdbReader } from '../../types/encodings/rdb-reader.ts';
import { DamageError, UnknownDataError } from '../damage.ts';

const SUM_BLOCK_BYTES = 1024 * 1024;
export const SIGNATURE_BYTES = 9;
const CHECKSUM_BYTES = 8;
const ADVICE_FOR_DAMAGE = 'Take another copy of the file, or a backup.';
const ADVICE_FOR_SUMS = `${ADVICE_FOR_DAMAGE} With the setting rdbchecksum no it is loaded without this check.`;
/** The first version with a checksum. */
const CHECKSUM_SINCE = 5;

/** A share of the checksum: the blocks whose number modulo `of` is `part`. */
export interface SumShare {
  part: number;
  of: number;
}

/** The share without blocks, which accepts any checksum. */
export const UNSUMMED: SumShare = { part: -1, of: 1 };

/** The checksum of a share of the blocks, and the checksum in the file, as halves of 64 bits. */
export interface ShareSum {
  low: number;
  high: number;
  fileLow: number;
  fileHigh: number;
}

export interface RdbSignature {
  version: number;
  /** True if Valkey 9 or later has written the file. It has other value types. */
  isValkey: boolean;
}

/** Parses the first bytes of a file. Returns null if it is not an RDB file. */
export function rdbSignature(head: Buffer): RdbSignature | null {
  const match = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/.exec(head.toString('latin1', 0, SIGNATURE_BYTES));
  return match === null ? null : { version: Number(match[1] ?? match[2]), isValkey: match[1] === undefined };
}

/** Thrown by `need` while the bytes are still arriving. */
export const NOT_YET = new Error('the bytes have not arrived yet');

/** The base of the readers. A subclass brings the bytes, in `need`; `path` names the source in errors. */
export abstract class RdbInput extends RdbReader {
  readonly path: string;
  /** The RDB version, or 0 before the signature is read. */
  version = 0;
  isValkey = false;
  /** True if `need` may throw NOT_YET. */
  readonly isArriving: boolean = false;
  private readonly share: SumShare;
  /** Set by `checkSum` if the reader has a share of the blocks and the file has a checksum. */
  shareSum: ShareSum | null = null;
  /** The file offset of buf[0]. Bytes of `buf` before `summed` are in the checksum. */
  private base = 0;
  private summed = 0;
  private readonly crc = new Crc64();
  /**
   * Called before the bytes of `buf` are overwritten. Returns true if they are still needed; then reading goes on in a
   * new buffer.
   */
  beforeMove: (() => boolean) | null = null;

  constructor(path: string, buf: Buffer, share: SumShare) {
    super(buf, 0, 0);
    this.share = share;
    this.path = path;
  }

  /** Reads and checks the signature and the version. Throws DamageError. */
  readSignature(): void {
    this.need(SIGNATURE_BYTES);
    const signature = rdbSignature(this.buf);
    this.pos = SIGNATURE_BYTES;
    if (signature === null) throw this.damage('wrong signature, it is not an RDB file');
    this.version = signature.version;
    this.isValkey = signature.isValkey;
    if (isValidRdbVersion(this.version, this.isValkey)) return;
    const name = rdbVersionName(this.version, this.isValkey);
    throw new UnknownDataError(this.path, this.offset, `${name} is not known`, ADVICE_FOR_NEWER_FILES);
  }

  /** Fetches bytes between entries. Returns false if reading cannot go on before more have arrived. */
  refill(): boolean {
    return true;
  }

  damage(errorText: string): DamageError {
    return new DamageError(this.path, this.offset, errorText, ADVICE_FOR_DAMAGE);
  }

  /** Adds path and offset to an error in the bytes. */
  located(error: DamagedRdbError): DamageError {
    if (!(error instanceof UnknownRdbError)) return this.damage(error.message);
    return new UnknownDataError(this.path, this.offset, error.message, error.advice);
  }

  /** The number of bytes of the file after the current offset. */
  abstract get bytesLeft(): number;

  /** The file offset of the next byte. */
  get offset(): number {
    return this.base + this.pos;
  }

  /** Copies the unread bytes to `target`, in which reading goes on. */
  protected moveTo(target: Buffer): void {
    this.sumUp();
    this.end = this.buf.copy(target, 0, this.pos, this.end);
    this.base += this.pos;
    this.pos = 0;
    this.summed = 0;
    this.buf = target;
  }

  /** Adds the bytes up to `pos` to the checksum. */
  private sumUp(): void {
    const { part, of } = this.share;
    if (part < 0) return;
    while (this.summed < this.pos) {
      const block = Math.floor((this.base + this.summed) / SUM_BLOCK_BYTES);
      const end = of === 1 ? this.pos : Math.min((block + 1) * SUM_BLOCK_BYTES - this.base, this.pos);
      if (block % of === part) this.crc.update(this.buf, this.summed, end);
      else this.crc.skip(end - this.summed);
      this.summed = end;
    }
  }

  /** Compares the checksum, after the end mark. 0 stands for none. */
  checkSum(): void {
    if (this.version < CHECKSUM_SINCE) return;
    this.need(CHECKSUM_BYTES);
    this.sumUp();
    const fileLow = this.buf.readInt32LE(this.pos);
    const fileHigh = this.buf.readInt32LE(this.pos + 4);
    if ((fileLow | fileHigh) !== 0 && this.share.part >= 0) {
      const { low, high } = this.crc;
      if (this.share.of > 1) this.shareSum = { low, high, fileLow, fileHigh };
      else if (low !== fileLow || high !== fileHigh) throw wrongSum(this.path, this.offset);
    }
    this.pos += CHECKSUM_BYTES;
    this.summed = this.pos;
  }
}

function wrongSum(path: string, offset: number): DamageError {
  return new DamageError(path, offset, 'its checksum is wrong (RDB CRC error)', ADVICE_FOR_SUMS);
}

/**
 * Throws DamageError if the shares of all threads do not give the checksum of the file, which is in front of
 * `endOffset`.
 */
export function checkShares(path: string, endOffset: number, sums: readonly (ShareSum | null)[]): void {
  let low = 0;
  let high = 0;
  let isSummed = false;
  for (const sum of sums) {
    if (sum === null) continue;
    if (!isSummed) [low, high] = [sum.fileLow, sum.fileHigh];
    isSummed = true;
    low ^= sum.low;
    high ^= sum.high;
  }
  if ((low | high) !== 0) throw wrongSum(path, endOffset - CHECKSUM_BYTES);
}
