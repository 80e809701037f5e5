/**
 * Glob matching of bytes for KEYS, SCAN MATCH, CONFIG GET and PSUBSCRIBE: `*`, `?`, `[abc]`, `[^a-z]` and `\x`.
 *
 * The matcher backtracks to the last `*` only: the last star can skip everything that an earlier one could. So its time
 * is bounded by pattern bytes × text bytes, and a hostile pattern such as `a*a*a*a*b` cannot stall a thread.
 */
import { BACKSLASH, CARET, CLOSE_BRACKET, MINUS, OPEN_BRACKET, STAR } from '../../../resp/ascii.ts';

const QUESTION = 0x3f;

/** Returns the ASCII lower case of a byte. */
export function lower(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}

/**
 * Returns the end of the class that begins at pattern[p] === '[': the position after its `]`. As in Redis, a class that
 * is not closed ends with the pattern, whose last byte is then a member.
 */
function classEnd(pattern: Uint8Array, p: number, pe: number): number {
  p++;
  if (p < pe && pattern[p] === CARET) p++;
  while (p < pe) {
    const byte = pattern[p];
    if (byte === BACKSLASH && pe - p >= 2) p += 2;
    else if (byte === CLOSE_BRACKET) return p + 1;
    else if (pe - p >= 3 && pattern[p + 1] === MINUS) p += 3;
    else p++;
  }
  return pe;
}

/** Returns true if `byte` is in the class that begins at pattern[p] === '['. */
function classHas(pattern: Uint8Array, p: number, pe: number, byte: number, nocase: boolean): boolean {
  p++;
  const negated = p < pe && pattern[p] === CARET;
  if (negated) p++;
  const wanted = nocase ? lower(byte) : byte;
  let found = false;
  while (p < pe) {
    const member = pattern[p];
    if (member === BACKSLASH && pe - p >= 2) {
      // An escaped member is case-sensitive, even with `nocase`.
      if (pattern[p + 1] === byte) found = true;
      p += 2;
    } else if (member === CLOSE_BRACKET) {
      break;
    } else if (pe - p >= 3 && pattern[p + 1] === MINUS) {
      // Ranges compare signed bytes, like Redis on x86: this matters for ranges across 0x7f.
      let from = (member << 24) >> 24;
      let to = (pattern[p + 2] << 24) >> 24;
      if (from > to) {
        const swap = from;
        from = to;
        to = swap;
      }
      if (nocase) {
        from = lower(from);
        to = lower(to);
      }
      const signed = (wanted << 24) >> 24;
      if (signed >= from && signed <= to) found = true;
      p += 3;
    } else {
      if ((nocase ? lower(member) : member) === wanted) found = true;
      p++;
    }
  }
  return found !== negated;
}

/**
 * Returns true if text[ts, te) matches pattern[ps, pe). `nocase` ignores the case of ASCII letters. Never throws and
 * allocates nothing.
 */
export function globMatch(
  pattern: Uint8Array,
  ps: number,
  pe: number,
  text: Uint8Array,
  ts: number,
  te: number,
  nocase: boolean,
): boolean {
  // As in Redis, the empty string matches the empty pattern and `*`, but not `**`.
  if (ts === te) return ps === pe || (pe - ps === 1 && pattern[ps] === STAR);
  let p = ps;
  let t = ts;
  let afterStar = -1;
  let starText = 0;
  for (;;) {
    let stepped = false;
    if (p < pe) {
      const token = pattern[p];
      if (token === STAR) {
        do p++;
        while (p < pe && pattern[p] === STAR);
        if (p === pe) return true;
        afterStar = p;
        starText = t;
        continue;
      }
      if (t < te) {
        const byte = text[t];
        if (token === QUESTION) {
          p++;
          stepped = true;
        } else if (token === OPEN_BRACKET) {
          if (classHas(pattern, p, pe, byte, nocase)) {
            p = classEnd(pattern, p, pe);
            stepped = true;
          }
        } else {
          // A backslash at the end of the pattern is a literal.
          const at = token === BACKSLASH && p + 1 < pe ? p + 1 : p;
          const literal = pattern[at];
          if (literal === byte || (nocase && lower(literal) === lower(byte))) {
            p = at + 1;
            stepped = true;
          }
        }
        if (stepped) {
          t++;
          continue;
        }
      }
    } else if (t === te) {
      return true;
    }
    if (afterStar < 0 || starText >= te) return false;
    p = afterStar;
    t = ++starText;
  }
}
