/**
 * Splits the source of a chunk into tokens.
 *
 * `next` advances to the next token. Afterwards `token` is its kind, `text` is the identifier or string value, and
 * `number` is the numeric value.
 */
import { APOSTROPHE, QUOTE, TILDE } from '../../resp/ascii.ts';
import { chunkTooLarge, countNode, MAX_TOKENS } from './chunk-limits.ts';
import { DIGIT, KINDS, LiteralReader, LuaSyntaxError, NEWLINE, RETURN, SPACE, WORD } from './literals.ts';
import * as t from './tokens.ts';

export { LuaSyntaxError };

/**
 * There is no current token until the first call of `next`. Throws LuaSyntaxError for a malformed token, or after
 * MAX_TOKENS tokens.
 */
export class Lexer extends LiteralReader {
  token = 0;
  text = '';
  number = 0;
  /** The line on which the token before the current one ended. */
  lastLine = 1;
  /** The lookahead token that `peek` has read, or END_OF_SOURCE if there is none. */
  private peeked = t.END_OF_SOURCE;
  private peekedText = '';
  private tokenCount = 0;

  next(): void {
    if (++this.tokenCount > MAX_TOKENS) chunkTooLarge(this.chunk);
    countNode();
    this.lastLine = this.line;
    if (this.peeked === t.END_OF_SOURCE) {
      this.token = this.read();
    } else {
      this.token = this.peeked;
      this.text = this.peekedText;
      this.peeked = t.END_OF_SOURCE;
    }
  }

  /** Returns the next token without consuming it. The current token must be a name. */
  peek(): number {
    const name = this.text;
    this.peeked = this.read();
    this.peekedText = this.text;
    this.text = name;
    return this.peeked;
  }

  /** Throws "message near 'current token'". */
  unexpected(message: string): never {
    return this.fail(message, this.token === 0 ? undefined : this.currentText());
  }

  failWithoutLocation(message: string): never {
    throw new LuaSyntaxError(message);
  }

  private currentText(): string {
    const { token, source, start } = this;
    if (token === t.NAME || token === t.NUMBER) return source.slice(start, this.position);
    if (token !== t.STRING) return t.textOfToken(token);
    if (source[start] !== '[') return source[start] + this.text + source[start];
    const opening = source.slice(start, source.indexOf('[', start + 1) + 1);
    return opening + this.text + opening.replaceAll('[', ']');
  }

  private read(): number {
    const { bytes } = this;
    for (;;) {
      const byte = bytes[this.position]!;
      const kind = KINDS[byte]!;
      if (kind === SPACE) {
        this.position++;
        continue;
      }
      this.start = this.position;
      if (kind === WORD) return this.word();
      if (kind !== 0) return this.readNumber();
      switch (byte) {
        case NEWLINE:
        case RETURN:
          this.newline();
          continue;
        case QUOTE:
        case APOSTROPHE:
          this.text = this.quoted(byte);
          return t.STRING;
        case t.MINUS:
          this.position++;
          if (bytes[this.position] !== t.MINUS) return t.MINUS;
          this.position++;
          this.comment();
          continue;
        case t.OPEN_INDEX:
          return this.bracket();
        case t.DOT:
          return this.dots();
        case t.ASSIGN:
          return this.comparison(byte, t.EQUAL);
        case t.LESS:
          return this.comparison(byte, t.NOT_GREATER);
        case t.GREATER:
          return this.comparison(byte, t.NOT_LESS);
        case TILDE:
          return this.comparison(byte, t.NOT_EQUAL);
      }
      if (byte === 0 && this.isAtEnd()) return t.END_OF_SOURCE;
      this.position++;
      return byte;
    }
  }

  private word(): number {
    const { bytes, start } = this;
    let end = start + 1;
    while ((KINDS[bytes[end]!]! & WORD) !== 0) end++;
    this.position = end;
    this.text = this.source.slice(start, end);
    return t.KEYWORDS.get(this.text) ?? t.NAME;
  }

  private readNumber(): number {
    this.number = this.numeral();
    return t.NUMBER;
  }

  private comparison(alone: number, withEquals: number): number {
    this.position++;
    if (this.bytes[this.position] !== t.ASSIGN) return alone;
    this.position++;
    return withEquals;
  }

  private dots(): number {
    this.position++;
    if (this.skip(t.DOT, t.DOT)) return this.skip(t.DOT, t.DOT) ? t.DOTS : t.CONCATENATE;
    return (KINDS[this.bytes[this.position]!]! & DIGIT) === 0 ? t.DOT : this.readNumber();
  }

  /** Reads a long string or `[`. */
  private bracket(): number {
    const level = this.longBracket();
    if (level >= 0) {
      this.text = this.long(level, 'string');
      return t.STRING;
    }
    if (this.position === this.start + 1) return t.OPEN_INDEX;
    return this.fail('invalid long string delimiter', this.source.slice(this.start, this.position));
  }

  /** Skips the comment after `--`. */
  private comment(): void {
    const { bytes } = this;
    const level = bytes[this.position] === t.OPEN_INDEX ? this.longBracket() : -1;
    if (level >= 0) {
      this.long(level, 'comment');
      return;
    }
    let byte = bytes[this.position]!;
    while (byte !== NEWLINE && byte !== RETURN && (byte !== 0 || !this.isAtEnd())) byte = bytes[++this.position]!;
  }
}
