import { describe, expect, test } from 'vitest';
import { User } from '../../../../src/engine/acl/user.ts';
import { aclCatalog } from '../../../../src/engine/api/session/permission.ts';
import { COMMANDS } from '../../../../src/features/list.ts';

const catalog = aclCatalog(COMMANDS);

function userWith(...rules: string[]): User {
  const user = new User('u', 1, catalog, false);
  expect(user.apply(rules, false)).toBeNull();
  return user;
}

describe('the description of a user', () => {
  test.each([
    [[], 'off sanitize-payload resetchannels -@all'],
    [['on', 'nopass', '~*', '&*', '+@all'], 'on nopass sanitize-payload ~* &* +@all'],
    [
      ['%R~a*', '%W~a*', '%W~b', '&c', '+get', '+@read'],
      'off sanitize-payload ~a* %W~b resetchannels &c -@all +get +@read',
    ],
    [['%RW'], 'off sanitize-payload ~ resetchannels -@all'],
    [['%r'], 'off sanitize-payload %R~ resetchannels -@all'],
    // A later rule for a command replaces the earlier ones, including those for its subcommands.
    [['+config|get', '-config|set', '+config'], 'off sanitize-payload resetchannels -@all +config'],
    [['+@all', '-client', '+client|id'], 'off sanitize-payload resetchannels +@all -client +client|id'],
    [['+select|0', '+select|1'], 'off sanitize-payload resetchannels -@all +select|0 +select|1'],
    [['(+set', '~x', '&y)'], 'off sanitize-payload resetchannels -@all (~x resetchannels &y -@all +set)'],
    [['(+set)', 'clearselectors', 'allkeys', 'resetkeys'], 'off sanitize-payload resetchannels -@all'],
  ])('after the rules %j has the canonical form, and round-trips', (rules, text) => {
    const user = userWith(...rules);
    expect(user.text).toBe(text);
    const copy = new User('copy', 2, catalog, true);
    copy.replace(text);
    expect(copy.text).toBe(text);
  });
});

test.each([
  ['+nope', 'Unknown command or category name in ACL'],
  ['-select|0', 'Unknown command or category name in ACL'],
  ['+config|nope', 'Unknown command or category name in ACL'],
  ['+config|get|x', 'Allowing first-arg of a subcommand is not supported'],
  ['+@nope', 'Unknown command or category name in ACL'],
  ['%~x', 'Syntax error'],
  ['%RR~x', 'Syntax error'],
  ['%', 'Syntax error'],
  ['%RWx', 'Syntax error'],
  ['~a b', 'Syntax error'],
  ['nope', 'Syntax error'],
  ['#12', 'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters'],
])('%s is rejected', (rule, message) => {
  expect(new User('u', 1, catalog, false).apply([rule], false)).toEqual({ rule, message });
});

test('errors do not show passwords', () => {
  const errorText = new User('u', 1, catalog, false).apply(['<secret'], false);
  expect(errorText?.rule).toBe('<(redacted)');
  expect(errorText?.message).toMatch(/^The password you are trying to remove/);
});

test('the error names an unmatched parenthesis', () => {
  expect(new User('u', 1, catalog, false).apply(['(+get', '~x'], false)?.message).toBe(
    "Unmatched parenthesis in acl selector starting at '(+get'.",
  );
});

test('a user accepts exactly its current passwords, any after nopass, and none after resetpass', () => {
  const accepts = (user: User, password: string) => user.acceptsPassword(Buffer.from(password));
  const user = userWith('>one', '>two');
  expect(['one', 'two', 'three', ''].map((password) => accepts(user, password))).toEqual([true, true, false, false]);
  user.apply(['<one', `#${'0'.repeat(64)}`], false);
  expect(['one', 'two'].map((password) => accepts(user, password))).toEqual([false, true]);
  expect(user.passwords.length).toBe(2);
  user.apply(['nopass'], false);
  expect(accepts(user, 'anything')).toBe(true);
  user.apply(['resetpass'], false);
  expect(accepts(user, 'two')).toBe(false);
});

test('a user who may do everything needs no checks', () => {
  expect(userWith('~*', '&*', '+@all').isUnrestricted).toBe(true);
  expect(userWith('~*', '&*', '+@all', '-debug').isUnrestricted).toBe(false);
  expect(userWith('(~* &* +@all)').isUnrestricted).toBe(true);
});
