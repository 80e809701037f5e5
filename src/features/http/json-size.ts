/**
 * Estimates the heap usage of a JSON document before parsing it. For example, `[[],[],…]` needs twenty times its
 * length.
 */

import { HEAP_SHARE } from '../../../native-free-shm/heap-budget.ts';
import { BACKSLASH, COLON, COMMA, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../resp/ascii.ts';

/** Each input byte is on the heap twice: in the source text and in the parsed strings. */
const BYTES_PER_BYTE = 2;
const VALUE_BYTES = 32;
const CONTAINER_BYTES = 96;

/** Returns true if the parsed body fits into the share of the heap that one request may use. */
export function jsonFitsHeap(body: Buffer): boolean {
  if (body.length * (BYTES_PER_BYTE + CONTAINER_BYTES) <= HEAP_SHARE.request) return true;
  let bytes = body.length * BYTES_PER_BYTE;
  let isInString = false;
  for (let i = 0; i < body.length; i++) {
    const byte = body[i];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) i += +(byte === BACKSLASH);
    else if (byte === COMMA) bytes += VALUE_BYTES;
    else if (byte === OPEN_BRACKET || byte === OPEN_BRACE || byte === COLON) bytes += CONTAINER_BYTES;
  }
  return bytes <= HEAP_SHARE.request;
}
