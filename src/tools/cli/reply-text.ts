/** Formats replies as redis-cli shows them on a terminal: numbered, quoted and with types. */
import { quoteWord } from '../../config/settings-words.ts';
import type { Reply } from '../../resp/reply-decoder.ts';

const EMPTY: Readonly<Record<string, string>> = {
  array: '(empty array)\n',
  map: '(empty hash)\n',
  set: '(empty set)\n',
  push: '(empty push)\n',
};
const MARKS: Readonly<Record<string, string>> = { set: '~', map: '#' };

/** Formats a reply for the terminal. Every line except the first is prefixed with `indent`. */
export function textOf(reply: Reply, indent = ''): string {
  const out: string[] = [];
  add(out, reply, indent);
  return out.join('');
}

function add(out: string[], { kind, text, items }: Reply, indent: string): void {
  switch (kind) {
    case 'error':
      out.push(`(error) ${text}\n`);
      return;
    case 'integer':
      out.push(`(integer) ${text}\n`);
      return;
    case 'double':
      out.push(`(double) ${text}\n`);
      return;
    case 'string':
      out.push(quoteWord(text), '\n');
      return;
    case 'nil':
      out.push('(nil)\n');
      return;
    case 'bool':
      out.push(text === 't' ? '(true)\n' : '(false)\n');
      return;
    case 'status':
    case 'verbatim':
      out.push(text, '\n');
      return;
  }
  if (items.length === 0) out.push(EMPTY[kind]);
  const step = kind === 'map' ? 2 : 1;
  const digits = String(items.length / step).length;
  const inner = indent + ' '.repeat(digits + 2);
  for (let i = 0; i < items.length; i += step) {
    out.push(i === 0 ? '' : indent, String(i / step + 1).padStart(digits), `${MARKS[kind] ?? ')'} `);
    add(out, items[i], inner);
    if (kind !== 'map') continue;
    out.push(out.pop()!.slice(0, -1), ' => ');
    if (hasLines(items[i + 1])) out.push('\n', inner);
    add(out, items[i + 1], inner);
  }
}

/** Returns true if the reply is shown in several lines. */
function hasLines({ kind, items }: Reply): boolean {
  const single = kind === 'map' ? 2 : 1;
  return items.length > single || (items.length === single && hasLines(items[single - 1]));
}
