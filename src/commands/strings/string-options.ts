/** Parses the options of SET, GETEX and MSETEX. */

import { ERR, invalidExpireTime } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_INT64, parseInt64, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

export const OPTION = {
  nx: 1,
  xx: 2,
  get: 4,
  keepttl: 8,
  ex: 16,
  px: 32,
  exat: 64,
  pxat: 128,
  persist: 256,
  ifeq: 512,
  ifne: 1024,
  ifdeq: 2048,
  ifdne: 4096,
} as const;

/** Options that compare the old value, or its digest, with an argument. */
export const COMPARISONS = OPTION.ifeq | OPTION.ifne | OPTION.ifdeq | OPTION.ifdne;
const CONDITIONS = OPTION.nx | OPTION.xx | COMPARISONS;
const EXPIRIES = OPTION.ex | OPTION.px | OPTION.exat | OPTION.pxat;
const SECONDS = OPTION.ex | OPTION.exat;
const RELATIVE = OPTION.ex | OPTION.px;
const LIFETIMES = EXPIRIES | OPTION.keepttl | OPTION.persist;

interface OptionRule {
  readonly word: string;
  readonly bit: number;
  /** The OPTION bits that conflict with this option if they were given earlier. */
  readonly excludes: number;
  /** True if the option takes an argument. */
  readonly valued: boolean;
}

/**
 * Defines an option that conflicts with the other options in `group`. It may be repeated, and the last occurrence
 * applies.
 */
function rule(word: keyof typeof OPTION, group: number, valued: boolean): OptionRule {
  const bit = OPTION[word];
  return { word, bit, excludes: group & ~bit, valued };
}

/** Defines IFEQ, IFNE, IFDEQ or IFDNE. These conflict with every condition, including a repetition of themselves. */
function comparison(word: 'ifeq' | 'ifne' | 'ifdeq' | 'ifdne'): OptionRule {
  return { word, bit: OPTION[word], excludes: CONDITIONS, valued: true };
}

const LIFETIME_RULES = [
  rule('ex', LIFETIMES, true),
  rule('px', LIFETIMES, true),
  rule('exat', LIFETIMES, true),
  rule('pxat', LIFETIMES, true),
];

/** IFEQ, IFNE, IFDEQ and IFDNE. */
export const COMPARISON_RULES = [comparison('ifeq'), comparison('ifne'), comparison('ifdeq'), comparison('ifdne')];

/** Options of SET. */
export const SET_RULES: readonly OptionRule[] = [
  ...LIFETIME_RULES,
  rule('nx', CONDITIONS, false),
  rule('xx', CONDITIONS, false),
  rule('get', 0, false),
  rule('keepttl', LIFETIMES, false),
  ...COMPARISON_RULES,
];

/** Options of GETEX. */
export const GETEX_RULES: readonly OptionRule[] = [...LIFETIME_RULES, rule('persist', LIFETIMES, false)];

/** The parsed options of SET, GETEX, MSETEX or DELEX. Reusable: each `read` overwrites them. */
export class StringOptions {
  /** OPTION bits. */
  bits = 0;
  /** The index of the argument with the time of EX, PX, EXAT or PXAT. It is valid only if `hasTime`. */
  timeArg = 0;
  /** The index of the argument that IFEQ, IFNE, IFDEQ or IFDNE compares with. */
  comparandArg = 0;

  /**
   * Parses the arguments starting at `first`. Returns false on a syntax error. A record (`isRecord`) may contain
   * conflicting options, because Redis and Valkey accept them in some orders. In that case the last expiry option
   * applies, and conflicting conditions are dropped, because they already held on the master.
   */
  read(args: Args, first: number, rules: readonly OptionRule[], isRecord = false): boolean {
    let dropped = 0;
    this.bits = 0;
    for (let i = first; i < args.count; i++) {
      const found = this.match(args, i, rules);
      if (found === null) return false;
      const conflicts = this.bits & found.excludes;
      if (conflicts !== 0 && !isRecord) return false;
      if ((conflicts & CONDITIONS) !== 0) dropped = CONDITIONS;
      this.bits &= ~conflicts;
      this.bits |= found.bit;
      if (!found.valued) continue;
      i++;
      if ((found.bit & EXPIRIES) !== 0) this.timeArg = i;
      else this.comparandArg = i;
    }
    this.bits &= ~dropped;
    return true;
  }

  private match(args: Args, i: number, rules: readonly OptionRule[]): OptionRule | null {
    for (const option of rules) {
      if (!args.equalsIgnoreCase(i, option.word)) continue;
      return option.valued && i + 1 === args.count ? null : option;
    }
    return null;
  }

  get hasTime(): boolean {
    return (this.bits & EXPIRIES) !== 0;
  }

  /** Returns the expiry time in Unix ms, or NaN after an error reply. Call it only if `hasTime`. */
  expiry(args: Args, nowMs: number, commandName: string, reply: ReplyWriter): number {
    const unitMs = (this.bits & SECONDS) !== 0 ? 1000 : 1;
    const baseMs = (this.bits & RELATIVE) !== 0 ? nowMs : 0;
    return expiryArgument(args, this.timeArg, unitMs, baseMs, commandName, reply);
  }
}

/**
 * Parses an expiry argument, which must be positive. Returns `baseMs` + argument `index` * `unitMs`, or NaN after an
 * error reply. A result that overflows int64 is an error, as in Redis. Skein stores expiry times in 53 bits, so a time
 * after the year 287396 is clamped to the maximum.
 */
export function expiryArgument(
  args: Args,
  index: number,
  unitMs: number,
  baseMs: number,
  commandName: string,
  reply: ReplyWriter,
): number {
  const given = parseInteger(args.buf, args.starts[index], args.ends[index]);
  const expiry = given * unitMs + baseMs;
  if (given > 0 && Number.isSafeInteger(expiry)) return expiry;
  const exact = parseInt64(args.buf, args.starts[index], args.ends[index]);
  if (exact === null) return reply.reject(ERR.NOT_INTEGER, Number.NaN);
  if (exact <= 0n || exact * BigInt(unitMs) > MAX_INT64 - BigInt(baseMs))
    return reply.reject(invalidExpireTime(commandName), Number.NaN);
  return Number.MAX_SAFE_INTEGER;
}
