/**
 * Turns replies of commands (RESP2) into JSON text, piece by piece: a reply may be larger than any string.
 *
 *   single     {"result":"value"}                     or {"error":"ERR …"}
 *   several    [{"result":"OK"},{"error":"ERR …"}]    for each command, or for each element of the reply to EXEC
 *
 * Invariant: between two pieces the state consists of numbers. So replies may come in several ranges, each with whole
 * replies.
 */
const PLUS = 43;
const MINUS = 45;
const COLON = 58;
const DOLLAR = 36;
const STAR = 42;
const LF = 10;
/** Longer strings are converted in parts. It is a multiple of 3, so that the parts of a base64 text fit together. */
const PART_BYTES = 48 * 1024;
/** Shorter strings are often ASCII without anything to escape, which a loop finds out faster than JSON.stringify. */
const SHORT_BYTES = 64;

/** Makes one JSON text. It does not copy the bytes of `give`, which must stay unchanged until `isUsedUp`. */
export class JsonReplies {
  private buf: Buffer = Buffer.alloc(0);
  private pos = 0;
  private end = 0;
  /** The number of elements that each open array still lacks. */
  private readonly missing: number[] = [];
  /** Elements of arrays at this depth become objects with `result` or `error`. */
  private readonly objectDepth: number;
  private readonly isBase64: boolean;
  private needsComma = false;
  private hasBegun = false;
  /** The end of a long string that is converted only in part, or 0 if there is none. */
  private stringEnd = 0;

  /**
   * `commands` is the number of replies that make an array, or 0 for a single reply without an array. For
   * `objectDepth`, see the field.
   */
  constructor(commands: number, objectDepth: number, isBase64: boolean) {
    if (commands > 0) this.missing.push(commands);
    this.objectDepth = objectDepth;
    this.isBase64 = isBase64;
  }

  /** Continues with the replies in buf[start, end). The last ones must have been used up. */
  give(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.pos = start;
    this.end = end;
  }

  /** True if the current range can give no more text. */
  get isUsedUp(): boolean {
    // An array that is complete must still be closed.
    return this.pos === this.end && this.missing.at(-1) !== 0;
  }

  /** True if the text is complete. */
  get isDone(): boolean {
    return this.hasBegun && this.missing.length === 0 && this.stringEnd === 0;
  }

  /** Returns the next piece of text. Stops after about `characters`, and where the range ends. */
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
    if (type !== PLUS) throw new Error(`a reply of unknown type ${type}`);
    const isOk = this.pos - start === 4 && this.buf[start] === 79 && this.buf[start + 1] === 75;
    return open + this.closed(isOk ? '"OK"' : this.string(start, this.pos - 2));
  }

  /** Returns the last text of a value, with the closing brace if the value is in an object. */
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

  /** Returns the next part of a long string. */
  private stringPart(): string {
    const { buf, pos, stringEnd } = this;
    let end = Math.min(pos + PART_BYTES, stringEnd);
    // A character must not be cut. The bytes after its first one begin with the bits 10.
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
