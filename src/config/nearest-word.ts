/** Suggests corrections for mistyped words. */

/** Returns the element of `words` with the smallest edit distance to `typed`, or null if none is close enough. */
export function nearestWord(typed: string, words: Iterable<string>): string | null {
  let nearest: string | null = null;
  // Accept an edit distance of up to a third of the length.
  let min = Math.floor(typed.length / 3) + 1;
  for (const word of words) {
    const changes = editDistance(typed, word);
    if (changes >= min) continue;
    min = changes;
    nearest = word;
  }
  return nearest;
}

/**
 * Returns the Damerau-Levenshtein distance (optimal string alignment): the number of insertions, deletions,
 * substitutions and adjacent transpositions.
 */
function editDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = last[j - 1] + (a[i - 1] === b[j - 1] ? 0 : 1);
      row[j] = Math.min(replaced, last[j] + 1, row[j - 1] + 1);
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        row[j] = Math.min(row[j], beforeLast[j - 2] + 1);
    }
    beforeLast = last;
    last = row;
  }
  return last[b.length];
}
