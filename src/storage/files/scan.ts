/**
 * Verifies the journal files of a shard without interpreting any command. It determines whether the files are intact,
 * where they end, and which other shards the batches depend on. The result depends only on the file contents, so
 * shards can be scanned in any order on any thread.
 *
 * The position and checksum of every batch are verified. An invalid batch is one of:
 *   corruption  in any file but the last two, before a valid batch, or before a recorded durable position ⇒ DamageError
 *   torn tail   at the end of the last file, as left by a crash during a write ⇒ the scan ends there
 * The scan never modifies a file. Two more cases count as torn tails, provided that no recorded durable position
 * follows them:
 * - A power loss may persist later pages of unsynced data and lose earlier ones. Valid batches may therefore follow a
 *   batch with a lost page, which reads as a sector of zeros.
 * - If a rewrite has just started the last increment, the previous increment may not have been synced yet, and may lack
 *   its end or all its content. The last increment is then ignored.
 */
import { crc32 } from 'node:zlib';
import { type Files, OPEN, withFile } from '../../env/files.ts';
import { runToEnd } from '../../env/pauses.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { type BatchHeader, HEADER_WORD, headerCrc, MAX_HEADER_BYTES, parseHeader } from '../journal/batch-header.ts';
import { MAX_FILE_LINE_BYTES, parseFileLine, parseMarks } from './aof-lines.ts';
import { ByteWindow } from './byte-window.ts';
import { DamageError } from './damage.ts';
import { checkRdbFile } from './rdb/rdb-check.ts';
import { isRdbFile } from './rdb/rdb-file-reader.ts';

const MARK_BYTES = 64 * 1024;
const SECTOR_BYTES = 512;
const ZEROS = Buffer.alloc(SECTOR_BYTES);

export interface ShardFile {
  path: string;
  isBase: boolean;
}

/** Consecutive batches of one file, of which the first has links to other shards. */
export interface LinkedRange {
  /** The range covers the positions [start, end). */
  start: number;
  end: number;
  /** The index of the file that contains the batches, and the first batch's offset in that file. */
  file: number;
  offset: number;
  /** For each shard, the position that it must reach for all batches of the range to be kept. */
  required: number[];
}

/** The end of a batch with records. Its file is durable up to `offset` if the shard is durable up to `position`. */
interface Checkpoint {
  position: number;
  file: number;
  offset: number;
}

/** The result of scanning one shard. Can be posted to another thread. */
export interface ScanResult {
  shard: number;
  files: ShardFile[];
  /** The position after the last valid batch, and the file index and byte offset that correspond to it. */
  end: number;
  endFile: number;
  endOffset: number;
  salt: number;
  /** The greatest durable position that the files record. */
  safe: number;
  /** For each increment, a number of bytes at its start that `safe` proves to be on stable storage. */
  syncedBytes: number[];
  /** For each shard, the position that it must reach because a batch before `safe` links to it. */
  required: number[];
  /** The batches with links that are not covered by `required`, in ascending order. */
  ranges: LinkedRange[];
  /** The number of invalid bytes after `endOffset` in the file `endFile`. */
  tornBytes: number;
  /** The size of each file in bytes, or 0 for an RDB file. */
  fileBytes: number[];
  /** True if the last file has no first line yet. */
  unbegun: boolean;
}

/**
 * Scans the files of a shard. `shardFiles` lists the base, if there is one, then the increments in order. Throws
 * DamageError and system errors.
 */
export function scanShard(files: Files, shardFiles: ShardFile[], shard: number, shards: number): ScanResult {
  return runToEnd(scanSteps(files, shardFiles, shard, shards));
}

/** Works like `scanShard`, and yields after each batch. */
export function* scanSteps(
  files: Files,
  shardFiles: ShardFile[],
  shard: number,
  shards: number,
): Generator<void, ScanResult, void> {
  const result: ScanResult = {
    shard,
    files: shardFiles,
    end: -1,
    endFile: 0,
    endOffset: 0,
    salt: 0,
    safe: 0,
    syncedBytes: shardFiles.map(() => 0),
    required: new Array<number>(shards).fill(0),
    ranges: [],
    tornBytes: 0,
    fileBytes: [],
    unbegun: false,
  };
  const checkpoints: Checkpoint[] = [];
  for (const [index, file] of shardFiles.entries()) {
    if (file.isBase && isRdbFile(files, file.path)) {
      result.fileBytes[index] = 0;
      yield* checkRdbFile(files, file.path);
      continue;
    }
    const fd = files.open(file.path, OPEN.read);
    try {
      yield* new FileScan(files, fd, index, result, checkpoints).steps();
    } finally {
      files.close(fd);
    }
  }
  return result;
}

