/** Formats replies for programs: raw, CSV and JSON, as redis-cli writes them. All texts are byte strings. */
import { quoteWord } from '../../config/settings-words.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import { textOf } from './reply-text.ts';

export type OutputFormat = 'text' | 'raw' | 'csv' | 'json' | 'quoted-json';

export interface Delimiters {
  /** The text between the items of a reply. */
  readonly items: string;
  /** The text after a reply. */
  readonly replies: string;
}

/** Returns the text to print, with its line end, or for `raw` with the delimiter of replies. */
export function formatReply(reply: Reply, format: OutputFormat, delimiters: Delimiters): string {
  if (format === 'text') return textOf(reply);
  const out: string[] = [];
  if (format === 'raw') addRaw(out, reply, delimiters.items);
  else if (format === 'csv') addCsv(out, reply);
  else addJson(out, reply, format === 'json' ? jsonString : quotedString);
  out.push(format === 'raw' ? delimiters.replies : '\n');
  return out.join('');
}

/** Returns a reply in the raw format, without anything after it. */
export function rawText(reply: Reply, delimiter: string): string {
  const out: string[] = [];
  addRaw(out, reply, delimiter);
  return out.join('');
}

function addRaw(out: string[], { kind, text, items }: Reply, delimiter: string): void {
  if (kind === 'bool') out.push(text === 't' ? '(true)' : '(false)');
  else out.push(text);
  if (kind === 'error') out.push('\n');
  for (let i = 0; i < items.length; i++) {
    if (i > 0) out.push(kind === 'map' && i % 2 === 1 ? ' ' : delimiter);
    addRaw(out, items[i], delimiter);
  }
}

const WORDS: Readonly<Record<string, string>> = { t: 'true', f: 'false' };

function addCsv(out: string[], { kind, text, items }: Reply): void {
  if (kind === 'error') out.push('ERROR,');
  if (kind === 'nil') out.push('NULL');
  else if (kind === 'bool') out.push(WORDS[text]);
  else if (kind === 'integer' || kind === 'double') out.push(text);
  else if (items.length === 0 && !isAggregate(kind)) out.push(quoteWord(text));
  for (let i = 0; i < items.length; i++) {
    if (i > 0) out.push(',');
    addCsv(out, items[i]);
  }
}

function isAggregate(kind: Reply['kind']): boolean {
  return kind === 'array' || kind === 'set' || kind === 'map' || kind === 'push';
}

function addJson(out: string[], { kind, text, items }: Reply, quote: (text: string) => string): void {
  if (kind === 'error') out.push('error:');
  if (kind === 'nil') out.push('null');
  else if (kind === 'bool') out.push(WORDS[text]);
  else if (kind === 'integer' || kind === 'double') out.push(text);
  else if (!isAggregate(kind)) out.push(quote(text));
  else {
    out.push(kind === 'map' ? '{' : '[');
    for (let i = 0; i < items.length; i++) {
      const isKey = kind === 'map' && i % 2 === 0;
      if (i > 0) out.push(kind === 'map' && !isKey ? ':' : ',');
      if (isKey) addKey(out, items[i], quote);
      else addJson(out, items[i], quote);
    }
    out.push(kind === 'map' ? '}' : ']');
  }
}

/** Adds a key in quotes: keys must be strings in JSON, but not in RESP3. */
function addKey(out: string[], key: Reply, quote: (text: string) => string): void {
  const parts: string[] = [];
  addJson(parts, key, quote);
  const text = parts.join('');
  out.push(text.startsWith('"') ? text : `"${text}"`);
}

/** Quotes a byte string as JSON. Non-ASCII bytes are left unchanged, because they are assumed to be UTF-8 already. */
function jsonString(text: string): string {
  return JSON.stringify(text);
}

function quotedString(text: string): string {
  return quoteWord(text).replaceAll('\\', '\\\\');
}
