/**
 * Codecs for the settings that apply to a subset of keys: durability-rule, memory-rule and history-rule. Each rule
 * begins with a key pattern or `db:<number>`.
 */
import type { ParseContext, RewriteLine, SettingValue } from './settings-codec.ts';
import { Refusal, WordsCodec } from './settings-codec.ts';
import { parseMemory, quoteWord } from './settings-words.ts';

/** The same as RULES_TEXT_BYTES in src/storage/shard/shared-memory.ts. */
const MAX_BYTES = 4092;
/** The same as MAX_RULES in src/storage/keyspace/key-accounts.ts. */
const MAX_MEMORY_RULES = 30;
const WRONG_COUNT = 'wrong number of arguments';
const DURABILITIES = ['none', 'everysec', 'always'];
export const EVICTION_POLICIES = [
  'volatile-lru',
  'volatile-lrm',
  'volatile-lfu',
  'volatile-random',
  'volatile-ttl',
  'allkeys-lru',
  'allkeys-lrm',
  'allkeys-lfu',
  'allkeys-random',
  'noeviction',
];
/** The placeholder stored for a memory rule without a policy: the rule follows the maxmemory-policy setting. */
const GENERAL_POLICY = 'maxmemory-policy';

/** Parses an ordered list of rules, each with the same number of words. Repeated lines in a file add rules. */
abstract class RulesCodec extends WordsCodec {
  protected abstract readonly wordsPerRule: number;

  /** Parses the rule that starts at `words[at]`. Returns its normalized words, or a Refusal if it is invalid. */
  protected abstract ruleAt(words: string[], at: number): string[] | Refusal;

  /** Returns how many of the words belong to the rule that begins with word `at`. */
  protected lengthAt(_words: string[], _at: number): number {
    return this.wordsPerRule;
  }

  parse(words: string[], context: ParseContext): string | Refusal {
    if (words.length === 0 || (words.length === 1 && words[0] === '')) return '';
    const rules = context.starting && !context.first && context.previous !== '' ? [context.previous as string] : [];
    for (let at = 0; at < words.length; at += this.lengthAt(words, at)) {
      if (at + this.lengthAt(words, at) > words.length) return new Refusal(WRONG_COUNT);
      if (words[at] === '' || /\s/.test(words[at]))
        return new Refusal('a pattern cannot be empty or contain whitespace: use ? to match a space');
      const rule = this.ruleAt(words, at);
      if (rule instanceof Refusal) return rule;
      rules.push(rule.join(' '));
    }
    const text = rules.join(' ');
    return text.length <= MAX_BYTES ? text : new Refusal(`the rules are longer than ${MAX_BYTES} bytes`);
  }

  rewrite(value: SettingValue): RewriteLine[] {
    const words = value === '' ? [] : (value as string).split(' ');
    const lines: RewriteLine[] = [];
    for (let i = 0; i < words.length; i += this.wordsPerRule) {
      const more = words.slice(i + 1, i + this.wordsPerRule);
      lines.push({ words: [quoteWord(words[i]), ...more].join(' '), force: true });
    }
    return lines;
  }
}

/** Parses rules that consist of a key pattern and an AOF fsync policy. */
export class DurabilityRulesCodec extends RulesCodec {
  readonly accepts = `pairs of a pattern or db:<number> and ${DURABILITIES.join(' | ')}, or ""`;
  protected readonly wordsPerRule = 2;

  protected ruleAt(words: string[], at: number): string[] | Refusal {
    const policy = words[at + 1].toLowerCase();
    if (DURABILITIES.includes(policy)) return [words[at], policy];
    return new Refusal(`argument(s) must be one of the following: ${DURABILITIES.join(', ')}`);
  }
}

/**
 * Parses rules that consist of a key pattern, a size and an optional eviction policy. The normalized value always
 * includes a policy.
 */
export class MemoryRulesCodec extends RulesCodec {
  readonly accepts =
    'a pattern or db:<number>, then a size, then a policy of maxmemory-policy if it differs; once or several times, or ""';
  protected readonly wordsPerRule = 3;

  protected override lengthAt(words: string[], at: number): number {
    return isPolicy(words[at + 2] ?? '') ? 3 : 2;
  }

  protected ruleAt(words: string[], at: number): string[] | Refusal {
    const bytes = parseMemory(words[at + 1]);
    if (bytes === null || !/^\d/.test(words[at + 1])) return new Refusal('argument must be a memory value');
    const policy = words[at + 2] ?? '';
    return [words[at], String(bytes), isPolicy(policy) ? policy.toLowerCase() : GENERAL_POLICY];
  }

  override parse(words: string[], context: ParseContext): string | Refusal {
    const text = super.parse(words, context);
    if (text instanceof Refusal || text.split(' ').length <= MAX_MEMORY_RULES * 3) return text;
    return new Refusal(`there can be at most ${MAX_MEMORY_RULES} rules`);
  }
}

const UNIT_MS: Record<string, number> = { ms: 1, '': 1000, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
/** Additional bytes that each active history rule needs, to store the time at which it took effect. */
const START_TIME_BYTES = 16;

/**
 * Returns the milliseconds of a text such as `90s` or `2h`, or null if it is not a positive duration. Units are
 * case-insensitive, except for `M`, which is rejected because it commonly means a month.
 */
export function parseDuration(text: string): number | null {
  const parts = /^([1-9]\d{0,6})(ms|s|m|h|d|)$/i.exec(text);
  return parts === null || parts[2] === 'M' ? null : Number(parts[1]) * UNIT_MS[parts[2].toLowerCase()];
}

/** Parses rules that have a key pattern and a duration. */
export class HistoryRulesCodec extends RulesCodec {
  readonly accepts = 'pairs of a pattern or db:<number> and a duration in ms, s, m, h or d, or ""';
  protected readonly wordsPerRule = 2;

  protected ruleAt(words: string[], at: number): string[] | Refusal {
    const duration = words[at + 1];
    if (/^\d+M$/.test(duration))
      return new Refusal('the unit M is ambiguous: write m for minutes, or days for months, as in 30d');
    if (parseDuration(duration) === null) return new Refusal('argument must be a duration, such as 90s, 10m, 1h or 7d');
    return [words[at], duration.toLowerCase()];
  }

  override parse(words: string[], context: ParseContext): string | Refusal {
    const text = super.parse(words, context);
    if (text instanceof Refusal || text.length + (text.split(' ').length / 2) * START_TIME_BYTES <= MAX_BYTES)
      return text;
    return new Refusal('the rules are too long');
  }
}

function isPolicy(word: string): boolean {
  const name = word.toLowerCase();
  return name === GENERAL_POLICY || EVICTION_POLICIES.includes(name);
}
