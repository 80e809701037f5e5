/** Formats replies as redis-cli writes them: numbered lines, and quotes around strings. */
import { beginningOf, quotedBytes, shownBytes } from '../byte-string.ts';
import type { Answer, Reply } from '../server-api.ts';
import { wholeNumber } from '../units.ts';

/** Longer replies are truncated, because rendering them would block the browser. */
const MAX_LINES = 1000;
const MAX_BYTES = 100_000;

/**
 * Formats a reply for display. `isText` means that the reply is multi-line text, like that of INFO, and is shown
 * unquoted.
 */
export function replyText(reply: Reply, isText: boolean): string {
  if (typeof reply === 'string' && isText) return reply.split(/\r?\n/).map(shownBytes).join('\n').trimEnd();
  const lines: string[] = [];
  addLines(lines, reply, '', '');
  if (lines.length > MAX_LINES) lines[MAX_LINES] = '… and more';
  return lines.slice(0, MAX_LINES + 1).join('\n');
}

function addLines(lines: string[], reply: Answer, first: string, indent: string): void {
  if (lines.length > MAX_LINES) return;
  if (!Array.isArray(reply)) {
    lines.push(`${first}${scalarText(reply)}`);
    return;
  }
  if (reply.length === 0) lines.push(`${first}(empty)`);
  const width = String(reply.length).length;
  for (const [i, element] of reply.entries()) {
    if (lines.length > MAX_LINES) return;
    const number = `${String(i + 1).padStart(width)}) `;
    addLines(lines, element, (i === 0 ? first : indent) + number, indent + ' '.repeat(number.length));
  }
}

function scalarText(reply: Exclude<Answer, Answer[]>): string {
  if (reply instanceof Error) return `(error) ${reply.message}`;
  if (reply === null) return '(nil)';
  if (typeof reply === 'number') return `(integer) ${reply}`;
  if (reply === 'OK') return reply;
  const shown = quotedBytes(beginningOf(reply, MAX_BYTES));
  return reply.length > MAX_BYTES ? `${shown} … ${wholeNumber(reply.length)} bytes` : shown;
}
