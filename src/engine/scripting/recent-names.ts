/**
 * Caches the names of the scripts that EVALSHA has called lately. Finding one by its bytes is faster than making a
 * string of them.
 */
import type { Args } from '../../resp/args.ts';

/** The number of entries, a power of two. */
const CAPACITY = 64;

/** A small cache from the bytes of a SHA1 to its string. A name replaces the one that has the same index. */
export class RecentNames {
  private readonly bytes: (Buffer | null)[] = new Array(CAPACITY).fill(null);
  private readonly names: string[] = new Array(CAPACITY).fill('');

  /** Returns argument `i`, a SHA1 with 40 digits, in lower case. */
  nameOf(args: Args, i: number): string {
    const { buf } = args;
    const start = args.starts[i];
    const index = (buf[start] * 7 + buf[start + 1] * 31 + buf[start + 2]) & (CAPACITY - 1);
    const known = this.bytes[index];
    if (known !== null && args.equals(i, known)) return this.names[index];
    this.bytes[index] = args.bytes(i);
    return (this.names[index] = args.text(i).toLowerCase());
  }
}
