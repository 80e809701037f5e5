/** The name of a script: the SHA1 of its source. */
import { createHash } from 'node:crypto';
import type { Args } from '../../resp/args.ts';

/** 40 hexadecimal digits, lower case. */
export function scriptSha(source: Uint8Array): string {
  return createHash('sha1').update(source).digest('hex');
}

/** Argument `i` in lower case. It is empty if it has not the length of a SHA1, so that no long argument is copied to the heap. */
export function shaOfArgument(args: Args, i: number): string {
  return args.length(i) === 40 ? args.text(i).toLowerCase() : '';
}
