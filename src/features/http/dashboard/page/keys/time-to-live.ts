/** Shows and parses times to live. */
import type { ActionField } from '../action-dialog.tsx';
import { shortDuration } from '../units.ts';

export const TTL_FIELD: ActionField = { label: 'Seconds to live', hint: 'Leave empty for no expiry.' };

/**
 * Parses the field, and returns milliseconds, or null for no expiry. Throws for less than a second, because that would
 * delete the key without the confirmation that Delete asks for.
 */
export function parseTtl(seconds: string): number | null {
  if (seconds.trim() === '') return null;
  const ms = Math.round(Number(seconds) * 1000);
  if (!(ms >= 1000)) throw new Error('The time to live must be a number of seconds, at least 1.');
  if (!Number.isSafeInteger(ms)) throw new Error('The time to live is too long.');
  return ms;
}

/** Formats a reply of PTTL or HPTTL, such as `in 5 min`. */
export function expiryText(ttlMs: number): string {
  return ttlMs < 0 ? 'never' : `in ${shortDuration(ttlMs / 1000)}`;
}
