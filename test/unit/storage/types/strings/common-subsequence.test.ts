import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { commonLength, commonRuns } from '../../../../../src/storage/types/strings/common-subsequence.ts';

/** Computes the table of LCS lengths with the textbook dynamic programming algorithm. */
function lengths(a: string, b: string): number[][] {
  const table = Array.from({ length: a.length + 1 }, () => new Array<number>(b.length + 1).fill(0));
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      table[i][j] = a[i - 1] === b[j - 1] ? table[i - 1][j - 1] + 1 : Math.max(table[i - 1][j], table[i][j - 1]);
    }
  }
  return table;
}

/** Returns the positions of matching bytes, tracing back from the end of the table. On a tie, it moves left. */
function matches(a: string, b: string, table: number[][]): [number, number][] {
  const found: [number, number][] = [];
  let [i, j] = [a.length, b.length];
  while (i > 0 && j > 0) {
    if (a[i - 1] === b[j - 1]) found.push([--i, --j]);
    else if (table[i - 1][j] > table[i][j - 1]) i--;
    else j--;
  }
  return found.reverse();
}

function placed(text: string, before: number) {
  const buf = Buffer.from('#'.repeat(before) + text + '#', 'latin1');
  return { buf, start: before, end: before + text.length };
}

describe('the longest common subsequence', () => {
  it('matches the standard dynamic programming algorithm', async () => {
    const text = fc.oneof(
      fc.string({ unit: fc.constantFrom('a', 'b'), maxLength: 100, size: 'max' }),
      fc.string({ unit: fc.constantFrom('a', 'b', 'c', 'd', 'e'), maxLength: 100, size: 'max' }),
    );
    await fc.assert(
      fc.property(text, text, fc.nat(9), (a, b, before) => {
        const table = lengths(a, b);
        const length = table[a.length][b.length];
        const [left, right] = [placed(a, before), placed(b, 2 * before)];
        expect(commonLength(left, right)).toBe(length);
        const found = commonRuns(left, right);
        expect(found.length).toBe(length);
        const expected = matches(a, b, table);
        const pairs: [number, number][] = [];
        for (let i = found.runs.length - 3; i >= 0; i -= 3) {
          const [atA, atB, bytes] = found.runs.slice(i, i + 3);
          for (let k = 0; k < bytes; k++) pairs.push([atA + k, atB + k]);
          // Runs must be maximal: no run may be adjacent to the previous run in both strings.
          if (i > 0) expect([atA + bytes, atB + bytes]).not.toEqual([found.runs[i - 3], found.runs[i - 2]]);
        }
        expect(pairs).toEqual(expected);
      }),
      { numRuns: 400 },
    );
  });

  it('is empty if either input is empty', () => {
    expect(commonLength(placed('', 0), placed('abc', 1))).toBe(0);
    expect(commonRuns(placed('abc', 0), placed('', 1))).toEqual({ length: 0, runs: [] });
  });
});
