/**
 * Codecs for settings with several words or letters: save points, buffer limits, addresses, event classes and so on.
 */
import type { ParseContext, RewriteLine, SettingValue } from './settings-codec.ts';
import { Refusal, WordsCodec } from './settings-codec.ts';
import { joinWords, memoryText, parseLooseInteger, parseMemory } from './settings-words.ts';

export const WRONG_COUNT = 'wrong number of arguments';

function isEmptyList(words: string[]): boolean {
  return words.length === 0 || (words.length === 1 && words[0] === '');
}

/**
 * Parses "seconds changes" pairs. In a file the first line replaces the default, further lines add pairs, and ""
 * empties the list.
 */
export class SavePointsCodec extends WordsCodec {
  readonly accepts = 'pairs of seconds and changes, or ""';
  parse(words: string[], context: ParseContext): string | Refusal {
    if (isEmptyList(words)) return '';
    if (words.length % 2 !== 0) return new Refusal('Invalid save parameters');
    const numbers: string[] = [];
    for (let i = 0; i < words.length; i++) {
      const number = parseLooseInteger(words[i]);
      if (number === null || number < (i % 2 === 0 ? 1n : 0n)) return new Refusal('Invalid save parameters');
      numbers.push(number.toString());
    }
    const text = numbers.join(' ');
    const adds = context.starting && !context.first && context.previous !== '';
    return adds ? `${context.previous} ${text}` : text;
  }
  rewrite(value: SettingValue): RewriteLine[] {
    if (value === '') return [{ words: '""', force: true }];
    const words = (value as string).split(' ');
    const lines: RewriteLine[] = [];
    for (let i = 0; i < words.length; i += 2) lines.push({ words: `${words[i]} ${words[i + 1]}`, force: true });
    return lines;
  }
}

/** The client classes, in the order in which their limits are written to the settings store. */
const OUTPUT_CLASSES = ['normal', 'slave', 'pubsub'];
const OUTPUT_SYNONYMS: Record<string, string> = { replica: 'slave' };
/** Numbers for each class: hard limit in bytes, soft limit in bytes, soft limit in seconds. */
export const OUTPUT_LIMIT_NUMBERS = 3;

/** Parses "class hard soft seconds" groups. Other classes keep their limits. */
export class OutputLimitsCodec extends WordsCodec {
  override readonly numberCount = OUTPUT_CLASSES.length * OUTPUT_LIMIT_NUMBERS;
  readonly accepts = '(normal | replica | pubsub) hard-limit soft-limit soft-seconds, once or several times';
  parse(words: string[], context: ParseContext): string | Refusal {
    if (words.length % 4 !== 0) return new Refusal('Wrong number of arguments in buffer limit configuration.');
    const limits = (context.previous as string).split(' ');
    for (let i = 0; i < words.length; i += 4) {
      const name = words[i].toLowerCase();
      const index = OUTPUT_CLASSES.indexOf(OUTPUT_SYNONYMS[name] ?? name);
      if (index < 0) return new Refusal('Invalid client class specified in buffer limit configuration.');
      const hard = parseMemory(words[i + 1]);
      const soft = parseMemory(words[i + 2]);
      const seconds = parseLooseInteger(words[i + 3]);
      if (hard === null || soft === null || seconds === null || BigInt.asIntN(32, seconds) < 0n) {
        return new Refusal('Error in hard, soft or soft_seconds setting in buffer limit configuration.');
      }
      limits.splice(index * 4 + 1, 3, hard.toString(), soft.toString(), BigInt.asIntN(32, seconds).toString());
    }
    return limits.join(' ');
  }
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    const words = (value as string).split(' ');
    const usual = (defaultValue as string).split(' ');
    return OUTPUT_CLASSES.map((name, index) => {
      const [, hard, soft, seconds] = words.slice(index * 4, index * 4 + 4);
      const force = usual.slice(index * 4, index * 4 + 4).join(' ') !== `${name} ${hard} ${soft} ${seconds}`;
      const shown = name === 'slave' ? 'replica' : name;
      return { words: `${shown} ${memoryText(BigInt(hard))} ${memoryText(BigInt(soft))} ${seconds}`, force };
    });
  }
  override writeNumbers(value: SettingValue, into: Float64Array, at: number): void {
    const words = (value as string).split(' ');
    for (let index = 0; index < OUTPUT_CLASSES.length; index++) {
      for (let i = 0; i < OUTPUT_LIMIT_NUMBERS; i++) {
        into[at + index * OUTPUT_LIMIT_NUMBERS + i] = Number(words[index * 4 + 1 + i]);
      }
    }
  }
}

/** The codec of oom-score-adj-values. The value is the three integers in decimal, with spaces between them. */
export class OomScoresCodec extends WordsCodec {
  readonly accepts = 'three integers -2000..2000';
  parse(words: string[]): string | Refusal {
    if (words.length !== 3) return new Refusal(WRONG_COUNT);
    const scores: string[] = [];
    for (const word of words) {
      const score = parseLooseInteger(word);
      if (score === null || score < -2000n || score > 2000n) {
        return new Refusal('Invalid oom-score-adj-values, elements must be between -2000 and 2000.');
      }
      scores.push(score.toString());
    }
    return scores.join(' ');
  }
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    return [{ words: value as string, force: value !== defaultValue }];
  }
}

