/** A reply that chance decides may differ from the twin's, but must be valid. */
import { expect, test } from 'vitest';
import { ReplyError } from '../../../support/reply-reader.ts';
import { isValidReply } from './replies.ts';

const VALUES = {
  SMEMBERS: ['a', 'b', 'c'],
  HGETALL: new Map(Object.entries({ a: '1', b: '2' })),
  ZRANGE: [
    ['a', 1.5],
    ['b', Infinity],
  ],
};
const judge = { isSamePayload: () => false, read: ([name]: string[]) => VALUES[name as keyof typeof VALUES] };

test.each([
  ['SRANDMEMBER k 2', ['c', 'a'], ['a', 'b'], true],
  ['SRANDMEMBER k 2', ['a', 'x'], ['a', 'b'], false],
  ['SRANDMEMBER k 2', ['a', 'a'], ['a', 'b'], false],
  ['SRANDMEMBER k 2', ['a'], ['a', 'b'], false],
  ['SRANDMEMBER k -2', ['a', 'a'], ['a', 'b'], true],
  ['SRANDMEMBER k', null, 'a', false],
  ['SRANDMEMBER k', new ReplyError('ERR no'), 'a', false],
  ['HRANDFIELD k', '1', 'a', false],
  ['HRANDFIELD k 1 WITHVALUES', ['b', '2'], ['a', '1'], true],
  ['HRANDFIELD k 1 WITHVALUES', ['b', '1'], ['a', '1'], false],
  ['ZSCAN k 0', ['4', ['b', 'inf']], ['0', ['a', '1.5', 'b', 'inf']], true],
  ['ZSCAN k 0', ['4', ['b', '1.5']], ['0', ['a', '1.5', 'b', 'inf']], false],
  ['ZSCAN k 0 NOSCORES', ['0', ['b', 'a']], ['0', ['a', 'b']], true],
  ['LPOP k', 'b', 'a', false],
])('%s may reply %j if the twin replies %j: %s', (line, real, twin, isValid) => {
  const words = line.split(' ');
  expect(isValidReply(real, twin, [words], false, judge)).toBe(isValid);
  expect(isValidReply([1, real], [1, twin], [['INCR', 'n'], words], true, judge)).toBe(isValid);
  expect(isValidReply([2, real], [1, twin], [['INCR', 'n'], words], true, judge)).toBe(false);
});
