/** The pretty-printing options of JSON.GET: INDENT, NEWLINE and SPACE. */
import { CLOSE_BRACE, COLON, COMMA, OPEN_BRACE, QUOTE } from '../../../resp/ascii.ts';
import { skipString, type Text } from './compact-text.ts';
import { TextBuffer } from './text-buffer.ts';

export interface Layout {
  indent: Buffer;
  newline: Buffer;
  space: Buffer;
}

/** Pretty-prints compact text. `allow` is called with the result's length before it is allocated, and may throw. */
export function formatText(text: Text, { indent, newline, space }: Layout, allow: (bytes: number) => void): Text {
  let bytes = text.end - text.start;
  eachGap(text, (_, depth) => {
    bytes += depth < 0 ? space.length : newline.length + depth * indent.length;
  });
  allow(bytes);
  const out = new TextBuffer(bytes);
  let copied = text.start;
  eachGap(text, (at, depth) => {
    out.raw(text.buf, copied, at);
    copied = at;
    const gap = depth < 0 ? space : newline;
    out.raw(gap, 0, gap.length);
    for (let i = 0; i < depth && indent.length > 0; i++) out.raw(indent, 0, indent.length);
  });
  out.raw(text.buf, copied, text.end);
  return out;
}

/**
 * Visits each offset where whitespace is inserted: the start of each line (with its depth), and the offset after each
 * colon (with depth -1).
 */
function eachGap({ buf, start, end }: Text, visit: (at: number, depth: number) => void): void {
  for (let at = start, depth = 0; at < end;) {
    const byte = buf[at];
    at = byte === QUOTE ? skipString(buf, at, end) : at + 1;
    if (byte === COMMA) visit(at, depth);
    else if (byte === COLON) visit(at, -1);
    else if ((byte | 32) === CLOSE_BRACE) visit(at - 1, --depth);
    else if ((byte | 32) !== OPEN_BRACE) continue;
    else if (buf[at] === byte + 2) at++;
    else visit(at, ++depth);
  }
}
