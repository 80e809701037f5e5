/**
 * Serializes a value as a sequence of *parts*, and reads such a sequence, so that no buffer has to hold the whole
 * value. The concatenated parts are the RDB type and the RDB value. A part may end at any byte.
 */
import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { DamagedRdbError, RdbReader } from '../../types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { Structure, StructureWriter } from '../data-type.ts';
import { dataTypeOf } from '../data-type-table.ts';
import { TYPE_STRING } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';
import { EXACT_DIALECT } from './dialects.ts';
import { RDB_TYPE } from './rdb-types.ts';

const NO_BYTES = Buffer.alloc(0);

/**
 * The parts of one value. Each part is valid until the next is requested. The caller must hold the shard's latch for
 * each request, and the value must neither change nor move in between. A request throws if there is no memory to
 * buffer a long element.
 */
export type Parts = Generator<Buffer, void, void>;

/** Returns the parts of the value of entry `h`. */
export function partsOfKey(ks: Keyspace, h: Handle): Parts {
  const type = ks.typeOf(h);
  if (type !== TYPE_STRING) return partsOfStructure(ks, type, { root: ks.structure(h), encoding: ks.encodingOf(h) });
  ks.keptValue(h);
  return partsOfString(ks.vBuf.subarray(ks.vStart, ks.vEnd));
}

/** Returns the parts of a string value, without copying its bytes. */
export function* partsOfString(bytes: Buffer): Parts {
  const out = new RdbWriter();
  out.byte(RDB_TYPE.string);
  out.length(bytes.length);
  yield* slices(out.buf, out.pos);
  yield* slices(bytes, bytes.length);
}

/** Returns the parts of a structure in `ks`, which need not belong to a key. */
export function* partsOfStructure(ks: Keyspace, type: number, { root, encoding }: Structure): Parts {
  const out = new RdbWriter();
  out.packs = false;
  const writer = dataTypeOf(type).writer(new LiveView(ks.arena), out);
  // The RDB type is a part of its own, so that requesting the first part cannot fail.
  yield Buffer.of(writer.rdbType(root, encoding, EXACT_DIALECT));
  let hasMore = writer.begin(root, encoding, EXACT_DIALECT, null);
  do {
    hasMore &&= fillPart(writer, out);
    yield* slices(out.buf, out.pos);
    out.pos = 0;
  } while (hasMore);
}

/** Writes the elements of one part. Returns true if more remain. */
function fillPart(writer: StructureWriter, out: RdbWriter): boolean {
  while (out.pos < THRESHOLDS.minPartBytes) if (!writer.step(1)) return false;
  return true;
}

function* slices(buf: Buffer, end: number): Parts {
  for (let at = 0; at < end; at += THRESHOLDS.maxPartBytes)
    yield buf.subarray(at, Math.min(at + THRESHOLDS.maxPartBytes, end));
}

/** An RdbReader that requests parts as it needs them. It trusts lengths, so the parts must not come from a client. */
export class PartsReader extends RdbReader {
  override allowsRepeatedFields = true;
  private readonly parts: Parts;
  /** The bytes of the last part that follow `buf`. */
  private rest: Buffer = NO_BYTES;
  /** The buffer for an element that spans parts. */
  private joined: Buffer = NO_BYTES;
  /** The number of bytes before buf[0]. */
  private base = 0;

  constructor(parts: Parts) {
    super(NO_BYTES, 0, 0);
    this.parts = parts;
  }

  override get offset(): number {
    return this.base + this.pos;
  }

  override need(bytes: number): void {
    if (this.pos + bytes <= this.end) return;
    if (this.pos === this.end) this.moveTo(this.take(Number.POSITIVE_INFINITY));
    if (this.pos + bytes <= this.end) return;
    if (this.joined.length < bytes) this.joined = newBuffer(bytes);
    const joined = this.joined.subarray(0, bytes);
    let filled = this.buf.copy(joined, 0, this.pos, this.end);
    while (filled < bytes) filled += this.take(bytes - filled).copy(joined, filled);
    this.moveTo(joined);
  }

  protected override checkLength(): void {}

  private moveTo(buf: Buffer): void {
    this.base += this.pos;
    this.buf = buf;
    this.pos = 0;
    this.end = buf.length;
  }

  /** Returns up to `maxBytes` of the bytes that follow. */
  private take(maxBytes: number): Buffer {
    const part = this.rest.length > 0 ? this.rest : this.parts.next().value;
    if (!part) throw new DamagedRdbError('unexpected end');
    this.rest = part.subarray(maxBytes);
    return part.subarray(0, maxBytes);
  }
}
