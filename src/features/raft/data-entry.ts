/**
 * The payload format of a `data` log entry. Numbers are little-endian. A part contains the records of one shard.
 *
 *   version (1 byte) │ the leader's unix ms (Float64) │ part │ part …          parts ascend by shard
 *   part:  shard (2 bytes) │ length (4 bytes) │ records as RESP commands       each part begins in database 0
 */

const VERSION = 1;
export const ENTRY_HEAD_BYTES = 9;
export const PART_HEAD_BYTES = 6;

export interface EntryPart {
  readonly shard: number;
  readonly records: Buffer;
}

/** Tells the operator how to skip a record in the Raft log that no member can apply. */
export const ADVICE_FOR_BAD_ENTRIES =
  'Stop all members, and run skein check --replay --fix <dir> on the one with the longest log. It skips the record, keeps the old ' +
  'files and makes that member a new group (docs/guide/raft.md, "When a log entry cannot be applied").';

/**
 * Thrown when a log entry cannot be applied. Later log entries depend on it, so the state machine is unusable
 * afterwards.
 */
export class BadEntryError extends Error {
  /** The offset of the bad record in the bytes of the log entry. */
  readonly offset: number;
  /** True if the log entry may be valid, and this node has lacked the memory for it. */
  readonly lacksMemory: boolean;

  constructor(message: string, offset = 0, lacksMemory = false) {
    super(message);
    this.offset = offset;
    this.lacksMemory = lacksMemory;
  }
}

/** Writes the version and the leader's time. Returns the offset after them. */
export function writeEntryHead(entry: Buffer, nowMs: number): number {
  entry[0] = VERSION;
  return entry.writeDoubleLE(nowMs, 1);
}

/** Writes the header of a part at the offset `at`. Returns the offset of the part's records. */
export function writePartHead(entry: Buffer, at: number, shard: number, length: number): number {
  return entry.writeUInt32LE(length, entry.writeUInt16LE(shard, at));
}

/** Returns the time at which the leader created the log entry, in Unix ms. */
export function timeOfEntry(entry: Buffer): number {
  return entry.readDoubleLE(1);
}

/**
 * Splits a log entry into its parts without copying the records. Throws BadEntryError if the log entry is malformed.
 */
export function partsOfEntry(entry: Buffer): EntryPart[] {
  if (entry.length < ENTRY_HEAD_BYTES || entry[0] !== VERSION)
    throw new BadEntryError('a log entry has an unknown format');
  const parts: EntryPart[] = [];
  for (let at = ENTRY_HEAD_BYTES, last = -1; at < entry.length;) {
    const start = at + PART_HEAD_BYTES;
    const end = start > entry.length ? start : start + entry.readUInt32LE(at + 2);
    if (end > entry.length || entry.readUInt16LE(at) <= last) throw new BadEntryError('a log entry has a damaged part');
    last = entry.readUInt16LE(at);
    parts.push({ shard: last, records: entry.subarray(start, end) });
    at = end;
  }
  return parts;
}
