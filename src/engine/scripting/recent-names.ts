/**
 * Caches the names of recently called scripts and functions. Comparing bytes is faster than creating a string from
 * them, and far faster than hashing the source that some clients send with every EVAL.
 */
import { equalBytes, equalByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import type { Args } from '../../resp/args.ts';

const INDEX_BITS = 6;
const MAX_KEPT_BYTES = 32 * 1024;

interface Entry {
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly name: string;
}

/** A small direct-mapped cache from the bytes of an argument to a name. */
export class RecentNames {
  private readonly entries = new Array<Entry | null>(1 << INDEX_BITS).fill(null);
  private readonly views = new LastView();
  private readonly nameOf: (bytes: Buffer) => string;

  /** The result of `nameOf` must depend on the bytes only. */
  constructor(nameOf: (bytes: Buffer) => string) {
    this.nameOf = nameOf;
  }

  /** Returns the name for argument `i`. */
  of(args: Args, i: number): string {
    const { buf } = args;
    const start = args.starts[i];
    const length = args.length(i);
    if (length === 0 || length > MAX_KEPT_BYTES) return this.nameOf(buf.subarray(start, start + length));
    const sample = (length << 16) ^ (buf[start + (length >> 1)] << 8) ^ buf[start + length - 1];
    const index = Math.imul(sample, 0x9e3779b1) >>> (32 - INDEX_BITS);
    const known = this.entries[index];
    if (known?.bytes.length === length && this.isAt(known, buf, start)) return known.name;
    const bytes = Buffer.from(buf.subarray(start, start + length));
    const name = this.nameOf(bytes);
    this.entries[index] = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, length), name };
    return name;
  }

  private isAt({ bytes, view }: Entry, buf: Buffer, start: number): boolean {
    const { length } = bytes;
    return length > MAX_VIEW_COPY
      ? equalBytes(bytes, 0, buf, start, length)
      : equalByView(view, 0, this.views.of(buf), start, length);
  }
}

/** Returns the bytes as a string in lower case, which is how SHA1s and functions are looked up. */
export function lowerCaseName(bytes: Buffer): string {
  return bytes.toString('latin1').toLowerCase();
}
