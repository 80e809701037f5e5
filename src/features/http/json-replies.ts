/**
 * Converts RESP2 replies to JSON incrementally, because a reply may exceed the maximum string length.
 *
 *   single     {"result":"value"}                     or {"error":"ERR …"}
 *   several    [{"result":"OK"},{"error":"ERR …"}]    for each command, or for each element of the reply to EXEC
 *
 * Invariant: between two output chunks, the parser state consists only of numbers. The input may therefore arrive in
 *            several byte ranges, each containing whole replies.
 */
import { COLON, DOLLAR, LF, MINUS, PLUS, STAR } from '../../resp/ascii.ts';

/**
 * Longer strings are converted in chunks of this size. It is a multiple of 3, so base64 chunks concatenate without
 * padding.
 */
const PART_BYTES = 48 * 1024;
/**
 * Strings up to this length are often plain ASCII that needs no escaping. Checking that in a loop is faster than
 * JSON.stringify.
 */
const SHORT_BYTES = 64;

/**
 * Produces one JSON document. The bytes passed to `feed` are not copied, and must stay unchanged until `isConsumed` is
 * true.
 */
export class JsonReplies {
  private buf: Buffer = Buffer.alloc(0);
  private pos = 0;
  private end = 0;
  /** A stack with the number of remaining elements of each open array. */
  private readonly missing: number[] = [];
  /** Elements of arrays at this depth become objects with `result` or `error`. */
  private readonly objectDepth: number;
  private readonly isBase64: boolean;
  private needsComma = false;
  private hasBegun = false;
  /** The end offset of the long string that is being converted in chunks, or 0 if there is none. */
  private stringEnd = 0;

  /**
   * `commands` is the number of replies to wrap in a JSON array, or 0 for a single reply without an array. For
   * `objectDepth`, see the field.
   */
  constructor(commands: number, objectDepth: number, isBase64: boolean) {
    if (commands > 0) this.missing.push(commands);
    this.objectDepth = objectDepth;
    this.isBase64 = isBase64;
  }

  /** Supplies the next replies, in buf[start, end). The previous input must have been consumed. */
  feed(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.pos = start;
    this.end = end;
  }

  /** True if the current input cannot produce any more output. */
  get isConsumed(): boolean {
    // An array with no remaining elements still needs its closing bracket.
    return this.pos === this.end && this.missing.at(-1) !== 0;
  }

  /** True if the JSON document is complete. */
  get isDone(): boolean {
    return this.hasBegun && this.missing.length === 0 && this.stringEnd === 0;
  }

  /** Returns the next chunk of JSON. Stops after about `characters` characters, or at the end of the current input. */
  next(characters: number): string {
    let text = '';
    if (!this.hasBegun) {
      this.hasBegun = true;
      text = this.missing.length > 0 ? '[' : this.value();
    }
    while (text.length < characters && !this.isDone) {
      const { missing } = this;
      const last = missing.length - 1;
      if (this.stringEnd > 0) text += this.stringPart();
      else if (missing[last] === 0) {
        missing.pop();
        text += this.closed(']');
      } else if (this.pos === this.end) break;
      else {
        missing[last]--;
        if (this.needsComma) text += ',';
        text += this.value();
      }
    }
    return text;
  }

  private value(): string {
    const type = this.buf[this.pos++];
    const isObject = this.missing.length === this.objectDepth;
    const open = isObject ? '{"result":' : '';
    if (type === DOLLAR) {
      const bytes = this.integer();
      if (bytes < 0) return open + this.closed('null');
      if (bytes > PART_BYTES) {
        this.stringEnd = this.pos + bytes;
        return `${open}"`;
      }
      const text = this.string(this.pos, this.pos + bytes);
      this.pos += bytes + 2;
      return open + this.closed(text);
    }
    if (type === STAR) {
      const count = this.integer();
      if (count < 0) return open + this.closed('null');
      this.missing.push(count);
      this.needsComma = false;
      return `${open}[`;
    }
    const start = this.pos;
    this.pos = this.buf.indexOf(LF, start) + 1;
    if (type === COLON) return open + this.closed(this.buf.toString('latin1', start, this.pos - 2));
    if (type === MINUS) {
      const text = JSON.stringify(this.buf.toString('utf8', start, this.pos - 2));
      return isObject ? this.closed(`{"error":${text}`) : this.closed(text);
    }
    if (type !== PLUS) throw new Error(`unknown RESP reply type ${type}`);
    const isOk = this.pos - start === 4 && this.buf[start] === 79 && this.buf[start + 1] === 75;
    return open + this.closed(isOk ? '"OK"' : this.string(start, this.pos - 2));
  }

  /** Ends a value: returns its final `text`, followed by a closing brace if the value is wrapped in an object. */
  private closed(text: string): string {
    this.needsComma = true;
    return this.missing.length === this.objectDepth ? `${text}}` : text;
  }

  private string(start: number, end: number): string {
    const { buf } = this;
    if (this.isBase64) return `"${buf.toString('base64', start, end)}"`;
    if (end - start <= SHORT_BYTES && isPlain(buf, start, end)) return `"${buf.toString('latin1', start, end)}"`;
    return JSON.stringify(buf.toString('utf8', start, end));
  }

  /** Converts and returns the next chunk of a long string. */
  private stringPart(): string {
    const { buf, pos, stringEnd } = this;
    let end = Math.min(pos + PART_BYTES, stringEnd);
    // Do not split a UTF-8 sequence: step back over continuation bytes (10xxxxxx).
    if (!this.isBase64 && end < stringEnd) for (let i = 0; i < 3 && (buf[end] & 0xc0) === 0x80; i++) end--;
    const text = this.string(pos, end).slice(1, -1);
    this.pos = end;
    if (end < stringEnd) return text;
    this.stringEnd = 0;
    this.pos += 2;
    return text + this.closed('"');
  }

  private integer(): number {
    const { buf } = this;
    let { pos } = this;
    const isNegative = buf[pos] === MINUS;
    if (isNegative) pos++;
    let value = 0;
    for (; buf[pos] !== 13; pos++) value = value * 10 + buf[pos] - 48;
    this.pos = pos + 2;
    return isNegative ? -value : value;
  }
}

/** Returns true if the bytes are only printable ASCII, without quotes and backslashes. */
function isPlain(buf: Buffer, start: number, end: number): boolean {
  for (let i = start; i < end; i++) {
    const byte = buf[i];
    if (byte < 32 || byte > 126 || byte === 34 || byte === 92) return false;
  }
  return true;
}
