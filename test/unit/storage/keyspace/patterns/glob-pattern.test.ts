/** Long patterns are shortened and must still match the same texts. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { globMatch } from '../../../../../src/storage/keyspace/patterns/glob.ts';
import { GlobPattern } from '../../../../../src/storage/keyspace/patterns/glob-pattern.ts';

const bytes = (text: string) => Buffer.from(text, 'latin1');

test('a long pattern matches the same texts as globMatch', () => {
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
  fc.assert(
    fc.property(pattern, fc.array(text, { minLength: 1 }), (long, texts) => {
      glob.set(long, 0, long.length);
      for (const one of texts)
        expect(glob.fits(one, 0, one.length)).toBe(globMatch(long, 0, long.length, one, 0, one.length, false));
    }),
    { numRuns: 2000 },
  );
});

// The test takes a fraction of a second. Only matching without shortening reaches the timeout: it reads 3 MB for each
// of 60,000 texts.
test('patterns with 3 MB of stars or bracket contents match quickly', { timeout: 60_000 }, () => {
  const glob = new GlobPattern();
  for (const pattern of [`${'*'.repeat(3e6)}x`, `*[${'ab'.repeat(1.5e6)}]x`]) {
    glob.set(bytes(pattern), 0, pattern.length);
    let fitting = 0;
    for (let i = 0; i < 30_000; i++) {
      const text = bytes(`cccccccccccccc${i % 3 === 0 ? 'ax' : 'ay'}`);
      if (glob.fits(text, 0, text.length)) fitting++;
    }
    expect(fitting).toBe(10_000);
  }
});
