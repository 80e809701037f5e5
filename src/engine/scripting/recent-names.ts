/** Names of the scripts that EVALSHA has called lately: to find one by its bytes takes less time than to make a string of them. */
import type { Args } from '../../resp/args.ts';

/** A power of two. */
const PLACES = 64;

export class RecentNames {
  private readonly bytes: (Buffer | null)[] = new Array(PLACES).fill(null);
  private readonly names: string[] = new Array(PLACES).fill('');

  /** Argument i, a SHA1 with 40 digits, in lower case. */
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
