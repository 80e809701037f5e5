/** Writes commands as RESP frames into one buffer of the thread. */
export type CommandArgument = string | number | Buffer;
export type CommandWords = readonly CommandArgument[];

const FIRST_BYTES = 64 * 1024;
/** A larger buffer is not kept for the next request. */
const KEPT_BYTES = 1024 * 1024;
/** Shorter texts are copied by a loop, which is faster than a call. */
const SHORT_CHARACTERS = 32;
/** The space for a type byte, ten digits, CR LF, and the CR LF after a payload. */
const HEADER_BYTES = 16;

export class CommandFrames {
  buf = Buffer.allocUnsafeSlow(FIRST_BYTES);
  end = 0;

  /** Replaces the frames of the last call. */
  write(commands: readonly CommandWords[]): void {
    if (this.buf.length > KEPT_BYTES) this.buf = Buffer.allocUnsafeSlow(FIRST_BYTES);
    this.end = 0;
    for (const words of commands) {
      this.reserve(HEADER_BYTES);
      this.header(42, words.length);
      for (const word of words) this.argument(word);
    }
  }

  private argument(word: CommandArgument): void {
    const text = typeof word === 'number' ? String(word) : word;
    if (typeof text === 'string' && text.length <= SHORT_CHARACTERS && this.shortArgument(text)) return;
    const bytes = typeof text === 'string' ? Buffer.byteLength(text) : text.length;
    this.reserve(bytes + HEADER_BYTES);
    this.header(36, bytes);
    if (typeof text === 'string') this.buf.write(text, this.end);
    else text.copy(this.buf, this.end);
    this.end += bytes;
    this.lineEnd();
  }

  /** Works like `argument`, without calls into the library. Returns false and writes nothing if the text is not ASCII. */
  private shortArgument(text: string): boolean {
    this.reserve(text.length + HEADER_BYTES);
    const { buf, end } = this;
    this.header(36, text.length);
    let pos = this.end;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code > 127) {
        this.end = end;
        return false;
      }
      buf[pos++] = code;
    }
    this.end = pos;
    this.lineEnd();
    return true;
  }

  private header(type: number, count: number): void {
    this.buf[this.end++] = type;
    if (count < 10) this.buf[this.end++] = 48 + count;
    else if (count < 100) {
      this.buf[this.end++] = 48 + Math.floor(count / 10);
      this.buf[this.end++] = 48 + (count % 10);
    } else this.end += this.buf.write(String(count), this.end, 'latin1');
    this.lineEnd();
  }

  private lineEnd(): void {
    this.buf[this.end++] = 13;
    this.buf[this.end++] = 10;
  }

  private reserve(bytes: number): void {
    if (this.end + bytes <= this.buf.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(this.end + bytes, this.buf.length * 2));
    this.buf.copy(larger, 0, 0, this.end);
    this.buf = larger;
  }
}
