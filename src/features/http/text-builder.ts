/**
 * Builds a string from many short pieces. ASCII pieces are collected as bytes, because a string for each would cost
 * most of the time of a long array.
 */

/** All builders of the thread share this buffer, so `take` must be called before another builder is used. */
const bytes = Buffer.allocUnsafeSlow(16 * 1024);

/** Collects the pieces of one text at a time. */
export class TextBuilder {
  private text = '';
  /** The text continues with bytes[0, used). */
  private used = 0;

  get length(): number {
    return this.text.length + this.used;
  }

  append(text: string): void {
    this.flush();
    this.text += text;
  }

  /** Adds a short ASCII string. */
  ascii(text: string): void {
    if (this.used + text.length > bytes.length) this.flush();
    for (let i = 0; i < text.length; i++) bytes[this.used++] = text.charCodeAt(i);
  }

  /** Adds the few ASCII bytes of buf[start, end). */
  asciiBytes(buf: Buffer, start: number, end: number): void {
    if (this.used + end - start > bytes.length) this.flush();
    let at = this.used;
    for (let i = start; i < end; i++) bytes[at++] = buf[i];
    this.used = at;
  }

  /** Returns the text, and begins a new one. */
  take(): string {
    this.flush();
    const { text } = this;
    this.text = '';
    return text;
  }

  private flush(): void {
    // A comma between two appended strings is not worth a native call.
    if (this.used === 1) this.text += String.fromCharCode(bytes[0]);
    else if (this.used > 0) this.text += bytes.toString('latin1', 0, this.used);
    this.used = 0;
  }
}
