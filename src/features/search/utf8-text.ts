/** Converts between Unicode text and the form in which search keeps text: a latin1 string of its UTF-8 bytes. */
import { isUtf8 } from 'node:buffer';

const NON_ASCII = /[\x80-\uffff]/;

/** Returns the text that the bytes encode, or null if they are not valid UTF-8. */
export function decodeUtf8(bytes: string): string | null {
  if (!NON_ASCII.test(bytes)) return bytes;
  const buffer = Buffer.from(bytes, 'latin1');
  return isUtf8(buffer) ? buffer.toString() : null;
}

/** The inverse of `decodeUtf8`. */
export function encodeUtf8(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}
