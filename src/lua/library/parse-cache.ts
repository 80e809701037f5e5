/** Caches the results of parsing short strings, because scripts use the same patterns and formats repeatedly. */
import { detachedText } from '../runtime/limits.ts';

const MAX_TEXTS = 500;
/** Longer strings are not cached. */
const LONGEST_TEXT = 1000;
/** The limit on the total length of the cached strings. Each character can produce an object of 200 bytes. */
const MAX_TOTAL_LENGTH = 16 * 1024;

/**
 * A cache of parse results that is cleared when it is full. All callers share the cached results. Long strings are
 * parsed on every call.
 */
export class ParseCache<Parsed> {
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
