import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NamePattern } from '../../../../src/engine/acl/name-pattern.ts';
import { globMatch } from '../../../../src/storage/keyspace/patterns/glob.ts';

test('a pattern matches what globMatch matches', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', '*', '?', '[', ']', '\\', '^'), maxLength: 6 });
  const name = text.filter((one) => one !== '');
  await fc.assert(
    fc.property(text, name, (pattern, name) => {
      const [glob, bytes] = [Buffer.from(pattern), Buffer.from(`..${name}..`)];
      const expected = globMatch(glob, 0, glob.length, bytes, 2, 2 + name.length, false);
      expect(new NamePattern(pattern).matches(bytes, 2, 2 + name.length)).toBe(expected);
    }),
    { numRuns: 5000 },
  );
});

test('only the empty pattern matches the empty name', () => {
  const none = Buffer.alloc(0);
  expect(['', '*', 'a*'].map((pattern) => new NamePattern(pattern).matches(none, 0, 0))).toEqual([true, false, false]);
});
