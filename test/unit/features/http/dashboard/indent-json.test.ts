import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { indentJson } from '../../../../../src/features/http/dashboard/page/indent-json.ts';

test('indents like JSON.stringify', async () => {
  await fc.assert(
    fc.property(fc.array(fc.jsonValue({ maxDepth: 5 })), fc.constantFrom('', '\t'), (value, space) => {
      expect(indentJson(JSON.stringify(value, null, space))).toBe(JSON.stringify(value, null, 2));
    }),
  );
});

test('keeps long numbers, duplicate members and the order of members', () => {
  expect(indentJson('{"2":12345678901234567890,"1":1.0,"1":[ ]}')).toBe(
    '{\n  "2": 12345678901234567890,\n  "1": 1.0,\n  "1": []\n}',
  );
});

test('returns null for a scalar, for invalid JSON and for deep nesting', () => {
  const deep = '['.repeat(1000) + ']'.repeat(1000);
  expect(['1', '{"a":}', deep].map(indentJson)).toEqual([null, null, null]);
});
