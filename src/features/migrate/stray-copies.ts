/**
 * After a timeout or a broken connection, a key may exist on both nodes. If a client then deleted the key on the
 * source, ASK would redirect later requests to the stale copy. So the target's copy is deleted before the key is
 * unlocked.
 */

import { type RespLink, RespLinkError } from '../../server/net/outgoing/resp-link.ts';
import type { KeyMoveRequest } from './key-move.ts';
import type { LinkCache } from './link-cache.ts';

/**
 * How long the keys stay locked for an unresponsive target after MIGRATE's own timeout. It applies twice: to the
 * outstanding replies, and to the deletion of the copies.
 */
export const STRAY_TIMEOUT_MS = 5000;

/**
 * Deletes the target's copies of `keys`, as long as `isMigrating` confirms that this node's keys are authoritative.
 * Returns the reason why copies may remain, or null.
 */
export async function removeStrayCopies(
  links: LinkCache,
  order: KeyMoveRequest,
  keys: readonly Buffer[],
  isMigrating: () => boolean,
): Promise<string | null> {
  try {
    const link = await links.open({ ...order, timeoutMs: STRAY_TIMEOUT_MS });
    if (typeof link === 'string') return link.slice(1);
    return await removeEach(link, keys, isMigrating).finally(() => {
      // Close the link so that it is not reused: it may have a WATCH or an open transaction.
      link.close();
      links.release(order, link);
    });
  } catch (error) {
    if (error instanceof RespLinkError) return error.message;
    throw error;
  }
}

async function removeEach(link: RespLink, keys: readonly Buffer[], isMigrating: () => boolean): Promise<string | null> {
  for (const key of keys) {
    // WATCH ensures that a delayed DEL cannot remove a key that a later MIGRATE has restored.
    const [, watched] = await link.pipeline([['ASKING'], ['WATCH', key]]);
    if (watched !== '+OK') return watched.slice(1);
    // If the target serves the key without ASKING, it already owns the slot, even if this node has not learned that
    // yet.
    if (!(await link.call('EXISTS', key)).startsWith('-MOVED') || !isMigrating())
      return 'the slot is no longer being migrated';
    const lines = await link.pipeline([['ASKING'], ['MULTI'], ['DEL', key], ['EXEC']]);
    if (!lines[3].startsWith(':'))
      return lines.find((line) => line.startsWith('-'))?.slice(1) ?? 'a key was modified on the target';
  }
  return null;
}
