/** Tests of words for the patterns of a query. Texts are UTF-8 bytes as latin1. */

export interface WordPattern {
  /** All words that fit begin with it. */
  readonly prefix: string;
  readonly fits: (text: string) => boolean;
}

/** Longer words fit no fuzzy or wildcard pattern, so that one test takes little time. */
const MAX_COMPARED_BYTES = 256;

function lettersOf(text: string): ArrayLike<string> {
  return /[\x80-\xff]/.test(text) ? [...Buffer.from(text, 'latin1').toString()] : text;
}

/** Returns the pattern for `part*`, `*part` or `*part*`. */
export function affixPattern(part: string, isOpenBefore: boolean, isOpenBehind: boolean): WordPattern {
  if (!isOpenBefore) return { prefix: part, fits: (text) => text.startsWith(part) };
  return { prefix: '', fits: isOpenBehind ? (text) => text.includes(part) : (text) => text.endsWith(part) };
}

/**
 * Returns the pattern of the words that at most `edits` insertions, deletions or replacements of letters turn into
 * `word`.
 */
export function fuzzyPattern(word: string, edits: number): WordPattern {
  if (word.length > 2 * MAX_COMPARED_BYTES) return { prefix: '', fits: () => false };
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
  return { prefix: '', fits };
}
