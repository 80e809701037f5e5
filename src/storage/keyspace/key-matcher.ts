/** The first word of a rule in the settings durability-rule and memory-rule: `db:<number>`, or a pattern as in KEYS. */
import { globMatch } from './glob.ts';

const DATABASE = /^db:(\d+)$/;

export class KeyMatcher {
  /** The database that it stands for; -1: it stands for keys that match the pattern. */
  readonly db: number;
  private readonly pattern: Uint8Array;

  /** `word`: latin1. */
  constructor(word: string) {
    const db = DATABASE.exec(word);
    this.db = db === null ? -1 : Number(db[1]);
    this.pattern = Buffer.from(word, 'latin1');
  }

  /** Does it stand for key buf[start, end) in database `db`? */
  matches(db: number, buf: Uint8Array, start: number, end: number): boolean {
    if (this.db >= 0) return this.db === db;
    return globMatch(this.pattern, 0, this.pattern.length, buf, start, end, false);
  }
}
