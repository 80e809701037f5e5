/**
 * Reads the flush log (src/storage/journal/flush-log.ts) after a crash, and finds the bytes that its filing has not
 * written. They are only ever appended, so the result is a state that the crash could also have left.
 */
import { crc32 } from 'node:zlib';
import { type Files, OPEN, readFully, withFile } from '../../env/files.ts';
import {
  type BatchLink,
  headerCrc,
  MAX_HEADER_BYTES,
  writeHeaderCrc,
  writeHeaderFields,
} from '../journal/batch-header.ts';
import { FIELD_BYTES, MEMBER, ORIGIN, PASS_MAGIC, SHARD_ORIGIN } from '../journal/flush-log.ts';
import { NO_ANCHOR } from '../journal/journal-memory.ts';

/** Bytes that belong at the end of a journal file, which is at `offset`. */
export interface MissingTail {
  readonly path: string;
  readonly offset: number;
  readonly bytes: Buffer;
}

/** A shard when the pass began. */
interface ShardOrigin {
  readonly salt: number;
  readonly fileBytes: number;
  readonly position: number;
  readonly safe: number;
}

/**
 * Returns what the last increments of the shards lack of the last pass in `log`. That is nothing if any of them is not
 * at a stage of the pass's filing: then later flushes or files have followed, or a power loss has taken earlier
 * flushes. Throws system errors.
 */
export function missingTails(
  files: Files,
  log: Buffer,
  increments: readonly ({ path: string; salt: number } | undefined)[],
): MissingTail[] {
  const [origin, ...entries] = sectionsOf(log);
  if (origin?.length !== ORIGIN.shards + increments.length * SHARD_ORIGIN.bytes) return [];
  const shards = increments.map((_, shard) => shardOriginOf(origin, shard));
  if (!increments.every((own, shard) => own !== undefined && (own.salt | 0) === shards[shard].salt)) return [];
  const anchor = { shard: origin.readInt32LE(ORIGIN.anchorShard), end: origin.readDoubleLE(ORIGIN.anchorEnd) };
  // The last entry can be whole although its write has failed. The filing then omits it.
  for (const filed of [entries, entries.slice(0, -1)]) {
    const batches = batchesOf(shards, anchor, filed);
    const tails = batches.map((batch, shard) => tailOf(files, increments[shard]!.path, shards[shard].fileBytes, batch));
    if (tails.every((tail) => tail !== null)) return tails.filter(({ bytes }) => bytes.length > 0);
  }
  return [];
}

/** Returns the contents of the sections up to the first invalid one, which is torn or belongs to an earlier pass. */
function sectionsOf(log: Buffer): Buffer[] {
  const sections: Buffer[] = [];
  if (!log.subarray(0, PASS_MAGIC.length).equals(PASS_MAGIC)) return sections;
  for (let at = PASS_MAGIC.length, crc = 0; at + FIELD_BYTES <= log.length;) {
    const end = at + FIELD_BYTES + log.readUInt32LE(at);
    if (end + FIELD_BYTES > log.length) break;
    crc = crc32(log.subarray(at, end), crc);
    if (crc !== log.readUInt32LE(end)) break;
    sections.push(log.subarray(at + FIELD_BYTES, end));
    at = end + FIELD_BYTES;
  }
  return sections;
}

function shardOriginOf(origin: Buffer, shard: number): ShardOrigin {
  const at = ORIGIN.shards + shard * SHARD_ORIGIN.bytes;
  return {
    salt: origin.readInt32LE(at + SHARD_ORIGIN.salt),
    fileBytes: origin.readDoubleLE(at + SHARD_ORIGIN.fileBytes),
    position: origin.readDoubleLE(at + SHARD_ORIGIN.position),
    safe: origin.readDoubleLE(at + SHARD_ORIGIN.safe),
  };
}

/** Returns the batch that the filing of these entries writes for each shard, or no bytes (joint-flush.ts). */
function batchesOf(shards: readonly ShardOrigin[], anchor: BatchLink, entries: readonly Buffer[]): Buffer[] {
  const parts = shards.map((): Buffer[] => []);
  for (const entry of entries)
    for (let at = 0; at < entry.length;) {
      const end = at + MEMBER.bytes + entry.readUInt32LE(at + MEMBER.length);
      parts[entry[at + MEMBER.shard]].push(entry.subarray(at + MEMBER.bytes, end));
      at = end;
    }
  const batches: Buffer[] = parts.map((own) => Buffer.concat(own));
  const ring = shards
    .map(({ position }, shard) => ({ shard, end: position + batches[shard].length }))
    .filter(({ shard }) => batches[shard].length > 0);
  const linksAnchor = anchor.shard !== NO_ANCHOR && !ring.some(({ shard }) => shard === anchor.shard);
  for (const [index, { shard, end }] of ring.entries()) {
    const [{ salt, safe }, records, header] = [shards[shard], batches[shard], Buffer.alloc(MAX_HEADER_BYTES)];
    const next = ring.length > 1 ? ring[(index + 1) % ring.length] : null;
    const previous = index === 0 && linksAnchor ? anchor : null;
    const fieldsEnd = writeHeaderFields(header, shard, end, records.length, safe, next, previous);
    const lineBytes = writeHeaderCrc(header, fieldsEnd, crc32(records, headerCrc(header, 0, fieldsEnd, salt)));
    batches[shard] = Buffer.concat([header.subarray(0, lineBytes), records]);
  }
  return batches;
}

/** Returns the part of `batch` that a file lacks. Returns null unless it has just a prefix of it after `offset`. */
function tailOf(files: Files, path: string, offset: number, batch: Buffer): MissingTail | null {
  return withFile(files, path, OPEN.read, (fd) => {
    const length = files.size(fd) - offset;
    if (length < 0 || length > batch.length) return null;
    const present = Buffer.alloc(length);
    readFully(files, fd, present, length, offset);
    if (!present.equals(batch.subarray(0, length))) return null;
    return { path, offset: offset + length, bytes: batch.subarray(length) };
  });
}

/** Returns a view of `files` for reading, with the tails appended. It lets a tool leave a data set unchanged. */
export function withTails(files: Files, tails: readonly MissingTail[]): Files {
  const opened = new Map<number, MissingTail | undefined>();
  return {
    ...files,
    open(path, mode, rights) {
      const fd = files.open(path, mode, rights);
      opened.set(
        fd,
        tails.find((tail) => tail.path === path),
      );
      return fd;
    },
    size: (fd) => files.size(fd) + (opened.get(fd)?.bytes.length ?? 0),
    readAt(fd, buf, offset, length, position) {
      const tail = opened.get(fd);
      if (tail === undefined || position < tail.offset) return files.readAt(fd, buf, offset, length, position);
      return tail.bytes.subarray(position - tail.offset).copy(buf, offset, 0, length);
    },
  };
}
