/** The name of a script: the SHA1 of its source. */
import { createHash } from 'node:crypto';
import type { Args } from '../../resp/args.ts';

/** Returns the SHA1 as 40 hexadecimal digits in lower case. */
export function scriptSha(source: Uint8Array): string {
  return createHash('sha1').update(source).digest('hex');
}

/**
 * Returns argument `i` in lower case, or '' if its length is not that of a SHA1 digest. The length check avoids copying
 * a long argument to the heap.
 */
export function shaOfArgument(args: Args, i: number): string {
  return args.length(i) === 40 ? args.text(i).toLowerCase() : '';
}
