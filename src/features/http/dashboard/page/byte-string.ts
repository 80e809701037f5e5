/**
 * Keys and values are binary. The page stores them as strings with one character per byte (U+0000 to U+00FF), so that
 * they can be compared and used as Map keys. They are decoded to text only for display.
 */
import { hexEscape } from '../../../../resp/ascii.ts';

export type Bytes = string;

// The library bundles this module, but uses neither object. The annotations let the bundler drop them, because Jest's
// jsdom environment lacks both classes.
const strictUtf8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = /* @__PURE__ */ new TextEncoder();
/** The maximum number of arguments per String.fromCharCode call. Too many arguments would overflow the stack. */
const CHUNK = 8192;

/** Encodes text as UTF-8. A lone surrogate becomes U+FFFD. */
export function bytesOfText(text: string): Bytes {
  return bytesOfArray(encoder.encode(text));
}

/** Returns a string with one character for each element of the array. */
export function bytesOfArray(array: Uint8Array): Bytes {
  let bytes = '';
  for (let at = 0; at < array.length; at += CHUNK) bytes += String.fromCharCode(...array.subarray(at, at + CHUNK));
  return bytes;
}

/** Decodes the bytes as UTF-8. Returns null if they are not valid. */
export function textOfBytes(bytes: Bytes): string | null {
  try {
    return strictUtf8.decode(Uint8Array.from(bytes, (char) => char.charCodeAt(0)));
  } catch {
    return null;
  }
}

// This matches control characters, and those that change the direction or the width of the text around them.
const NON_PRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}]/gu;
const SHORT: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

function escapeCharacter(char: string): string {
  return SHORT[char] ?? [...bytesOfText(char)].map(hexEscape).join('');
}

/** Formats the bytes as one line for display. Non-printable characters are escaped (`\n`, `\x00`). */
export function shownBytes(bytes: Bytes): string {
  const text = textOfBytes(bytes);
  if (text !== null) return text.replace(NON_PRINTABLE, escapeCharacter);
  return bytes.replace(/[^\x20-\x7e]/g, (byte) => SHORT[byte] ?? hexEscape(byte));
}

/** Matches the spaces that cannot be seen or counted: at either end, in a run, and all others than U+0020. */
const HIDDEN_SPACE = /^ | $| (?= )|(?<= ) |(?! )\p{Zs}/gu;

/** Like `shownBytes`, but also escapes the spaces by which two names could differ unnoticed (`\x20`). */
export function shownName(bytes: Bytes): string {
  return shownBytes(bytes).replace(HIDDEN_SPACE, escapeCharacter);
}

/**
 * Formats the bytes in double quotes, with quotes and backslashes escaped, so the result is unambiguous. The console
 * accepts the same syntax.
 */
export function quotedBytes(bytes: Bytes): string {
  return `"${shownBytes(bytes.replace(/["\\]/g, '\\$&'))}"`;
}

/** Returns at most the first `max` bytes, without splitting a UTF-8 sequence. */
export function beginningOf(bytes: Bytes, max: number): Bytes {
  if (bytes.length <= max) return bytes;
  let end = max;
  while (end > max - 3 && (bytes.charCodeAt(end) & 0xc0) === 0x80) end--;
  return bytes.slice(0, end);
}

/** Returns true if the bytes are valid UTF-8 without NUL. Other values are better shown in hexadecimal. */
export function isText(bytes: Bytes): boolean {
  return !bytes.includes('\0') && textOfBytes(bytes) !== null;
}

/**
 * Returns true if the bytes survive a round trip through an input field. Fields normalize line breaks, so a CR does not
 * survive.
 */
export function isEditable(bytes: Bytes): boolean {
  return isText(bytes) && !bytes.includes('\r');
}