/** Reads the headers of a range that `scanShard` has verified again, and returns each of its batches as a range. */
export function batchesOf(files: Files, scan: ScanResult, range: LinkedRange): LinkedRange[] {
  const { path } = scan.files[range.file];
  return withFile(files, path, OPEN.read, (fd) => {
    const window = new ByteWindow(files, fd);
    const batches: LinkedRange[] = [];
    for (let { start, offset } = range; start < range.end;) {
      const header = parseHeader(window.view(offset, MAX_HEADER_BYTES), 0, MAX_HEADER_BYTES);
      const required = range.required.map(() => 0);
      if (header === null || !addLinks(required, window, offset, header))
        throw new DamageError(path, offset, 'the file was modified after it was verified');
      batches.push({ start, end: header.end, file: range.file, offset, required });
      start = header.end;
      offset += header.lineBytes + header.bytes;
    }
    return batches;
  });
}

/** Raises `required` to the links of the batch at `offset`. Returns false if a link is invalid. */
function addLinks(required: number[], window: ByteWindow, offset: number, header: BatchHeader): boolean {
  const { mark, bytes, lineBytes } = header;
  const links =
    mark < 0
      ? header.links
      : parseMarks(window.view(offset + lineBytes + mark, Math.min(MARK_BYTES, bytes - mark)), header.end - bytes);
  if (links === null || links.some(({ shard }) => shard >= required.length)) return false;
  for (const { shard, end } of links) required[shard] = Math.max(required[shard], end);
  return true;
}

class FileScan {
  private readonly window: ByteWindow;
  private readonly file: ShardFile;
  private readonly result: ScanResult;
  /** The shard's checkpoints after `result.safe`, in ascending order. */
  private readonly checkpoints: Checkpoint[];
  private readonly shards: number;
  private readonly index: number;
  private readonly isLast: boolean;
  /** True if the end of this file may be torn. */
  private readonly mayBeTorn: boolean;
  private salt = 0;
  /** The journal position and the file offset after the last valid batch. */
  private position = 0;
  private offset = 0;
  private checkpointOffset = 0;
  private sealed = false;
  /** How many more batches the last range of the result can take. */
  private rangeSpace = 0;

  constructor(files: Files, fd: number, index: number, result: ScanResult, checkpoints: Checkpoint[]) {
    this.window = new ByteWindow(files, fd);
    this.file = result.files[index];
    this.result = result;
    this.checkpoints = checkpoints;
    this.shards = result.required.length;
    this.index = index;
    this.isLast = index === result.files.length - 1;
    this.mayBeTorn = index >= result.files.length - 2 && !this.file.isBase;
  }

  *steps(): Generator<void, void, void> {
    const { result, file } = this;
    result.fileBytes[this.index] = this.window.size;
    this.firstLine();
    if (this.isLast) result.salt = this.salt;
    if (result.unbegun) {
      // If the previous file has a torn tail, the data ends there instead of in this file.
      if (result.tornBytes === 0) this.endsHere();
      return;
    }
    if (result.end >= 0 && !this.file.isBase && (result.tornBytes > 0 || this.position !== result.end)) {
      this.drop();
      return;
    }
    while (this.offset < this.window.size && this.batch()) yield;
    if (file.isBase) {
      if (!this.sealed) throw this.damage('the end of the base file is missing');
      return;
    }
    result.end = this.position;
    this.endsHere();
  }

  private endsHere(): void {
    const { result } = this;
    result.endFile = this.index;
    result.endOffset = this.offset;
    result.tornBytes = this.window.size - this.offset;
  }

