/** Long patterns are shortened and must still match the same texts. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { globMatch } from '../../../../../src/storage/keyspace/patterns/glob.ts';
import { GlobPattern } from '../../../../../src/storage/keyspace/patterns/glob-pattern.ts';

const bytes = (text: string) => Buffer.from(text, 'latin1');

test('a long pattern matches the same texts as globMatch', async () => {
  const part = fc.constantFrom('a', 'b', '?', '*', '**', '[^', '[', ']', '-', '\\', 'c', '\xe0');
  const filler = fc.constantFrom('a', 'ab', '*', 'a-c', '\\]', '\xff-\x01', '-');
  const pattern = fc
    .tuple(
      fc.array(part, { maxLength: 6 }),
      filler,
      fc.integer({ min: 0, max: 1500 }),
      fc.array(part, { maxLength: 6 }),
    )
    .map(([before, fill, times, after]) => bytes(before.join('') + fill.repeat(times) + after.join('')));
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'c', ']', '-', '\\', '\xe0'), maxLength: 6 }).map(bytes);
  const glob = new GlobPattern();
  await fc.assert(
    fc.property(pattern, fc.array(text, { minLength: 1 }), (long, texts) => {
      glob.set(long, 0, long.length);
      for (const one of texts)
        expect(glob.fits(one, 0, one.length)).toBe(globMatch(long, 0, long.length, one, 0, one.length, false));
    }),
    { numRuns: 2000 },
  );
});

test('patterns with 3 MB of stars or bracket contents are shortened to a few bytes', () => {
  const glob = new GlobPattern();
  for (const pattern of [`${'*'.repeat(3e6)}x`, `*[${'ab'.repeat(1.5e6)}]x`]) {
    glob.set(bytes(pattern), 0, pattern.length);
    // Each match reads this range of the pattern, so its length bounds the work.
    expect(glob['end'] - glob['start']).toBeLessThan(10);
    expect(['ccax', 'ccay'].map((text) => glob.fits(bytes(text), 0, text.length))).toEqual([true, false]);
  }
});
