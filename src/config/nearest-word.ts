/** Finds what a mistyped word was meant to be. */

/** Returns the most similar one of `words`, or null if none is similar. */
export function nearestWord(typed: string, words: Iterable<string>): string | null {
  let nearest: string | null = null;
  // A third of the letters may be wrong.
  let min = Math.floor(typed.length / 3) + 1;
  for (const word of words) {
    const changes = editDistance(typed, word);
    if (changes >= min) continue;
    min = changes;
    nearest = word;
  }
  return nearest;
}

/** Returns how many letters must be added, removed, replaced, or swapped with the next one. */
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
