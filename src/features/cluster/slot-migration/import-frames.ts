/** Joins the pieces that a source sends into whole records. */

import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { newArray } from '../../../../native-free-shm/system-room.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { NEED_MORE, RequestReader } from '../../../resp/request-reader.ts';
import { MigrationError } from './migration-job.ts';

/** A source sends no value over 1 GiB. The rest is for its key and the command. */
const MAX_RECORD_BYTES = 2 ** 30 + 2 ** 25;

/** Returns a new reader that has no limit for the length of a value. */
export function recordReader(): RequestReader {
  const reader = new RequestReader();
  // The source has accepted the values already.
  reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  return reader;
}

/** Keeps the incomplete last record between pieces. `add` throws MigrationError for a malformed or huge record. */
export class ImportFrames {
  private readonly input = new ReplyWriter();
  private readonly reader = recordReader();
  private readonly args = new Args();

  get isInRecord(): boolean {
    return this.input.pos > 0;
  }

  /** Returns the records that are complete now, in memory of their own. */
  add(piece: Uint8Array): Uint8Array {
    try {
      return this.join(piece);
    } catch (error) {
      throw isAllocationFailure(error) ? new MigrationError('The system has no memory for a record') : error;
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
