/**
 * Key and channel patterns of ACL rules. Literal patterns and patterns with a single leading or trailing '*' are
 * matched by byte comparison; all other patterns use globMatch.
 */
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';

const STAR = '*';
const SPECIAL = /[*?[\\]/;
/** How a name is compared with the pattern: exactly, by prefix, by suffix, or as a glob. */
const RULE = { equal: 0, beginWith: 1, endWith: 2, match: 3 } as const;

/** An immutable, case-sensitive pattern that matches byte ranges. Only the empty pattern matches the empty name. */
export class NamePattern {
  /** The pattern, in latin1. */
  readonly text: string;
  private readonly rule: number;
  /** The bytes that names are compared with: the pattern without its '*', or the whole pattern for RULE.match. */
  private readonly bytes: Buffer;

  constructor(text: string) {
    this.text = text;
    let [rule, plain]: [number, string] = [RULE.equal, text];
    if (text.endsWith(STAR)) [rule, plain] = [RULE.beginWith, text.slice(0, -1)];
    else if (text.startsWith(STAR)) [rule, plain] = [RULE.endWith, text.slice(1)];
    this.rule = SPECIAL.test(plain) ? RULE.match : rule;
    this.bytes = Buffer.from(this.rule === RULE.match ? text : plain, 'latin1');
  }

  matches(buf: Buffer, start: number, end: number): boolean {
    const { bytes, rule } = this;
    // As in Redis, `*` does not match the empty name: only allkeys allows it.
    if (start === end) return this.text === '';
    if (rule === RULE.match) return globMatch(bytes, 0, bytes.length, buf, start, end, false);
    const { length } = bytes;
    if (end - start < length || (rule === RULE.equal && end - start !== length)) return false;
    const from = rule === RULE.endWith ? end - length : start;
    for (let i = 0; i < length; i++) if (buf[from + i] !== bytes[i]) return false;
    return true;
  }
}
