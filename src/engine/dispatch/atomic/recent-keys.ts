/**
 * Caches the hash and shard of keys that scripts have used recently. A script declares a key and then uses it several
 * times, and the scripts of a job queue use the same keys for every job. Comparing a key is faster than computing its
 * hash and slot.
 *
 *   an entry, Int32:   length │ hash │ shard │ the last four bytes │ the bytes before them, in words
 */
import { LastView } from '../../../../native-free-shm/bytes.ts';
import type { Args } from '../../../resp/args.ts';
import type { ShardRouter } from '../shard-router.ts';

const INDEX_BITS = 6;
const ENTRY_WORDS = 16;
const LENGTH = 0;
const HASH = 1;
const SHARD = 2;
const LAST = 3;
const BYTES = 4;
const MAX_BYTES = (ENTRY_WORDS - LAST) * 4;

/** One thread's direct-mapped cache. Keys shorter than 4 bytes or longer than MAX_BYTES bypass it. */
export class RecentKeys {
  private readonly router: Pick<ShardRouter, 'locateAhead'>;
  private readonly words = new Int32Array(ENTRY_WORDS << INDEX_BITS);
  private readonly views = new LastView();

  constructor(router: Pick<ShardRouter, 'locateAhead'>) {
    this.router = router;
  }

  /** Works like ShardRouter.locateAhead for an argument that exists. */
  locate(args: Args, arg: number): number {
    const start = args.starts[arg];
    const length = args.ends[arg] - start;
    if (length < 4 || length > MAX_BYTES) return this.router.locateAhead(args, arg);
    const { words } = this;
    const view = this.views.of(args.buf);
    const end = start + length - 4;
    const last = view.getInt32(end, true);
    const entry = (Math.imul(last ^ length, 0x9e3779b1) >>> (32 - INDEX_BITS)) * ENTRY_WORDS;
    let difference = (words[entry + LENGTH] ^ length) | (words[entry + LAST] ^ last);
    // A single loop compares the key with the cache entry and overwrites the entry.
    for (let at = start, to = entry + BYTES; at < end; at += 4, to++) {
      const word = view.getInt32(at, true);
      difference |= words[to] ^ word;
      words[to] = word;
    }
    if (difference !== 0) {
      words[entry + LENGTH] = length;
      words[entry + LAST] = last;
      words[entry + SHARD] = this.router.locateAhead(args, arg);
      words[entry + HASH] = args.keyHash;
    }
    args.located = arg;
    args.keyHash = words[entry + HASH];
    return (args.keyShard = words[entry + SHARD]);
  }
}
