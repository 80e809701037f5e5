/**
 * Checks that the patches to Redis's test suites find their target text, and mark the tests whose expectations they
 * change.
 */
import { expect, test } from 'vitest';
import { edited } from '../compat/edit-suite.ts';

const UNIT = `start_server {} {
    r set limit 1
    test {first} {
        foreach key {a b} {
            assert_equal 1 [r get $key]
        }
    }
    test "second" {
        r get c
    } {old words}
    r set limit 2
}
`;
const adaptedIn = (text: string | null) => Array.from(text!.matchAll(/test .(\w+). \{ adapted;/g), ([, name]) => name);

test('an edit of an assertion or result marks only the enclosing test as adapted, and only once', () => {
  const first = edited(UNIT, { find: 'assert_equal 1', replace: 'assert_equal 2', adapts: true });
  expect(first).toContain('assert_equal 2 [r get $key]');
  expect(adaptedIn(first)).toEqual(['first']);
  expect(edited(first!, { find: 'r get $key', replace: '$&', adapts: true })).toBe(first);
  expect(adaptedIn(edited(UNIT, { find: 'old words', replace: 'new words', adapts: true }))).toEqual(['second']);
  expect(adaptedIn(edited(UNIT, { find: 'r get c', replace: 'after 1; $&' }))).toEqual([]);
});

test('an edit outside any test must name the tests that it adapts', () => {
  const edit = { find: 'limit 2', replace: 'limit 3' };
  expect(() => edited(UNIT, { ...edit, adapts: true })).toThrow('no test is around');
  expect(() => edited(UNIT, { ...edit, adapts: /test third/ })).toThrow('no test matches');
  expect(adaptedIn(edited(UNIT, { ...edit, adapts: /^ *test .*/ }))).toEqual(['first', 'second']);
});

test('`after` limits an edit to the next match, and an edit without a match returns null', () => {
  const once = edited(UNIT, { after: /^ {4}test/, find: /r (get|set)/, replace: 'r type' });
  expect(once).toBe(UNIT.replace('r get $key', 'r type $key'));
  expect(edited(UNIT, { find: 'r del', replace: '' })).toBeNull();
  expect(edited(UNIT, { after: /second/, find: 'foreach', replace: '' })).toBeNull();
});
