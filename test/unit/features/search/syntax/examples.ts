/**
 * Defines the format of the examples in docs/guide/search-syntax.md, their sample data, and the helpers that run them.
 */
import type { Reply } from '../../../../support/reply-reader.ts';
import { blobOf, type SearchServer } from '../search-server.ts';

/**
 * An example consists of its inputs, its expected answers and a note. An answer is a string, or a RegExp that matches
 * an error message.
 */
export type Example = readonly (string | RegExp)[];

export interface Section {
  readonly title: string;
  readonly introduction: string;
  /** The headings of the columns. */
  readonly inputs: readonly string[];
  readonly answers: readonly string[];
  readonly examples: readonly Example[];
  /** Runs an example and returns its answers. The answer for an error reply begins with `ERROR`. */
  run(server: SearchServer, ...inputs: string[]): string[];
}

export const UNSUPPORTED = /not supported/;
export const UNKNOWN = /Unknown argument/;
export const SYNTAX = /Syntax error/;

export const DATA = [
  'FT.CREATE i PREFIX 3 1 2 3 SCHEMA name TEXT SORTABLE note TEXT WEIGHT 5 INDEXEMPTY tags TAG INDEXMISSING\n' +
    '  city TAG SORTABLE price NUMERIC stock NUMERIC NOINDEX place GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2',
  'HSET 1 name "Red running shoes" note "for the road" tags sport,e-bike city Oslo price 80 stock 30 place 10.75,59.91 v <1,0>',
  'HSET 2 name "blue shoe" note "red laces" tags "apple,New York" city oslo price 9.5 stock 4 place 10.8,59.9 v <0,1>',
  'HSET 3 name "Äpfel 20" note "" city Rome price -5 stock 5 place 12.5,41.9 v <2,2>',
];

/** Splits a line at spaces outside of double quotes. `<1,0>` stands for the bytes of a vector. */
export function wordsOf(line: string): (string | Buffer)[] {
  return Array.from(line.matchAll(/"([^"]*)"|\S+/g), ([word, quoted]) =>
    /^<[\d,]+>$/.test(word) ? blobOf(word.slice(1, -1).split(',').map(Number)) : (quoted ?? word),
  );
}

function itemText(item: Reply): string {
  if (Array.isArray(item)) return `(${item.map(itemText).join(' ')})`;
  if (typeof item !== 'string') return String(item ?? 'nil');
  const text = Buffer.from(item, 'latin1').toString();
  return /^$|[ ()]/.test(text) ? `"${text}"` : text;
}

/** Returns a reply in one line, with parentheses around its inner arrays. */
export function replyText(reply: Reply): string {
  if (typeof reply === 'string') return reply.replace(/^-/, 'ERROR ');
  return Array.isArray(reply) ? reply.map(itemText).join(' ') : itemText(reply);
}

/**
 * Runs commands separated by ` ; `, and returns the first error or else the last reply. `<id>` in a command stands for
 * the most recent cursor id.
 */
export function runLines(server: SearchServer, lines: string): string[] {
  let [text, id] = ['', '<id>'];
  for (const line of lines.split(' ; ')) {
    text = replyText(server.call(...wordsOf(line.replace('<id>', id))));
    if (text.startsWith('ERROR')) break;
    id = /\) (\d{4,})$/.exec(text)?.[1] ?? id;
  }
  return [text.replace(id, '<id>')];
}
