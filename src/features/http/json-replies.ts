/**
 * Converts RESP2 replies to JSON incrementally, because a reply may exceed the maximum string length.
 *
 *   single     {"result":"value"}                     or {"error":"ERR …"}
 *   several    [{"result":"OK"},{"error":"ERR …"}]    for each command, or for each element of the reply to EXEC
 *
 * Invariant: between two output chunks, the parser state consists only of numbers. The input may therefore arrive in
 *            several byte ranges, each containing whole replies.
 */
import { COLON, CR, DOLLAR, LETTER_K, LETTER_O, MINUS, PLUS, STAR } from '../../resp/ascii.ts';
import { TextBuilder } from './text-builder.ts';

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
const NO_BYTES = Buffer.alloc(0);

/**
 * Produces one JSON document. The bytes passed to `feed` are not copied, and must stay unchanged until `isConsumed` is
 * true.
 */
export class JsonReplies {
  private readonly out = new TextBuilder();
  private buf: Buffer = NO_BYTES;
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
    const { missing, out } = this;
    if (!this.hasBegun) {
      this.hasBegun = true;
      if (missing.length > 0) out.ascii('[');
      else this.value();
    }
    while (out.length < characters && !this.isDone) {
      const last = missing.length - 1;
      if (this.stringEnd > 0) this.stringPart();
      else if (missing[last] === 0) {
        missing.pop();
        out.ascii(']');
        this.close();
      } else if (this.pos === this.end) break;
      else {
        missing[last]--;
        if (this.needsComma) out.ascii(',');
        this.value();
      }
    }
    return out.take();
  }

  private value(): void {
    const { buf, out } = this;
    const type = buf[this.pos++];
    if (this.missing.length === this.objectDepth) out.ascii(type === MINUS ? '{"error":' : '{"result":');
    const size = type === DOLLAR || type === STAR ? this.integer() : 0;
    const start = this.pos;
    if (size < 0) out.ascii('null');
    else if (type === STAR) {
      this.missing.push(size);
      this.needsComma = false;
      return out.ascii('[');
    } else if (size > PART_BYTES) {
      this.stringEnd = start + size;
      return out.ascii('"');
    } else if (type === DOLLAR) {
      this.string(start, start + size);
      this.pos += size + 2;
    } else this.line(type);
    this.close();
  }

  /** Converts an integer, an error or a status. */
  private line(type: number): void {
    const { buf, out, pos: start } = this;
    let end = start;
    while (buf[end] !== CR) end++;
    this.pos = end + 2;
    if (type === COLON) out.asciiBytes(buf, start, end);
    else if (type === MINUS) out.append(JSON.stringify(buf.toString('utf8', start, end)));
    else if (type !== PLUS) throw new Error(`unknown RESP reply type ${type}`);
    else if (end - start === 2 && buf[start] === LETTER_O && buf[start + 1] === LETTER_K) out.ascii('"OK"');
    else this.string(start, end);
  }

  /** Ends a value, with a closing brace if it is wrapped in an object. */
  private close(): void {
    this.needsComma = true;
    if (this.missing.length === this.objectDepth) this.out.ascii('}');
  }

  private string(start: number, end: number): void {
    const { buf, out } = this;
    if (this.isBase64 || end - start > SHORT_BYTES || !isPlain(buf, start, end))
      return out.append(this.quoted(start, end));
    out.ascii('"');
    out.asciiBytes(buf, start, end);
    out.ascii('"');
  }

  private quoted(start: number, end: number): string {
    const { buf } = this;
    return this.isBase64 ? `"${buf.toString('base64', start, end)}"` : JSON.stringify(buf.toString('utf8', start, end));
  }

  /** Converts the next chunk of a long string. */
  private stringPart(): void {
    const { buf, pos, stringEnd } = this;
    let end = Math.min(pos + PART_BYTES, stringEnd);
    // Do not split a UTF-8 sequence: step back over continuation bytes (10xxxxxx).
    if (!this.isBase64 && end < stringEnd) for (let i = 0; i < 3 && (buf[end] & 0xc0) === 0x80; i++) end--;
    this.out.append(this.quoted(pos, end).slice(1, -1));
    this.pos = end;
    if (end < stringEnd) return;
    this.stringEnd = 0;
    this.pos += 2;
    this.out.ascii('"');
    this.close();
  }

  private integer(): number {
    const { buf } = this;
    let { pos } = this;
    const isNegative = buf[pos] === MINUS;
    if (isNegative) pos++;
    let value = 0;
    for (; buf[pos] !== CR; pos++) value = value * 10 + buf[pos] - 48;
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
