/**
 * The format of a receipt: a record that changes no data, and contains replies of a relay link. The replies of a link
 * are numbered from 0; pushes do not count.
 *
 *   RECEIPT link [number replies]… number reply
 *
 * `link` begins with the id of the client's member and a colon. The last pair is the reply of the request that wrote
 * the receipt, or empty if that request has no reply yet. The other pairs are earlier replies: the number of the first,
 * and their concatenated bytes.
 */

import { reused } from '../../../env/module-state.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { parseInteger } from '../../../resp/numbers.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { NodeId } from '../core/raft-types.ts';
import { afterProgress, type OnSlice } from '../long-work.ts';

export const RECEIPT = 'RECEIPT';
/** Replaces the last number if the leader could not count the replies, because it has discarded some. */
export const UNCOUNTED = -1;

const NO_BYTES = Buffer.alloc(0);
// These are reused, because V8 discards code that was optimized for a class once its last instance is collected.
const reader = reused(new RequestReader());
const parsed = reused(new Args());
reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;

/** Returns how the ids of a member's links begin. */
export function linkPrefix(member: NodeId): string {
  return `${member}:`;
}

/** Returns the member that has opened a link. */
export function memberOfLink(link: string): NodeId {
  return Number.parseInt(link, 10);
}

/** Returns true if a record is a receipt. */
export function isReceipt(args: Args): boolean {
  return args.count >= 4 && args.count % 2 === 0 && args.equalsIgnoreCase(0, 'receipt');
}

/** Returns the reply number in argument `i`. */
export function numberAt({ buf, starts, ends }: Args, i: number): number {
  return parseInteger(buf, starts[i], ends[i]);
}

/**
 * Calls `visit` for each receipt in `records`, with the range of the receipt. `args` is reused. Returns false if the
 * records are malformed, or if there is not enough memory for the arguments of a record.
 */
export function forEachReceipt(
  records: Buffer,
  visit: (args: Args, start: number, end: number) => void,
  onSlice?: OnSlice,
): boolean {
  let next = 0;
  try {
    for (let at = 0; at < records.length; at = next) {
      next = reader.read(records, at, records.length, parsed);
      if (next < 0) break;
      if (isReceipt(parsed)) visit(parsed, at, next);
      afterProgress(at, next, onSlice);
    }
  } catch (error) {
    if (!isAllocationFailure(error)) throw error;
    next = -1;
  }
  reader.forget();
  parsed.buf = NO_BYTES;
  parsed.shrink(0);
  return next >= 0;
}
