/** Remembers what was parsed from short texts: scripts use the same patterns and formats again and again. */
import { detachedText } from '../runtime/limits.ts';

const MAX_TEXTS = 500;
/** Longer ones are parsed each time. */
const LONGEST_TEXT = 1000;
/** The texts together may be this long. Each character can become an object of 200 bytes. */
const MAX_TOTAL_LENGTH = 16 * 1024;

/**
 * A cache that is emptied when it is full. Its results are shared between all callers; long texts are parsed each time.
 */
export class ParsedTexts<Parsed> {
  private readonly known = new Map<string, Parsed>();
  private readonly parse: (text: string) => Parsed;
  private totalLength = 0;

  constructor(parse: (text: string) => Parsed) {
    this.parse = parse;
  }

  get(text: string): Parsed {
    const known = this.known.get(text);
    if (known !== undefined) return known;
    if (text.length > LONGEST_TEXT) return this.parse(text);
    const own = detachedText(text);
    const parsed = this.parse(own);
    if (this.known.size >= MAX_TEXTS || this.totalLength > MAX_TOTAL_LENGTH) {
      this.known.clear();
      this.totalLength = 0;
    }
    this.known.set(own, parsed);
    this.totalLength += own.length;
    return parsed;
  }
}
