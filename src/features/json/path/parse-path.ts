/**
 * Parses JSONPath and legacy paths. A legacy path is a JSONPath without the leading `$`, and optionally without the
 * first dot.
 */
import { isUtf8 } from 'node:buffer';
import type { Budget } from '../../../engine/api/budget.ts';
import { JsonError } from '../json-error.ts';
import { ESCAPED, encodeString, type Text, textOf } from '../text/compact-text.ts';
import type { Comparison, Operand, Path, Query, Segment, Selector, Test } from './path-syntax.ts';

export const LEGACY_ROOT: Path = { isLegacy: true, segments: [], shown: '.', heapBytes: 0, work: 0 };
const ROOT: Path = { isLegacy: false, segments: [], shown: '$', heapBytes: 0, work: 0 };

/** These limits bound the heap usage of a parsed path and the stack depth of its evaluation. */
const MAX_PATH_BYTES = 64 * 1024;
const MAX_SEGMENTS = 256;
const MAX_NESTING = 32;
const CACHED_PATHS = 256;
const MAX_CACHED_BYTES = 256;
const HEAP_BYTES_PER_NODE = 320;
const WORK_PER_NODE = 400;
/** The extra work for a quoted string, which is decoded and re-encoded. */
const WORK_PER_STRING = 1500;

