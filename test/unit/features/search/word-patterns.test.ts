/** Tests wildcard matching and stemming on arbitrary bytes. */
import { expect, test } from 'vitest';
import { ArgumentCursor } from '../../../../src/features/search/argument-cursor.ts';
import { STEMMER_MODULES, takeLanguage } from '../../../../src/features/search/languages/languages.ts';
import { wildcardPattern } from '../../../../src/features/search/query/word-patterns.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';

const random = new SeededChoice(seedOf('SEARCH_SEED'));
const some = (pieces: readonly string[], max: number): string[] =>
  Array.from({ length: random.between(0, max) }, () => random.one(pieces));
const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');

test('a wildcard matches the same words as its regular expression, and all of them start with its prefix', () => {
  const sources: Record<string, string> = { a: 'a', '😀': '😀', '*': '.*', '?': '.', '\\*': '\\*' };
  for (let i = 0; i < 5000; i++) {
    const [parts, word] = [some(Object.keys(sources), 5), some(['a', 'a', '😀', '*'], 6).join('')];
    const { fits, prefix } = wildcardPattern(bytesOf(parts.join('')));
    const isMatch = RegExp(`^${parts.map((part) => sources[part]).join('')}$`, 'u').test(word);
    expect(fits(bytesOf(word)), `${parts.join('')} on ${word}`).toBe(isMatch);
    expect(!isMatch || bytesOf(word).startsWith(prefix)).toBe(true);
  }
});

// A stemmer must never throw, because it runs while the term dictionary is being modified.
test.each(['english', ...STEMMER_MODULES.keys()])('the %s stemmer always returns a byte string', (name) => {
  const language = takeLanguage(new ArgumentCursor([name]));
  const pieces = [...[..."aeinsy'-_1ßäéıґаиςαալاलाர்😀"].map(bytesOf), '\0', '\xff'];
  const stems = Array.from({ length: 300 }, () => language.queryStem(some(pieces, 9).join('')));
  expect(stems.filter((stem) => /[\u0100-\uffff]/.test(stem))).toEqual([]);
});
