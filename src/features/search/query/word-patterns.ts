/**
 * Term matchers for the affix, wildcard and fuzzy patterns of a query. Strings are UTF-8 bytes represented as latin1.
 */
import { unescaped } from '../index/tokens.ts';
import { decodeUtf8 } from '../utf8-text.ts';

export interface WordPattern {
  /** A prefix that every matching term starts with. May be empty. */
  readonly prefix: string;
  readonly fits: (text: string) => boolean;
  /**
   * An upper bound on how often `fits` compares each character of a term, if that depends on the pattern. Used to
   * charge the budget.
   */
  readonly passes?: number;
  /** The pattern as FT.EXPLAIN shows it. */
  readonly notation: string;
}

/** Longer terms never match a fuzzy pattern, which bounds the time of one test. */
const MAX_COMPARED_BYTES = 256;

/** Splits a string into code points, or into bytes if it is not valid UTF-8. */
function lettersOf(bytes: string): ArrayLike<string> {
  const text = decodeUtf8(bytes);
  return text === null || text === bytes ? bytes : [...text];
}

/** Returns the pattern for `part*`, `*part` or `*part*`. */
export function affixPattern(part: string, isOpenBefore: boolean, isOpenAfter: boolean): WordPattern {
  if (!isOpenBefore) return { prefix: part, fits: (text) => text.startsWith(part), notation: `PREFIX{${part}*}` };
  if (!isOpenAfter) return { prefix: '', fits: (text) => text.endsWith(part), notation: `SUFFIX{*${part}}` };
  return { prefix: '', fits: (text) => text.includes(part), notation: `INFIX{*${part}*}` };
}

const ANY_LETTER = 0;
const ANY_LETTERS = 1;

/** Returns the pattern of `w'…'`: `?` is one letter, `*` is any number of them, and a backslash escapes. */
export function wildcardPattern(pattern: string): WordPattern {
  const letters = lettersOf(pattern);
  const parts: (string | typeof ANY_LETTER | typeof ANY_LETTERS)[] = [];
  for (let i = 0; i < letters.length; i++) {
    if (letters[i] === '\\' && i + 1 < letters.length) parts.push(letters[++i]);
    else parts.push(letters[i] === '*' ? ANY_LETTERS : letters[i] === '?' ? ANY_LETTER : letters[i]);
  }
  const fits = (text: string): boolean => {
    const word = lettersOf(text);
    // After a mismatch, backtrack only to the last star and let it consume one more character. Backtracking to earlier
    // stars cannot produce a new match.
    let [part, at, afterStar, starEnd] = [0, 0, -1, 0];
    while (at < word.length) {
      if (parts[part] === ANY_LETTERS) {
        afterStar = ++part;
        starEnd = at;
      } else if (parts[part] === ANY_LETTER || parts[part] === word[at]) {
        part++;
        at++;
      } else if (afterStar < 0) return false;
      else {
        part = afterStar;
        at = ++starEnd;
      }
    }
    while (parts[part] === ANY_LETTERS) part++;
    return part === parts.length;
  };
  const prefix = unescaped(/^(?:[^*?\\]|\\.)*/s.exec(pattern)![0]);
  return { prefix, fits, passes: parts.length, notation: `WILDCARD{${pattern}}` };
}

/** Returns the pattern for terms within Levenshtein distance `edits` of `word`. */
export function fuzzyPattern(word: string, edits: number): WordPattern {
  const notation = `FUZZY{${word}}`;
  if (word.length > 2 * MAX_COMPARED_BYTES) return { prefix: '', fits: () => false, notation };
  const wanted = lettersOf(word);
  const row = new Array<number>(wanted.length + 1).fill(0);
  const fits = (text: string): boolean => {
    if (text === '' || text.length > MAX_COMPARED_BYTES || text.length < wanted.length - edits) return false;
    const letters = lettersOf(text);
    if (Math.abs(letters.length - wanted.length) > edits) return false;
    for (let j = 0; j < row.length; j++) row[j] = j;
    for (let i = 0; i < letters.length; i++) {
      let diagonal = row[0]++;
      let least = row[0];
      for (let j = 1; j < row.length; j++) {
        const best = Math.min(row[j] + 1, row[j - 1] + 1, diagonal + +(letters[i] !== wanted[j - 1]));
        diagonal = row[j];
        row[j] = best;
        least = Math.min(least, best);
      }
      if (least > edits) return false;
    }
    return row[wanted.length] <= edits;
  };
  return { prefix: '', fits, notation };
}
