/**
 * Checks a request against the parser's size limits before it is sent. The parser would close the connection, which
 * would also fail the other calls that share it.
 */
import { MAX_CLIENT_ARGUMENTS } from '../../server/net/connection-limits.ts';
import { skeinError } from '../errors.ts';
import type { Request } from './request.ts';

/** No size limit can be lower than this, so smaller requests need no check. */
export const SMALL_BYTES = 64 * 1024;

export const SIZE_SETTINGS = ['client-query-buffer-limit', 'proto-max-bulk-len'] as const;
export type SizeLimits = Record<(typeof SIZE_SETTINGS)[number], number>;

/** Throws SKEIN_OUT_OF_RANGE if the request, or one of its commands, is too large. */
export function checkSize(
  { end, mostWords, longestWordBytes }: Request,
  settings: { number(name: keyof SizeLimits): number },
): void {
  if (mostWords > MAX_CLIENT_ARGUMENTS) refuse(`A command can have at most ${MAX_CLIENT_ARGUMENTS} arguments`);
  if (end > settings.number('client-query-buffer-limit'))
    refuse('The request is larger than client-query-buffer-limit');
  if (longestWordBytes > settings.number('proto-max-bulk-len')) refuse('An argument is larger than proto-max-bulk-len');
}

function refuse(text: string): never {
  throw skeinError('SKEIN_OUT_OF_RANGE', text);
}
