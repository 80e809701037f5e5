/**
 * The bytes of a round of the kind `data`. Numbers are little-endian.
 *
 *   version (1 byte) │ the leader's unix ms (Float64) │ part │ part …          parts ascend by shard
 *   part:  shard (2 bytes) │ length (4 bytes) │ records as RESP commands       each part begins in database 0
 */

const VERSION = 1;
export const ROUND_HEAD_BYTES = 9;
export const PART_HEAD_BYTES = 6;

export interface RoundPart {
  readonly shard: number;
  readonly records: Buffer;
}

/** Thrown when a round cannot be applied. Later rounds build on it, so the data is of no use any more. */
export class BadRoundError extends Error {
  /** The offset of the bad record in the bytes of the round. */
  readonly offset: number;

  constructor(message: string, offset = 0) {
    super(message);
    this.offset = offset;
  }
}

/** Writes the version and the leader's time. Returns the offset after them. */
export function writeRoundHead(round: Buffer, nowMs: number): number {
  round[0] = VERSION;
  return round.writeDoubleLE(nowMs, 1);
}

/** Writes the header of a part at the offset `at`. Returns the offset of the part's records. */
export function writePartHead(round: Buffer, at: number, shard: number, length: number): number {
  return round.writeUInt32LE(length, round.writeUInt16LE(shard, at));
}

/** Returns the time at which the leader cut the round, in unix ms. */
export function timeOfRound(round: Buffer): number {
  return round.readDoubleLE(1);
}

/** Splits a round into its parts without copying the records. Throws BadRoundError if the round is malformed. */
export function partsOfRound(round: Buffer): RoundPart[] {
  if (round.length < ROUND_HEAD_BYTES || round[0] !== VERSION) throw new BadRoundError('a round has an unknown format');
  const parts: RoundPart[] = [];
  for (let at = ROUND_HEAD_BYTES, last = -1; at < round.length; ) {
    const start = at + PART_HEAD_BYTES;
    const end = start > round.length ? start : start + round.readUInt32LE(at + 2);
    if (end > round.length || round.readUInt16LE(at) <= last) throw new BadRoundError('a round has a damaged part');
    last = round.readUInt16LE(at);
    parts.push({ shard: last, records: round.subarray(start, end) });
    at = end;
  }
  return parts;
}
