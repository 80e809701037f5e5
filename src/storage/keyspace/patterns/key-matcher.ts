/**
 * The key selector that begins a rule in the settings durability-rule and memory-rule: `db:<number>`, or a glob pattern
 * as in KEYS.
 */
import { globMatch } from './glob.ts';

const DATABASE = /^db:(\d+)$/;

/** Decides whether a rule applies to a key, by its database or by a glob pattern. */
export class KeyMatcher {
  /** The database that it matches, or -1 if it matches keys by the pattern. */
  readonly db: number;
  private readonly pattern: Uint8Array;

  /** `word` is a latin1 string. */
  constructor(word: string) {
    const db = DATABASE.exec(word);
    this.db = db === null ? -1 : Number(db[1]);
    this.pattern = Buffer.from(word, 'latin1');
  }

  /** Returns true if the rule applies to key buf[start, end) in database `db`. */
  matches(db: number, buf: Uint8Array, start: number, end: number): boolean {
    if (this.db >= 0) return this.db === db;
    return globMatch(this.pattern, 0, this.pattern.length, buf, start, end, false);
  }
}