  /**
   * Ignores this file because the end of the previous file is missing. Throws DamageError if a crash cannot explain the
   * mismatch, for example if a recorded durable position proves that the missing records were synced.
   */
  private drop(): void {
    const { result } = this;
    const before = result.files[result.endFile];
    if (this.position === result.end)
      throw new DamageError(before.path, result.endOffset, 'the file ends with bytes that are not part of any batch');
    if (this.position < result.end || !this.isLast || before.isBase)
      throw this.damage(`it begins at position ${this.position}, but the previous file ends at ${result.end}`);
    const { safe } = this.findValidBatches(this.offset);
    if (safe > result.end)
      throw new DamageError(
        before.path,
        result.endOffset,
        `it ends at position ${result.end}, but ${safe} was on stable storage`,
      );
  }

  private firstLine(): void {
    const { result, shards } = this;
    if (this.isLast && !this.file.isBase && result.end >= 0 && this.isUnbegun()) {
      result.unbegun = true;
      this.position = result.end;
      this.offset = 0;
      return;
    }
    const outcome = parseFileLine(this.window.view(0, MAX_FILE_LINE_BYTES));
    if ('errorText' in outcome) throw this.damage(outcome.errorText);
    const { line, bytes } = outcome;
    if (line.shard !== result.shard || line.shards !== shards)
      throw this.damage(
        `it belongs to shard ${line.shard} of ${line.shards}, expected shard ${result.shard} of ${shards}`,
      );
    if (!this.file.isBase && result.end < 0) {
      // A manifest lists an increment as the first one only after its first line has been synced.
      result.safe = line.start;
      result.syncedBytes[this.index] = bytes;
    }
    this.salt = line.salt;
    this.position = line.start;
    this.offset = bytes;
  }

  /**
   * Returns true if the manifest lists the file, but not even its first line reached the disk. No record in it can have
   * been durable then.
   */
  private isUnbegun(): boolean {
    const { size } = this.window;
    const head = this.window.view(0, Math.min(MAX_FILE_LINE_BYTES, size));
    return head.every((byte) => byte === 0) || (size < MAX_FILE_LINE_BYTES && !head.includes('\n'));
  }

  /**
   * Verifies and consumes the batch at `offset`. Returns false at a torn tail, and throws DamageError for corruption.
   */
  private batch(): boolean {
    const header = parseHeader(this.window.view(this.offset, MAX_HEADER_BYTES), 0, MAX_HEADER_BYTES);
    const errorText = this.errorOf(header);
    if (errorText !== '') {
      if (this.isTornTail()) return false;
      throw this.damage(errorText);
    }
    this.take(header!);
    return true;
  }

  private errorOf(header: BatchHeader | null): string {
    if (header === null) return 'there is no batch header';
    if (header.shard !== this.result.shard) return `a batch belongs to another shard (${header.shard})`;
    if (header.end - header.bytes !== this.position)
      return `a batch starts at position ${header.end - header.bytes}, expected ${this.position}`;
    if (!this.checks(this.offset, header)) return 'the checksum of a batch is wrong';
    return '';
  }

  /** Returns true if the batch at `offset` is complete, with the right checksum. */
  private checks(offset: number, header: BatchHeader): boolean {
    if (offset + header.lineBytes + header.bytes > this.window.size) return false;
    let crc = headerCrc(this.window.view(offset, header.fieldsBytes), 0, header.fieldsBytes, this.salt);
    const end = offset + header.lineBytes + header.bytes;
    for (let at = offset + header.lineBytes; at < end;) {
      const piece = this.window.view(at, end - at);
      if (piece.length === 0) return false;
      crc = crc32(piece, crc);
      at += piece.length;
    }
    return crc === header.crc;
  }

  private take(header: BatchHeader): void {
    const { result } = this;
    const dataOffset = this.offset + header.lineBytes;
    if (!this.file.isBase) {
      if (header.safe > result.safe) this.raiseSafe(header.safe);
      this.takeLinks(header);
    }
    this.sealed = header.bytes === 0 && header.safe === header.end;
    this.position = header.end;
    this.offset = dataOffset + header.bytes;
    if (this.file.isBase || header.bytes === 0 || this.offset < this.checkpointOffset + THRESHOLDS.scanCheckpointBytes)
      return;
    this.checkpointOffset = this.offset;
    this.checkpoints.push({ position: this.position, file: this.index, offset: this.offset });
  }

