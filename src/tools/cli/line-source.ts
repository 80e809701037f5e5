/**
 * Where the commands of a session come from: the lines of standard input, or the terminal (line-editor.ts). Lines are
 * byte strings.
 */
import { withoutByteOrderMark } from '../../config/typed-files.ts';

export interface LineSource {
  /** Returns the next line, or null if the input has ended. */
  next(prompt: string): Promise<string | null>;
  /** Resolves when the user types something or the input has ended. */
  activity(): Promise<void>;
  close(): void;
}

/**
 * Splits a stream into lines at LF; a CR is preserved. A final line without LF is also returned, after which `next`
 * returns null.
 */
export class PipedLines implements LineSource {
  private readonly chunks: AsyncIterator<string>;
  private readonly parts: string[] = [];
  /** The complete lines read so far, in reverse order so that `pop` returns the next line. */
  private lines: string[] = [];
  private ended = false;

  constructor(input: NodeJS.ReadableStream) {
    input.setEncoding('latin1');
    this.chunks = (input as AsyncIterable<string>)[Symbol.asyncIterator]();
  }

  async next(): Promise<string | null> {
    await this.activity();
    const line = this.lines.pop();
    // Any line can start a file, as in `cat a b | skein cli`.
    return line === undefined ? null : withoutByteOrderMark(line);
  }

  async activity(): Promise<void> {
    while (this.lines.length === 0 && !this.ended) {
      const { done, value } = await this.chunks.next();
      if (done) {
        this.ended = true;
        const rest = this.parts.join('');
        if (rest !== '') this.lines.push(rest);
      } else if (value.includes('\n')) {
        const lines = (this.parts.splice(0).join('') + value).split('\n');
        this.parts.push(lines.pop() ?? '');
        this.lines = lines.reverse();
      } else this.parts.push(value);
    }
  }

  close(): void {}
}
