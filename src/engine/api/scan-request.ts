/**
 * The arguments of SCAN, SSCAN, HSCAN and ZSCAN: a cursor, then MATCH and COUNT; TYPE of SCAN, NOVALUES of HSCAN,
 * NOSCORES of ZSCAN.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { type Args, MAX_TEXT_BYTES } from '../../resp/args.ts';
import { digitsValue, parseInteger, parseLong } from '../../resp/numbers.ts';
import { typeName } from '../../storage/keyspace/data-type-table.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { GlobPattern } from '../../storage/keyspace/patterns/glob-pattern.ts';
import { ERR } from './errors.ts';

const DEFAULT_COUNT = 10;
/** A call visits at most COUNT times this many buckets, which bounds its work on a sparse table. */
export const BUCKETS_PER_KEY = 10;
const MAX_CURSOR = 0xffffffffffffffffn;
const FORM = /^([+-]?)(\d+)$/;

/** The options that omit values or scores from the reply, mapped to the command that supports each. */
const NAMES_ONLY = { novalues: 'HSCAN', noscores: 'ZSCAN' } as const;
export type NamesOnlyWord = keyof typeof NAMES_ONLY;
const NAMES_ONLY_WORDS = Object.keys(NAMES_ONLY) as NamesOnlyWord[];

/** The parsed arguments of the running scan command. The object is reused across calls. */
export class ScanRequest {
  cursor = 0;
  count = DEFAULT_COUNT;
  readonly pattern = new GlobPattern();
  /** The index of the argument with the pattern, or 0 if there is none. */
  patternAt = 0;
  /** The index of the argument with the type's name, or 0 if there is none. */
  type = 0;
  /** True if the reply omits values or scores (NOVALUES, NOSCORES). */
  namesOnly = false;
  private readonly cursorAt: number;

  /** `cursorAt` is the index of the cursor. It is 1 for SCAN, which has no key before it and accepts TYPE. */
  constructor(cursorAt: 1 | 2) {
    this.cursorAt = cursorAt;
  }

  /**
   * Parses the cursor as an unsigned 64-bit number, with the semantics of C's strtoul(). Returns an error message, or
   * null. The options are parsed separately, because Redis looks up the key before it parses them.
   */
  parseCursor(args: Args): string | null {
    const at = this.cursorAt;
    const cursor = parseInteger(args.buf, args.starts[at], args.ends[at]);
    // For SSCAN, HSCAN and ZSCAN, an empty cursor is 0, as with C's strtoul().
    if (cursor >= 0 || (at === 2 && args.length(at) === 0)) {
      this.cursor = cursor >= 0 ? cursor : 0;
      return null;
    }
    const match = args.length(at) > MAX_TEXT_BYTES ? null : FORM.exec(args.text(at));
    const value = match === null ? null : digitsValue(match[2]);
    if (match === null || value === null || value > MAX_CURSOR) return 'ERR invalid cursor';
    // Member cursors have 32 bits. Truncate before converting to a number, which would round a 64-bit value and lose
    // its lowest bits.
    this.cursor = Number(BigInt.asUintN(at === 1 ? 64 : 32, match[1] === '-' ? -value : value));
    return null;
  }

  /**
   * Parses the options. Returns an error message, or null. `allowed` is the names-only option (NOVALUES or NOSCORES)
   * that the command supports, if any.
   */
  parseOptions(args: Args, allowed: NamesOnlyWord | null = null): string | null {
    this.count = DEFAULT_COUNT;
    this.pattern.isAll = true;
    this.type = 0;
    this.patternAt = 0;
    this.namesOnly = false;
    for (let i = this.cursorAt + 1; i < args.count; i++) {
      const word = NAMES_ONLY_WORDS.find((one) => args.equalsIgnoreCase(i, one));
      if (word !== undefined) {
        if (word !== allowed) return `ERR ${word.toUpperCase()} option can only be used in ${NAMES_ONLY[word]}`;
        this.namesOnly = true;
        continue;
      }
      const error = i + 1 < args.count ? this.parseValued(args, i) : ERR.SYNTAX;
      if (error !== null) return error;
      i++;
    }
    return null;
  }

  /** Returns true if the key of entry `h` matches the MATCH pattern. */
  matches(ks: Keyspace, h: Handle): boolean {
    if (this.pattern.isAll) return true;
    ks.key(h);
    return this.pattern.fits(ks.kBuf, ks.kStart, ks.kEnd);
  }

  /** Returns true if entry `h` passes both the MATCH and the TYPE filter. */
  wants(ks: Keyspace, h: Handle, args: Args): boolean {
    if (this.type !== 0 && !args.equalsIgnoreCase(this.type, typeName(ks.typeOf(h)).toLowerCase())) return false;
    return this.matches(ks, h);
  }

  /** Parses the option at argument `i` and its value at `i + 1`. Returns an error message, or null. */
  protected parseValued(args: Args, i: number): string | null {
    if (args.equalsIgnoreCase(i, 'count')) {
      this.count = parseLong(args.buf, args.starts[i + 1], args.ends[i + 1]);
      if (Number.isNaN(this.count)) return ERR.NOT_INTEGER;
      if (this.count < 1) return ERR.SYNTAX;
    } else if (args.equalsIgnoreCase(i, 'match')) {
      this.patternAt = i + 1;
      this.pattern.set(args.buf, args.starts[i + 1], args.ends[i + 1]);
    } else if (this.cursorAt === 1 && args.equalsIgnoreCase(i, 'type')) {
      this.type = i + 1;
    } else {
      return ERR.SYNTAX;
    }
    return null;
  }
}
