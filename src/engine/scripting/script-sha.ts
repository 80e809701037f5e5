/** The name of a script: the SHA1 of its source. */
import { createHash } from 'node:crypto';
import { equalBytes } from '../../../native-free-shm/bytes.ts';
import type { Args } from '../../resp/args.ts';

const RECENT_SOURCES = 64;
const MAX_RECENT_BYTES = 32 * 1024;

/** Returns the SHA1 as 40 hexadecimal digits in lower case. */
export function scriptSha(source: Uint8Array): string {
  return createHash('sha1').update(source).digest('hex');
}

/**
 * Returns argument `i` in lower case, or '' if it does not have the length of a SHA1. So no long argument is copied to
 * the heap.
 */
export function shaOfArgument(args: Args, i: number): string {
  return args.length(i) === 40 ? args.text(i).toLowerCase() : '';
}

/**
 * Knows the SHA1 of the sources that EVAL has brought lately. Some clients send the same one with every call, and
 * hashing it costs half as much as running a short script.
 */
export class RecentShas {
  /** A source has one place, which its length decides. */
  private readonly recent = new Array<{ source: Buffer; sha: string } | null>(RECENT_SOURCES).fill(null);

  /** Returns `scriptSha` of buf[start, end). */
  of(buf: Buffer, start: number, end: number): string {
    const length = end - start;
    const known = this.recent[length % RECENT_SOURCES];
    if (known?.source.length === length && equalBytes(known.source, 0, buf, start, length)) return known.sha;
    const source = buf.subarray(start, end);
    const sha = scriptSha(source);
    if (length <= MAX_RECENT_BYTES) this.recent[length % RECENT_SOURCES] = { source: Buffer.from(source), sha };
    return sha;
  }
}
