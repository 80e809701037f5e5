/** Validation and storage of client names and client library attributes. */
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';

export const BAD_CLIENT_NAME = 'ERR Client names cannot contain spaces, newlines or special characters.';

/**
 * Maximum length of a client's name, library name and library version. It is limited because each connection stores
 * these strings on the JavaScript heap.
 */
export const MAX_CLIENT_TEXT_BYTES = 1024;
export const CLIENT_TEXT_TOO_LONG = `ERR Client names and library attributes cannot be longer than ${MAX_CLIENT_TEXT_BYTES} bytes.`;

/**
 * Returns true if argument `index` contains only the ASCII characters '!' to '~'. Any other character could break the
 * output of CLIENT LIST, whose fields are separated by spaces.
 */
export function isPrintable(args: Args, index: number): boolean {
  for (let i = args.starts[index]; i < args.ends[index]; i++) {
    if (args.buf[i] < 0x21 || args.buf[i] > 0x7e) return false;
  }
  return true;
}

/** Sets the name in the session and in its shared client record. The caller has validated the name. */
export function setClientName(session: Session, name: string): void {
  session.name = name;
  session.server.clients.describe(session.record, { name });
}
