/** Caches the names of the scripts that EVALSHA has called lately. Finding one by its bytes is faster than making a string of them. */
import type { Args } from '../../resp/args.ts';

/** The number of entries, a power of two. */
const PLACES = 64;

/** A small cache from the bytes of a SHA1 to its string. A name replaces the one that has the same index. */
export class RecentNames {
  private readonly bytes: (Buffer | null)[] = new Array(PLACES).fill(null);
  private readonly names: string[] = new Array(PLACES).fill('');

  /** Returns argument `i`, a SHA1 with 40 digits, in lower case. */
  nameOf(args: Args, i: number): string {
    const { buf } = args;
    const start = args.starts[i];
    const place = (buf[start] * 7 + buf[start + 1] * 31 + buf[start + 2]) & (PLACES - 1);
    const known = this.bytes[place];
    if (known !== null && args.equals(i, known)) return this.names[place];
    this.bytes[place] = args.bytes(i);
    return (this.names[place] = args.text(i).toLowerCase());
  }
}
