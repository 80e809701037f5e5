/** The first line of a script or library: `#!lua name=… flags=…`. */
import { Args } from '../../resp/args.ts';
import { splitInline } from '../../resp/inline-request.ts';

export const SCRIPT_FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'] as const;
/**
 * A flag used by the scripts of @upstash/ratelimit, meaning that only the script's keys need to be locked. Skein always
 * behaves this way, so it accepts and ignores the flag.
 */
const UPSTASH_FLAG = 'allow-key-locking';

export interface ScriptHeader {
  /** False for a script without a shebang line. */
  readonly exists: boolean;
  readonly flags: readonly string[];
}

const NO_HEADER: ScriptHeader = { exists: false, flags: [] };

/** The maximum length of the shebang line. Splitting a longer line into words could exhaust the heap. */
const MAX_HEADER_BYTES = 64 * 1024;

function hasFirstLine(source: Buffer): boolean {
  return source.subarray(0, MAX_HEADER_BYTES).includes(10);
}

function firstLine(source: Buffer): string {
  const end = source.indexOf(10);
  return source.toString('latin1', 0, end < 0 ? source.length : end).replace(/\r$/, '');
}

/**
 * Splits the first line into words, with the quoting rules of inline commands. Returns an empty array if a quote is not
 * closed.
 */
function wordsOf(source: Buffer): string[] {
  const line = Buffer.from(firstLine(source), 'latin1');
  const words = new Args();
  if (!splitInline(line, 0, line.length, words)) return [];
  return Array.from({ length: words.count }, (_, i) => words.text(i));
}

/** Returns the header of a script, or Redis's error. */
export function scriptHeader(source: Buffer): ScriptHeader | string {
  if (source[0] !== 35 || source[1] !== 33) return NO_HEADER;
  if (!hasFirstLine(source)) return 'ERR Invalid script shebang';
  const [engine, ...words] = wordsOf(source);
  if (engine !== '#!lua') return `ERR Unexpected engine in script shebang: ${engine ?? ''}`;
  const flags = new Set<string>();
  for (const word of words) {
    if (!word.startsWith('flags=')) return `ERR Unknown lua shebang option: ${word}`;
    for (const flag of word.slice(6).split(',')) {
      if (flag === '' || flag === UPSTASH_FLAG) continue;
      if (!(SCRIPT_FLAGS as readonly string[]).includes(flag)) return `ERR Unexpected flag in script shebang: ${flag}`;
      flags.add(flag);
    }
  }
  return { exists: true, flags: [...flags] };
}

/**
 * Returns the source without its shebang line, for the compiler. The newline is kept so that line numbers stay correct.
 */
export function withoutHeader(source: Buffer): Buffer {
  if (source[0] !== 35 || source[1] !== 33) return source;
  const end = source.indexOf(10);
  return end < 0 ? Buffer.alloc(0) : source.subarray(end);
}

/** Returns the name in a library's header, or Redis's error. */
export function libraryName(code: Buffer): { name: string } | string {
  if (code[0] !== 35 || code[1] !== 33) return 'ERR Missing library metadata';
  if (!hasFirstLine(code)) return 'ERR Invalid library metadata';
  const [engine, ...words] = wordsOf(code);
  let name: string | null = null;
  for (const word of words) {
    if (!/^name=/i.test(word)) return `ERR Invalid metadata value given: ${word}`;
    if (name !== null) return 'ERR Invalid metadata value, name argument was given multiple times';
    name = word.slice(5);
  }
  if (name === null) return 'ERR Library name was not given';
  if (!isLibraryName(name)) {
    return 'ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';
  }
  const language = (engine ?? '').slice(2);
  if (language.toLowerCase() !== 'lua') return `ERR Engine '${language}' not found`;
  return { name };
}

/** Returns true for one or more ASCII letters, digits and underscores. Names of functions follow the same rule. */
export function isLibraryName(name: string): boolean {
  return /^[A-Za-z0-9_]+$/.test(name);
}
