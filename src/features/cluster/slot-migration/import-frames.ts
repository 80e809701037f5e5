/** Reassembles the chunks that the source node sends into complete records. */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { NEED_MORE, RequestReader } from '../../../resp/request-reader.ts';
import { MigrationError } from './migration-job.ts';

/** The source sends no value over 1 GiB. The additional 32 MiB allow for the key and the command. */
const MAX_RECORD_BYTES = 2 ** 30 + 2 ** 25;

/** Returns a new reader that has no limit for the length of a value. */
export function recordReader(): RequestReader {
  const reader = new RequestReader();
  // Do not apply proto-max-bulk-len: the source has already accepted these values.
  reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  return reader;
}

/**
 * Buffers an incomplete last record until the next chunk arrives. `add` throws MigrationError for a malformed or
 * oversized record.
 */
export class ImportFrames {
  private readonly input = new ReplyWriter();
  private readonly reader = recordReader();
  private readonly args = new Args();

  get isInRecord(): boolean {
    return this.input.pos > 0;
  }

  /** Appends a chunk, and returns the records that are now complete in a newly allocated buffer. */
  add(piece: Uint8Array): Uint8Array {
    try {
      return this.join(piece);
    } catch (error) {
      throw isAllocationFailure(error) ? new MigrationError('Out of memory while receiving the migrated data') : error;
    }
  }

  private join(piece: Uint8Array): Uint8Array {
    const { input, reader } = this;
    input.raw(Buffer.from(piece.buffer, piece.byteOffset, piece.length), 0, piece.length);
    const { buf, pos } = input;
    let end = 0;
    while (end < pos) {
      const next = reader.read(buf, end, pos, this.args);
      if (next === NEED_MORE && reader.needBytes > MAX_RECORD_BYTES)
        throw new MigrationError('A record is larger than 1 GiB');
      if (next === NEED_MORE) break;
      if (next < 0) throw new MigrationError(reader.error);
      end = next;
    }
    const frames = newArray(Uint8Array, end);
    buf.copy(frames, 0, 0, end);
    if (end === 0) return frames;
    const rest = copyOf(buf, end, pos);
    input.rewind(0);
    input.raw(rest, 0, rest.length);
    return frames;
  }
}
