/** Tests the rule "sizes keep secrets", and that FLUSHALL leaves no sample behind. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { User } from '../../../../src/engine/acl/user.ts';
import { record } from '../../../support/record-kinds.ts';
import { CompressionRig } from './compression-rig.ts';

/** The first record that a rig stores is sampled. */
const SECRET = record(0, 0);
/** No dictionary knows this guess. It has the bytes of the secret in another order. */
const WRONG = [...SECRET].reverse().join('');

function withUser(rules: string): CompressionRig {
  const rig = new CompressionRig();
  expect(rig.run('ACL', 'SETUSER', 'other', 'on', 'nopass', ...rules.split(' '))).toBe('+OK\r\n');
  return rig;
}

/** Returns true if a right guess under `key` is clearly smaller than a wrong one. */
function confirmsGuess(rig: CompressionRig, key: string): boolean {
  return rig.costOf(key, SECRET) < 0.8 * rig.costOf(key, WRONG);
}

test.each([
  ['~* +@all -flushall', 'all', true],
  ['+ping +info', 'all', true],
  ['~* +incr +expire', 'all', true],
  ['~* +@read', 'all', true],
  ['~mine:* +@all', 'per-acl-pattern', false],
  ['%R~mine:* +@all', 'per-acl-pattern', false],
  ['~secret:* +@all', 'per-acl-pattern', false],
  ['+ping (~mine:* +@all)', 'per-acl-pattern', false],
  ['%R~* %W~mine:* +@all', 'per-acl-pattern', false],
  ['%W~mine:* +@all', 'partial', false],
  ['%W~* +@all', 'none', false],
  ['~* +set', 'none', false],
  ['~* +restore', 'none', false],
  [`+@all ${Array.from({ length: 31 }, (_, i) => `~${i}:*`).join(' ')}`, 'none', false],
])('with a user %s the scope is %s', (rules, scope, isShared) => {
  const rig = withUser(rules);
  rig.fill('secret:', 0);
  expect(rig.info('compression_dictionary_scope')).toBe(scope);
  expect(confirmsGuess(rig, 'mine:guess')).toBe(isShared);
  expect(confirmsGuess(rig, 'secret:guess')).toBe(scope !== 'none');
});

test('a user of another database gets other dictionaries', () => {
  const rig = withUser('~* +@all db=1');
  rig.fill('secret:', 0);
  rig.run('SELECT', 1);
  expect(confirmsGuess(rig, 'secret:guess')).toBe(false);
  rig.fill('own:', 1);
  expect(rig.costOf('own:new', record(1, 5000))).toBeLessThan(100);
});

test('new permissions retire the dictionaries at once, and the data keeps its size', () => {
  const rig = new CompressionRig();
  rig.fill('secret:', 0, 5000);
  const bytes = Number(rig.info('compressed_strings_bytes'));
  rig.run('ACL', 'SETUSER', 'other', 'on', 'nopass', '~mine:*', '+@all');
  expect(confirmsGuess(rig, 'mine:guess')).toBe(false);
  rig.settle();
  expect(Number(rig.info('compressed_strings_bytes'))).toBeLessThan(1.1 * bytes);
  expect(rig.info('compression_dictionaries')).toBe('1');
  rig.run('ACL', 'SETUSER', 'other', '>password');
  expect(rig.costOf('secret:new', record(0, 9000))).toBeLessThan(100);
});

test.each([
  ['%W~* +@all', false],
  ['~* +memory', false],
  ['~* +memory +get', true],
])('MEMORY USAGE shows the compressed size to a user %s: %s', (rules, isShown) => {
  const rig = withUser(rules);
  rig.run('MSET', 'a', 'x'.repeat(SECRET.length), 'b', SECRET);
  rig.run('AUTH', 'other', 'any');
  const [a, b] = ['a', 'b'].map((key) => Number.parseInt(rig.run('MEMORY', 'USAGE', key).slice(1), 10));
  expect(isShown ? a < b : a === b).toBe(true);
});

test.each([20, 300])('FLUSHALL after %i values leaves no sample, and an earlier snapshot stays right', (count) => {
  const rig = new CompressionRig();
  rig.fill('secret:', 0, count);
  expect(rig.hasSampled(SECRET)).toBe(true);
  const reader = rig.connect();
  expect(rig.runAs(reader, 'CLIENT', 'SNAPSHOT', 'ON')).not.toMatch(/^-/);
  rig.run('FLUSHALL');
  rig.settle();
  expect(rig.runAs(reader, 'GET', `secret:${count - 1}`)).toContain(record(0, count - 1));
  rig.runAs(reader, 'CLIENT', 'SNAPSHOT', 'OFF');
  rig.settle();
  expect(rig.hasSampled(SECRET)).toBe(false);
  expect(rig.info('compression_dictionaries_bytes')).toBe('0');
  expect(confirmsGuess(rig, 'guess')).toBe(false);
});

test('FLUSHDB keeps the dictionaries that other databases use, also if it empties a shard', () => {
  const rig = new CompressionRig();
  rig.fill('{a}', 0);
  rig.run('SELECT', 1);
  rig.run('MSET', 'a', 1, 'b', 2);
  rig.run('FLUSHDB');
  expect(rig.info('compression_dictionaries')).toBe('1');
  rig.run('SELECT', 0);
  rig.run('FLUSHDB');
  expect(rig.info('compression_dictionaries')).toBe('0');
});

test('a write after a change of one user reads only that user, and the scope follows each change', () => {
  const rig = new CompressionRig();
  const scopeAfter = (line: string): string => {
    rig.run('ACL', ...line.split(' '));
    rig.run('SET', 'k', SECRET);
    return rig.info('compression_dictionary_scope');
  };
  for (let n = 0; n < 100; n++) scopeAfter(`SETUSER user${n} ~* &channel${n} +@all`);
  const parse = vi.spyOn(User.prototype, 'replace');
  onTestFinished(() => parse.mockRestore());
  expect(scopeAfter('SETUSER a ~mine:* +@all')).toBe('per-acl-pattern');
  expect(parse.mock.calls.length).toBeLessThan(10);
  expect(scopeAfter('SETUSER b ~mine:* +set')).toBe('partial');
  expect(scopeAfter('SETUSER b +get')).toBe('per-acl-pattern');
  expect(scopeAfter('DELUSER a')).toBe('per-acl-pattern');
  expect(scopeAfter('DELUSER b')).toBe('all');
  expect(scopeAfter('SETUSER default -get')).toBe('none');
});