  /** Adds the batch to the last range, or begins a range if the batch has links. */
  private takeLinks(header: BatchHeader): void {
    const { ranges } = this.result;
    if (this.rangeSpace === 0 || ranges.length === 0) {
      if (header.links.length === 0 && header.mark < 0) return;
      const required = new Array<number>(this.shards).fill(0);
      ranges.push({ start: this.position, end: header.end, file: this.index, offset: this.offset, required });
      this.rangeSpace = THRESHOLDS.batchesPerRange;
    }
    const range = ranges[ranges.length - 1];
    if (!addLinks(range.required, this.window, this.offset, header))
      throw this.damage('a batch has an invalid reference to another shard');
    range.end = header.end;
    this.rangeSpace--;
  }

  /**
   * Advances `safe`, and folds the ranges before it into `required`. Batches before a durable position are never
   * dropped, so only their links are needed.
   */
  private raiseSafe(safe: number): void {
    const { ranges, required } = this.result;
    this.result.safe = safe;
    let folded = 0;
    for (; folded < ranges.length && ranges[folded].end <= safe; folded++)
      for (const [shard, end] of ranges[folded].required.entries()) required[shard] = Math.max(required[shard], end);
    if (folded > 0) ranges.splice(0, folded);
    const { checkpoints } = this;
    let passed = 0;
    for (; passed < checkpoints.length && checkpoints[passed].position <= safe; passed++)
      this.result.syncedBytes[checkpoints[passed].file] = checkpoints[passed].offset;
    if (passed > 0) checkpoints.splice(0, passed);
  }

  /** Returns true if the invalid batch at `offset` is the torn end of the last write. */
  private isTornTail(): boolean {
    if (!this.mayBeTorn) return false;
    const { firstValid, safe } = this.findValidBatches(this.offset + 1);
    if (safe > this.position) return false;
    return firstValid < 0 || this.hasLostSector(this.offset, firstValid);
  }

  /**
   * Searches for valid batches from `offset` on. Returns the offset of the first one (-1 if there is none), and the
   * greatest durable position recorded so far or in those batches.
   */
  private findValidBatches(offset: number): { firstValid: number; safe: number } {
    let firstValid = -1;
    let { safe } = this.result;
    for (let at = this.nextHeaderOffset(offset); at >= 0; at = this.nextHeaderOffset(at + 1)) {
      const header = parseHeader(this.window.view(at, MAX_HEADER_BYTES), 0, MAX_HEADER_BYTES);
      if (header === null || header.shard !== this.result.shard || header.end - header.bytes < this.position) continue;
      if (!this.checks(at, header)) continue;
      if (firstValid < 0) firstValid = at;
      safe = Math.max(safe, header.safe);
      at += header.lineBytes + header.bytes - 1;
    }
    return { firstValid, safe };
  }

  /** Returns the offset of the next header from `offset` on, or -1 if there is none. */
  private nextHeaderOffset(offset: number): number {
    while (offset < this.window.size) {
      const piece = this.window.view(offset, 64 * 1024);
      const found = piece.indexOf(HEADER_WORD, 0, 'latin1');
      if (found >= 0) return offset + found;
      if (piece.length < HEADER_WORD.length) return -1;
      offset += piece.length - HEADER_WORD.length + 1;
    }
    return -1;
  }

  private hasLostSector(from: number, to: number): boolean {
    const next = (Math.floor(from / SECTOR_BYTES) + 1) * SECTOR_BYTES;
    // In the first sector, only the bytes of the range must be zero. Those before it were synced earlier or restored
    // from the commit log, and those after it can have been appended after a failed fsync had dropped the page.
    if (this.window.view(from, Math.min(next, to) - from).every((byte) => byte === 0)) return true;
    for (let at = next; at + SECTOR_BYTES <= to; at += SECTOR_BYTES)
      if (this.window.view(at, SECTOR_BYTES).equals(ZEROS)) return true;
    return false;
  }

  private damage(errorText: string): DamageError {
    return new DamageError(this.file.path, this.offset, errorText);
  }
}