/** The flags of notify-keyspace-events in display order. */
const EVENT_LETTERS = 'g$lshzxetdanocKEm';
/**
 * The flags that `A` expands to. `A` also includes `a`, but a value is already displayed as `A` if it contains all of
 * these Redis 7 flags.
 */
const ALL_EVENTS = EVENT_LETTERS.slice(0, 10);
/**
 * Redis 8.8's flags for subkey (hash field) notifications. Skein rejects them, because subscribers would never receive
 * an event.
 */
const SUBKEY_LETTERS = 'STIV';

/**
 * The codec of notify-keyspace-events. The normalized value contains each flag once, in a fixed order, abbreviated to
 * `A` where possible.
 */
export class EventClassesCodec extends WordsCodec {
  override readonly manyWords = false;
  readonly accepts = 'letters out of Ag$lshzxeKEtmdnoca, or ""';
  parse(words: string[]): string | Refusal {
    const given = new Set(words[0].replaceAll('A', () => ALL_EVENTS));
    if (!given.isSubsetOf(new Set(EVENT_LETTERS + SUBKEY_LETTERS)))
      return new Refusal("Invalid event class character. Use 'Ag$lshzxeKEtmdnoca'.");
    if (!given.isDisjointFrom(new Set(SUBKEY_LETTERS)))
      return new Refusal(
        'Skein does not support subkey notifications. Remove S, T, I and V if no client subscribes to them.',
      );
    const text = [...EVENT_LETTERS].filter((letter) => given.has(letter)).join('');
    return text.startsWith(ALL_EVENTS) ? `A${text.slice(ALL_EVENTS.length).replace('a', '')}` : text;
  }
  /** Like Redis, CONFIG GET hides `n`, `o` and `c` after `A`, and CONFIG REWRITE keeps them. */
  override format(value: SettingValue): string {
    return (value as string).replace(/^An?o?c?/, 'A');
  }
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    return [{ words: `"${value}"`, force: value !== defaultValue }];
  }
}

/**
 * The codec of `bind` and similar settings. The value is a space-separated list of addresses, which are not validated
 * here.
 */
export class AddressesCodec extends WordsCodec {
  readonly accepts = 'up to 16 addresses (* = all IPv4, ::* = all IPv6), or ""';
  parse(words: string[]): string | Refusal {
    if (words.length > 16) return new Refusal('Too many bind addresses specified.');
    return isEmptyList(words) ? '' : words.join(' ');
  }
  rewrite(value: SettingValue, defaultValue: SettingValue): RewriteLine[] {
    if (value === defaultValue) return [];
    return [{ words: joinWords((value as string).split(' ')), force: true }];
  }
}

/** Parses percentiles with at most six decimals. */
export class PercentilesCodec extends WordsCodec {
  readonly accepts = 'numbers 0..100, or ""';
  parse(words: string[]): string | Refusal {
    if (isEmptyList(words)) return '';
    const shown: string[] = [];
    for (const word of words) {
      const percentile = /^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)(e[+-]?[0-9]+)?$/i.test(word) ? Number(word) : Number.NaN;
      if (Number.isNaN(percentile)) return new Refusal('Invalid latency-tracking-info-percentiles parameters');
      if (percentile < 0 || percentile > 100) {
        return new Refusal('latency-tracking-info-percentiles parameters should sit between [0.0,100.0]');
      }
      shown.push(percentile.toFixed(6).replace(/\.?0+$/, ''));
    }
    return shown.join(' ');
  }
  rewrite(value: SettingValue): RewriteLine[] {
    return [{ words: value === '' ? '""' : (value as string), force: true }];
  }
}

const SYNC_POLICIES = ['everysec', 'always', 'no'];

/** Parses "shard policy" pairs. Repeated lines in a file add pairs; "" empties the list. */
export class ShardPoliciesCodec extends WordsCodec {
  readonly accepts = `pairs of a shard number and ${SYNC_POLICIES.join(' | ')}, or ""`;
  parse(words: string[], context: ParseContext): string | Refusal {
    if (isEmptyList(words)) return '';
    if (words.length % 2 !== 0) return new Refusal(WRONG_COUNT);
    const keep = context.starting && !context.first;
    const policies = shardPolicies(keep ? (context.previous as string) : '');
    for (let i = 0; i < words.length; i += 2) {
      const policy = words[i + 1].toLowerCase();
      if (!/^(0|[1-9][0-9]{0,3})$/.test(words[i])) return new Refusal('shard numbers must be between 0 and 9999');
      if (!SYNC_POLICIES.includes(policy)) {
        return new Refusal(`argument(s) must be one of the following: ${SYNC_POLICIES.join(', ')}`);
      }
      policies.set(Number(words[i]), policy);
    }
    return [...policies]
      .sort((a, b) => a[0] - b[0])
      .map(([shard, policy]) => `${shard} ${policy}`)
      .join(' ');
  }
  rewrite(value: SettingValue): RewriteLine[] {
    return [...shardPolicies(value as string)].map(([shard, policy]) => ({ words: `${shard} ${policy}`, force: true }));
  }
}

/** Parses a value of shard-appendfsync: shard number → policy. */
export function shardPolicies(value: string): Map<number, string> {
  const policies = new Map<number, string>();
  if (value === '') return policies;
  const words = value.split(' ');
  for (let i = 0; i < words.length; i += 2) policies.set(Number(words[i]), words[i + 1]);
  return policies;
}
