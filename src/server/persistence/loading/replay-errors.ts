/**
 * Tells which failed records of a Redis server's file may be skipped. Redis writes only commands that have succeeded,
 * so its own replay fails only where a key is not in the state that the record expects, for example at RENAME of a key
 * that had just expired. Any other error means that Redis made a change which Skein cannot make. The list therefore
 * names the harmless errors, and an error that it lacks stops the load.
 */
import { ERR } from '../../../engine/api/errors.ts';
import { MINUS } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

/** The error codes that describe the state of a key, a consumer group or the script cache. */
const STATE_CODES: ReadonlySet<string> = new Set(['WRONGTYPE', 'BUSYKEY', 'NOGROUP', 'BUSYGROUP', 'NOSCRIPT']);
/** The errors of that kind which have the generic code. */
const STATE_ERRORS: ReadonlySet<string> = new Set([ERR.NO_SUCH_KEY, ERR.NO_SUCH_INDEX, ERR.NO_SUCH_STREAM]);

/** The error of a record. */
export interface ReplayError {
  readonly text: string;
  /** True if the record also fails when Redis loads the file. */
  readonly failsInRedis: boolean;
}

/** Returns the error if the last reply, which begins at `start`, is one. Otherwise returns null. */
export function replayErrorAt({ buf, pos }: ReplyWriter, start: number): ReplayError | null {
  if (pos <= start || buf[start] !== MINUS) return null;
  const text = buf.toString('latin1', start + 1, pos).trimEnd();
  return { text, failsInRedis: STATE_CODES.has(text.split(' ', 1)[0]) || STATE_ERRORS.has(text) };
}
