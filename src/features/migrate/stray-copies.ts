/**
 * After a timeout or a broken link both nodes may have a key. If a client then deleted it here, ASK would lead to the
 * old copy. So the copy is removed before the key is unlocked.
 */

import { type RespLink, RespLinkError } from '../../server/net/outgoing/resp-link.ts';
import type { KeyMoveRequest } from './key-move.ts';
import type { LinkCache } from './link-cache.ts';

/**
 * How long a silent target may keep the keys locked after the timeout: once for its replies, and once for the removal.
 */
export const STRAY_TIMEOUT_MS = 5000;

/**
 * Deletes the target's copies of `keys` while `isMigrating` says that this node's keys are the valid ones. Returns why
 * copies may be left, or null.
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
      // The link may have a watch or an open transaction.
      link.close();
      links.giveBack(order, link);
    });
  } catch (error) {
    if (error instanceof RespLinkError) return error.message;
    throw error;
  }
}

async function removeEach(link: RespLink, keys: readonly Buffer[], isMigrating: () => boolean): Promise<string | null> {
  for (const key of keys) {
    // A DEL that runs late must not remove what the next MIGRATE has brought.
    const [, watched] = await link.pipeline([['ASKING'], ['WATCH', key]]);
    if (watched !== '+OK') return watched.slice(1);
    // A target that answers without ASKING owns the slot, even if this node has not learned that yet.
    if (!(await link.call('EXISTS', key)).startsWith('-MOVED') || !isMigrating()) return 'the slot is no longer open';
    const lines = await link.pipeline([['ASKING'], ['MULTI'], ['DEL', key], ['EXEC']]);
    if (!lines[3].startsWith(':')) return lines.find((line) => line.startsWith('-'))?.slice(1) ?? 'a copy has changed';
  }
  return null;
}