const SPACE = /[ \t\n\r]*/y;
const NAME = /[\w$#%:/^~\x80-\xff-]+/y;
const INTEGER = /-?\d+/y;
const LITERAL = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
const COMPARISON = /==|!=|<=|>=|=~|<|>/y;
const HEX = /u[0-9a-fA-F]{4}/y;

const cache = new Map<string, Path>();

/**
 * Parses the path in buf[start, end) and charges its heap usage and parsing work to the running command's budget.
 * Throws a CommandError.
 */
export function parsePathWithBudget(budget: Budget, buf: Buffer, start: number, end: number): Path {
  const path = parsePath(buf, start, end);
  budget.hold(path.heapBytes);
  budget.spend(path.work);
  return path;
}

/**
 * Parses the path in buf[start, end), using a cache. A caller that retains the path must account for its `heapBytes`.
 * Throws JsonError.
 */
export function parsePath(buf: Buffer, start: number, end: number): Path {
  if (end - start === 1 && buf[start] === 36) return ROOT;
  if (end - start === 1 && buf[start] === 46) return LEGACY_ROOT;
  if (end - start > MAX_PATH_BYTES) throw new JsonError(`ERR a path can have at most ${MAX_PATH_BYTES} bytes`);
  const text = buf.toString('latin1', start, end);
  let path = cache.get(text);
  if (path !== undefined) return path;
  if (!isUtf8(buf.subarray(start, end))) throw new JsonError('ERR the path is not valid UTF-8');
  const isLegacy = !/^\$(?:$|[.[\s])/.test(text);
  const shown = isLegacy ? `$${text.startsWith('.') || text.startsWith('[') ? '' : '.'}${text}` : text;
  const parser = new PathParser(shown);
  const segments = parser.whole();
  const work = parser.nodes * WORK_PER_NODE + parser.strings * WORK_PER_STRING;
  path = { isLegacy, segments, shown, heapBytes: parser.nodes * HEAP_BYTES_PER_NODE + shown.length, work };
  if (cache.size === CACHED_PATHS) cache.clear();
  if (text.length <= MAX_CACHED_BYTES) cache.set(text, path);
  return path;
}

/** A recursive descent parser for JSONPath. The input is a latin1 string, with one character per UTF-8 byte. */
class PathParser {
  /** The number of selectors and operands so far. */
  nodes = 0;
  strings = 0;
  private readonly text: string;
  private at = 1;
  private segmentCount = 0;
  private nesting = 0;

  constructor(text: string) {
    this.text = text;
  }

  whole(): Segment[] {
    const segments = this.segments();
    if (this.at < this.text.length) this.fail('expected . or [');
    return segments;
  }

  private match(pattern: RegExp): string | null {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text)?.[0] ?? null;
    this.at += found?.length ?? 0;
    return found;
  }

  /**
   * Consumes optional whitespace and the token `word`. If `word` does not follow, consumes nothing and returns false.
   */
  private take(word: string): boolean {
    const before = this.at;
    this.match(SPACE);
    const isThere = this.text.startsWith(word, this.at);
    this.at = isThere ? this.at + word.length : before;
    return isThere;
  }

  private expect(word: string): void {
    if (!this.take(word)) this.fail(`expected ${word}`);
  }

  private segments(): Segment[] {
    const segments: Segment[] = [];
    for (;;) {
      const isDeep = this.take('..');
      const hasDot = isDeep || this.take('.');
      const hasBracket = this.take('[');
      if (!hasDot && !hasBracket) return segments;
      if (++this.segmentCount > MAX_SEGMENTS) this.fail(`more than ${MAX_SEGMENTS} segments`);
      segments.push({ isDeep, selectors: hasBracket ? this.bracket() : [this.afterDot()] });
    }
  }

  private afterDot(): Selector {
    this.nodes++;
    if (this.match(/\*/y) !== null) return { kind: 'all' };
    const name = this.match(NAME) ?? this.fail('expected a name');
    return { kind: 'name', name: textOf(Buffer.from(`"${name}"`, 'latin1')) };
  }

  private bracket(): Selector[] {
    const selectors = [this.selector()];
    while (this.take(',')) selectors.push(this.selector());
    this.expect(']');
    return selectors;
  }

  private selector(): Selector {
    this.nodes++;
    if (this.take('*')) return { kind: 'all' };
    if (this.take('?')) return { kind: 'filter', test: this.anyOf() };
    const name = this.string();
    if (name !== null) return { kind: 'name', name };
    const start = this.integer();
    if (!this.take(':')) return { kind: 'index', index: start ?? this.fail('expected a selector') };
    const end = this.integer();
    return { kind: 'slice', start, end, step: (this.take(':') ? this.integer() : null) ?? 1 };
  }

  private integer(): number | null {
    this.match(SPACE);
    const digits = this.match(INTEGER);
    if (digits === null) return null;
    return Math.max(Math.min(Number(digits), Number.MAX_SAFE_INTEGER), Number.MIN_SAFE_INTEGER);
  }

  /** Parses a single- or double-quoted string and returns it as compact text. Returns null if no quote follows. */
  private string(): Text | null {
    const quote = ['"', "'"].find((one) => this.take(one));
    if (quote === undefined) return null;
    this.strings++;
    let decoded = '';
    for (;;) {
      const plain = this.match(quote === '"' ? /[^"\\]*/y : /[^'\\]*/y)!;
      decoded += Buffer.from(plain, 'latin1').toString();
      if (this.at >= this.text.length) this.fail(`expected ${quote}`);
      if (this.text[this.at++] === quote) break;
      decoded += this.escaped();
    }
    if (!decoded.isWellFormed()) this.fail('a lone surrogate');
    return textOf(encodeString(decoded));
  }

  /**
   * Decodes the escape sequence after a backslash. An unknown escape keeps its backslash, so that a regular expression
   * can contain `\d`.
   */
  private escaped(): string {
    const hex = this.match(HEX);
    if (hex !== null) return String.fromCharCode(Number.parseInt(hex.slice(1), 16));
    const code = this.text[this.at] === "'" ? 39 : ESCAPED[this.text.charCodeAt(this.at)];
    if (code === undefined) return '\\';
    this.at++;
    return String.fromCharCode(code);
  }

  private anyOf(): Test {
    if (++this.nesting > MAX_NESTING) this.fail(`more than ${MAX_NESTING} levels`);
    const tests = [this.allOf()];
    while (this.take('||')) tests.push(this.allOf());
    this.nesting--;
    return tests.length === 1 ? tests[0] : { kind: 'or', tests };
  }

  private allOf(): Test {
    const tests: Test[] = [];
    do tests.push(this.take('!') ? { kind: 'not', test: this.test() } : this.test());
    while (this.take('&&'));
    return tests.length === 1 ? tests[0] : { kind: 'and', tests };
  }

  private test(): Test {
    if (this.take('(')) {
      const test = this.anyOf();
      this.expect(')');
      return test;
    }
    const left = this.operand();
    this.match(SPACE);
    const comparison = this.match(COMPARISON) as Comparison | null;
    if (comparison !== null) return { kind: 'compare', comparison, left, right: this.operand() };
    return left.kind === 'literal' ? this.fail('expected a comparison') : { kind: 'exists', query: left };
  }

  private operand(): Operand {
    this.nodes++;
    const kind: Query['kind'] | null = this.take('@') ? 'current' : this.take('$') ? 'root' : null;
    if (kind !== null) return { kind, segments: this.segments() };
    const text = this.string();
    if (text !== null) return { kind: 'literal', text };
    this.match(SPACE);
    const literal = this.match(LITERAL) ?? this.fail('expected @, $, a string, a number, true, false or null');
    return { kind: 'literal', text: textOf(Buffer.from(literal, 'latin1')) };
  }

  private fail(what: string): never {
    throw new JsonError(`ERR JSON Path error: ${what} at position ${this.at + 1}`);
  }
}
