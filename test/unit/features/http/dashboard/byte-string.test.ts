import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  beginningOf,
  bytesOfText,
  isEditable,
  quotedBytes,
  shownBytes,
  textOfBytes,
} from '../../../../../src/features/http/dashboard/page/byte-string.ts';
import { wordsOf } from '../../../../../src/features/http/dashboard/page/console/command-line.ts';

const bytes = fc.uint8Array().map((array) => String.fromCharCode(...array));

describe('displaying bytes', () => {
  test('text is shown unchanged, and invisible characters are escaped', () => {
    expect(shownBytes(bytesOfText('Grüße 🦊 <b>'))).toBe('Grüße 🦊 <b>');
    expect(shownBytes(bytesOfText('a\n\t\0'))).toBe('a\\n\\t\\x00');
    expect(shownBytes('\xff\n')).toBe('\\xff\\n');
    expect(shownBytes(bytesOfText('user\u202egnp.exe'))).toBe('user\\xe2\\x80\\xaegnp.exe');
  });

  test('the console parses quoted bytes back to the same value', async () => {
    await fc.assert(
      fc.property(bytes, (value) => {
        expect(wordsOf(`GET ${quotedBytes(value)}`)).toEqual(['GET', value]);
      }),
    );
  });

  test('a value that is cut off does not end within a character', async () => {
    const text = fc.string({ unit: 'grapheme', maxLength: 20 });
    await fc.assert(
      fc.property(text, fc.nat(40), (value, max) => {
        const beginning = beginningOf(bytesOfText(value), max);
        expect(beginning.length).toBeLessThanOrEqual(max);
        expect(value.startsWith(textOfBytes(beginning)!)).toBe(true);
      }),
    );
  });

  test('a value is editable only if an input field preserves it', () => {
    expect(['a\nb', 'a\r\nb', '\0', '\xff', ''].map(isEditable)).toEqual([true, false, false, false, true]);
  });
});

describe('parsing console lines', () => {
  test.each([
    ['set  a\tb ', ['set', 'a', 'b']],
    [`set "a b" 'c "d"'`, ['set', 'a b', 'c "d"']],
    [String.raw`set "\x00\n\"" 'it\'s'`, ['set', '\0\n"', "it's"]],
    ['set ""', ['set', '']],
    ['set ä', ['set', '\xc3\xa4']],
    ['set "a', null],
    ['set "a"b', null],
    ["set 'a", null],
  ])('%s is split into words, or rejected for invalid quoting', (line, words) => {
    expect(wordsOf(line)).toEqual(words);
  });
});
