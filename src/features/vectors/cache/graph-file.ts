/**
 * The file of one saved HNSW graph. The file contains no vectors and no names: a node is identified by the fingerprint
 * of its vector (row-layout.ts). All numbers are little-endian 32-bit words.
 *
 *   file     header frame | node frames | list frames
 *   frame    | words … | CRC-32 of the words of this frame and of all earlier frames |
 *   header   the words of HEADER, then the fingerprints of SAMPLES evenly spaced nodes
 *   node     | fingerprint, two words | level |
 *   lists    for each node 2 × M links of layer 0, then M links for each higher layer
 *   link     0 if unused, STALE_LINK, or the number of a node + 1
 *
 * A frame covers `nodesPerFrame` nodes, so the reader can compute the length of each frame.
 */

import { crc32 } from 'node:zlib';
import type { PooledFiles } from '../../../env/file-system.ts';
import { MAX_LEVEL } from '../graph-layout.ts';

export const HEADER = {
  magic: 0,
  /** The index in METRICS. */
  metric: 1,
  dimensions: 2,
  m: 3,
  efConstruction: 4,
  nodes: 5,
  /** The number of removed nodes whose incoming links were not repaired yet. */
  lost: 6,
  samples: 7,
} as const;
/** "SKG1". Another format needs another value; files with an unknown value are discarded. */
export const MAGIC = 0x31474b53;
export const SAMPLES = 32;
export const HEADER_WORDS = HEADER.samples + 2 * SAMPLES;
export const NODE_WORDS = 3;
/** A link to a row that was removed or replaced. The repair sweep counts such links, so they are not dropped. */
export const STALE_LINK = -1;

/** The lists of one frame are copied under one acquisition of the latch, which takes about 0.3 ms for this size. */
const LIST_WORDS_PER_FRAME = 32_768;
/**
 * The file is synced after this many bytes, which prevents a burst of dirty pages that would delay the fsync of the
 * AOF. The end of a file is not synced: a power failure can only truncate the file, which the reader detects.
 */
const SYNC_BYTES = 8 * 2 ** 20;

/** Returns the number of nodes in each frame but the last of a section. */
export function nodesPerFrame(m: number): number {
  return Math.floor(LIST_WORDS_PER_FRAME / (2 * m));
}

/** Returns the number of words in all lists of a node. */
export function listWordsOf(m: number, level: number): number {
  return (2 + level) * m;
}

/** The file is truncated, has a wrong checksum, or contains a value that the writer cannot produce. */
export class DamagedGraphError extends Error {}

/** Reads or writes the frames of an open file in order, in the thread pool. All methods throw system errors. */
export class GraphFile {
  /** The number of bytes that were read or written. */
  position = 0;
  private readonly files: PooledFiles;
  private readonly fd: number;
  private checksum = 0;
  private syncedPosition = 0;
  /** Large enough for any frame with its checksum. */
  private readonly words = new Int32Array((LIST_WORDS_PER_FRAME * (2 + MAX_LEVEL)) / 2 + 1);
  private readonly bytes = new Uint8Array(this.words.buffer);

  constructor(files: PooledFiles, fd: number) {
    this.files = files;
    this.fd = fd;
  }

  /**
   * Calls `fill`, which stores the words of the next frame and returns their number, and then appends the frame to the
   * file.
   */
  async writeFrame(fill: (words: Int32Array) => number | Promise<number>): Promise<void> {
    const count = await fill(this.words);
    this.words[count] = this.extendChecksum(count);
    for (let done = 0, length = 4 * (count + 1); done < length;) {
      const bytesWritten = await this.files.writeAt(this.fd, this.bytes, done, length - done, this.position);
      done += bytesWritten;
      this.position += bytesWritten;
    }
    if (this.position - this.syncedPosition < SYNC_BYTES) return;
    await this.files.syncData(this.fd);
    this.syncedPosition = this.position;
  }

  /** Returns the `count` words of the next frame, which are valid until the next call. Throws DamagedGraphError. */
  async readFrame(count: number): Promise<Int32Array> {
    for (let done = 0, length = 4 * (count + 1); done < length;) {
      const bytesRead = await this.files.readAt(this.fd, this.bytes, done, length - done, this.position);
      if (bytesRead === 0) throw new DamagedGraphError('the file is truncated');
      done += bytesRead;
      this.position += bytesRead;
    }
    if (this.extendChecksum(count) !== this.words[count]) throw new DamagedGraphError('a checksum is wrong');
    return this.words.subarray(0, count);
  }

  /** Reads the first frame, and returns a copy of it. Throws DamagedGraphError. */
  async readHeader(): Promise<Int32Array> {
    const header = (await this.readFrame(HEADER_WORDS)).slice();
    if (header[HEADER.magic] !== MAGIC) throw new DamagedGraphError('the format is unknown');
    if (header[HEADER.nodes] < 1 || header[HEADER.lost] < 0) throw new DamagedGraphError('the header is invalid');
    return header;
  }

  private extendChecksum(count: number): number {
    this.checksum = crc32(this.bytes.subarray(0, 4 * count), this.checksum);
    return this.checksum | 0;
  }
}
