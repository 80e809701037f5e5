/**
 * Encodes replies as server-sent events, so that no line break in a user's text can start an event of its own.
 *
 * The format continues an event on a further `data:` line. But `@upstash/redis` takes each line that starts with `data:
 * ` for a whole event, so it gets each event on one line.
 */
import { requireMemory } from '../../../native-free-shm/available-memory.ts';
import { CR, LF, SPACE } from '../../resp/ascii.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';

const FIRST_LINE = Buffer.from('data: ');
const NEXT_LINE = Buffer.from('\ndata: ');
const EVENT_END = Buffer.from('\n\n');
/**
 * `@upstash/redis` fails on a longer line. The limit also bounds the heap that rewriting a name or parsing a message
 * can take.
 */
const MAX_UPSTASH_LINE = 2 ** 20;

/** Encodes a reply for a client that follows the standard, such as EventSource. */
export function standardEvent(reply: Reply): Buffer {
  const bytes = Buffer.from(fieldsOf(reply).join(','));
  requireMemory(bytes.length);
  // This works on bytes, because replacing millions of line ends in a string would fill the heap.
  const event = new ReplyWriter(bytes.length + 2 * NEXT_LINE.length);
  event.raw(FIRST_LINE, 0, FIRST_LINE.length);
  let start = 0;
  for (let i = 0; i < bytes.length; i++) {
    if (bytes[i] !== CR && bytes[i] !== LF) continue;
    event.raw(bytes, start, i);
    if (bytes[i] === CR && bytes[i + 1] === LF) i++;
    start = i + 1;
    // Omit the optional space, so that a client that reads by lines does not take this line for an event. A line that
    // starts with a space needs it, because clients remove one.
    event.raw(NEXT_LINE, 0, NEXT_LINE.length - (bytes[start] === SPACE ? 0 : 1));
  }
  event.raw(bytes, start, bytes.length);
  event.raw(EVENT_END, 0, EVENT_END.length);
  return event.buf.subarray(0, event.pos);
}

/**
 * Encodes a reply for `@upstash/redis`, which splits the line at the first commas, and parses the message if it is
 * JSON. It has no escapes for the name of a channel, so commas and line feeds in a name are percent-encoded.
 */
export function upstashEvent(reply: Reply): Buffer {
  const names = fieldsOf(reply);
  const message = names.pop()!;
  if (names.some((name) => name.length > MAX_UPSTASH_LINE)) return standardEvent(reply);
  const fields = [...names.map((name) => name.replace(/[,\n]/g, encodeURIComponent)), onOneLine(message)];
  return Buffer.from(`data: ${fields.join(',')}\n\n`);
}

function fieldsOf({ kind, text, items }: Reply): string[] {
  return kind === 'array' ? items.map((item) => item.text) : [text === 'OK' ? '"OK"' : text];
}

/** Returns a text without line feeds from which the client gets the same value as from `message`. */
function onOneLine(message: string): string {
  if (!message.includes('\n')) return message;
  if (message.length > MAX_UPSTASH_LINE) return JSON.stringify(message);
  try {
    JSON.parse(message);
    // In JSON, a line feed can only be white space.
    return message.replaceAll('\n', ' ');
  } catch {
    return JSON.stringify(message);
  }
}
