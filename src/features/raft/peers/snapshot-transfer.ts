/**
 * Transfers a snapshot file (InstallSnapshot) over a dedicated connection. The file is read, written and synced in the
 * thread pool, so heartbeats continue.
 *
 *   sender: offer and length ─► chunks, each acknowledged once written ─► checksum ─► receiver: synced
 */
import { crc32 } from 'node:zlib';
import { type FileSystem, writeAllInPool } from '../../../env/file-system.ts';
import { OPEN } from '../../../env/files.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { Crc64 } from '../../../storage/types/encodings/crc64.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { SnapshotOffer } from '../core/raft-types.ts';
import { FRAME, type FrameSocket } from './frame-socket.ts';

const RDB_SUM_BYTES = 8;

export interface SnapshotNotice {
  readonly region: number;
  readonly offer: SnapshotOffer;
  readonly bytes: number;
}

/** Yields the chunks of an open file. They share one buffer, so each is valid only until the next is requested. */
async function* chunksOf({ inPool }: FileSystem, fd: number): AsyncGenerator<Buffer> {
  const buffer = Buffer.allocUnsafe(FEATURE_THRESHOLDS.raftFragmentBytes);
  for (let position = 0; ;) {
    const length = await inPool.readAt(fd, buffer, 0, buffer.length, position);
    if (length === 0) return;
    position += length;
    yield buffer.subarray(0, length);
  }
}

/**
 * Yields the chunks of an RDB file, then throws DamageError if its checksum is wrong. Otherwise the receiver would
 * replace its own files with a snapshot that it cannot load.
 */
async function* verifiedChunks(file: AsyncIterable<Buffer>, path: string): AsyncGenerator<Buffer> {
  const crc = new Crc64();
  let end = Buffer.alloc(0);
  for await (const piece of file) {
    crc.update(piece, 0, piece.length);
    end = Buffer.concat([end, piece.subarray(-RDB_SUM_BYTES)]).subarray(-RDB_SUM_BYTES);
    yield piece;
  }
  // The CRC of data followed by its own CRC is 0. With `rdbchecksum no`, the file ends with zeros instead.
  const fits = (crc.low | crc.high) === 0 || end.every((byte) => byte === 0);
  if (!fits || end.length < RDB_SUM_BYTES) throw new DamageError(path, 0, 'the checksum is wrong', 'Check the disk.');
}

/**
 * Sends the snapshot at `path`. It opens the file before it returns, so the file may be removed during the transfer.
 */
export async function sendSnapshot(
  files: FileSystem,
  dial: () => Promise<FrameSocket>,
  region: number,
  offer: SnapshotOffer,
  path: string,
): Promise<void> {
  const fd = files.open(path, OPEN.read);
  let frames: FrameSocket | undefined;
  try {
    frames = await dial();
    frames.sendJson({ region, offer, bytes: files.size(fd) } satisfies SnapshotNotice);
    let sum = 0;
    let unconfirmed = 0;
    for await (const piece of verifiedChunks(chunksOf(files, fd), path)) {
      sum = crc32(piece, sum);
      frames.send(FRAME.piece, [piece], piece.length);
      if (unconfirmed < FEATURE_THRESHOLDS.raftSnapshotWindow) unconfirmed++;
      else await frames.nextJson();
    }
    frames.sendJson({ sum });
    for (let answers = unconfirmed + 1; answers > 0; answers--) await frames.nextJson();
  } finally {
    frames?.close();
    // The descriptor is released even if close fails.
    files.inPool.close(fd).catch(() => {});
  }
}

/**
 * Receives, writes and syncs the file announced by a SnapshotNotice. The caller must send the final response, or remove
 * the file on failure.
 */
export async function receiveSnapshotFile(
  files: FileSystem,
  frames: FrameSocket,
  bytes: number,
  path: string,
): Promise<void> {
  const { inPool } = files;
  const fd = await inPool.open(path, OPEN.create);
  try {
    let sum = 0;
    for (let written = 0, pieces = 1; written < bytes; pieces++) {
      const piece = await frames.next(FRAME.piece);
      sum = crc32(piece, sum);
      await writeAllInPool(files, fd, piece, written);
      if (pieces % FEATURE_THRESHOLDS.raftSnapshotChunksPerSync === 0) await inPool.syncData(fd);
      frames.sendJson({ written: (written += piece.length) });
    }
    if ((await frames.nextJson<{ sum: number }>()).sum !== sum)
      throw new Error('the checksum of the snapshot is wrong');
    await inPool.syncData(fd);
  } finally {
    await inPool.close(fd);
  }
}
