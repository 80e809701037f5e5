import { getHeapStatistics } from 'node:v8';
import { describe, expect, test } from 'vitest';
import { createUsers, Users } from '../../../../src/engine/acl/users.ts';
import { aclCatalog } from '../../../../src/engine/api/session/permission.ts';
import { collector } from '../../../../src/env/compiler.ts';
import { COMMANDS } from '../../../../src/features/list.ts';

const catalog = aclCatalog(COMMANDS);

/** Returns two instances on the same memory, as two threads would have. */
function twoThreads(logBytes?: number) {
  const memory = createUsers(logBytes);
  let changes = 0;
  const open = () =>
    new Users({ memory, catalog, databaseCount: 16, opensChannels: () => false, announce: () => changes++ });
  return { one: open(), other: open(), changes: () => changes };
}

const names = (users: Users) => users.all().map(({ name }) => name);

describe('users', () => {
  test('one thread sees what another one changes', () => {
    const { one, other, changes } = twoThreads();
    one.set('alice', ['on', '>secret', '~a*', '+get']);
    expect(changes()).toBe(1);
    expect(other.find('alice')).toBeNull();
    other.sync();
    const alice = other.find('alice')!;
    expect(alice.text).toBe(one.find('alice')!.text);
    other.set('alice', ['-get']);
    one.sync();
    // The object must stay the same, because sessions refer to it.
    expect(other.find('alice')).toBe(alice);
    expect(one.find('alice')!.selectors[0].commandText).toBe('-@all -get');
  });

  test('a rule that is rejected changes nothing', () => {
    const { one, other } = twoThreads();
    one.set('alice', ['on', '+get']);
    expect(one.set('alice', ['+set', 'nope'])?.message).toBe('Syntax error');
    expect(one.set('bob', ['nope'])).not.toBeNull();
    other.sync();
    expect(other.find('alice')!.selectors[0].commandText).toBe('-@all +get');
    expect(names(other)).toEqual(['alice', 'default']);
  });

  test('a deleted user loses its permissions, and recreating the name creates a different user', () => {
    const { one, other } = twoThreads();
    one.set('alice', ['~*', '&*', '+@all']);
    other.sync();
    const alice = other.find('alice')!;
    one.delete(['alice', 'nobody']);
    one.set('alice', ['~*', '&*', '+@all']);
    other.sync();
    expect(alice.isUnrestricted).toBe(false);
    expect(other.find('alice')).not.toBe(alice);
    expect(other.withNumber(alice.number)).toBeNull();
  });

  test('the change log is compacted when it is full', () => {
    const { one, other } = twoThreads(4096);
    one.set('alice', ['on', '~*', '&*', '+@all']);
    one.set('gone', ['on']);
    other.sync();
    const [alice, gone] = [other.find('alice')!, other.find('gone')!];
    one.delete(['gone']);
    for (let i = 0; i < 200; i++) one.set('bob', [`>password${i}`, 'resetpass', `~${i}`, 'resetkeys']);
    other.sync();
    expect(names(other)).toEqual(['alice', 'bob', 'default']);
    expect(other.find('alice')).toBe(alice);
    expect(alice.isUnrestricted).toBe(true);
    expect(gone.selectors[0].text).toBe('resetchannels -@all');
    expect(one.set('big', [`~${'x'.repeat(5000)}`])?.message).toBe('The memory limit for ACL users has been reached');
    expect(names(one)).toEqual(['alice', 'bob', 'default']);
  });

  test('a thread can look up a user for the first time after another thread has compacted the change log', () => {
    const { one, other } = twoThreads(4096);
    for (const name of ['gone', 'replaced', 'alice']) one.set(name, ['on', `~${name}`, '+get']);
    const { number } = one.find('replaced')!;
    other.sync();
    one.delete(['gone', 'replaced']);
    one.set('replaced', ['on', '~*', '+@all']);
    for (let i = 0; i < 200; i++) one.set('bob', ['resetkeys', `~${i}`]);
    expect(other.withNumber(number)).toBeNull();
    expect(other.find('gone')).toBeNull();
    expect(other.find('alice')!.text).toBe(one.find('alice')!.text);
    expect(other.withNumber(other.find('alice')!.number)).toBe(other.find('alice'));
  });

  test('users that a thread does not need take little of its heap', () => {
    const { one, other } = twoThreads();
    const heapBytes = (): number => {
      collector()();
      return getHeapStatistics().used_heap_size;
    };
    for (let i = 0; i < 5000; i++) one.set(`user${i}`, ['on', '>secret', `~app${i}:*`, '+get']);
    const before = heapBytes();
    other.sync();
    expect((heapBytes() - before) / 5000).toBeLessThan(400);
    expect(other.find('user4999')!.text).toBe(one.find('user4999')!.text);
  });

  test('replaceAll is atomic, and resets the default user to full access if it is not listed', () => {
    const { one, other } = twoThreads();
    one.set('alice', ['on']);
    one.set('bob', ['on']);
    one.set('default', ['off', '-@all']);
    const number = one.find('bob')!.number;
    expect(one.replaceAll([{ name: 'bob', rules: ['nope'] }])).not.toBeNull();
    expect(names(one)).toEqual(['alice', 'bob', 'default']);
    one.replaceAll([{ name: 'bob', rules: ['off'] }]);
    other.sync();
    expect(names(other)).toEqual(['bob', 'default']);
    expect(other.find('bob')!.number).toBe(number);
    expect(other.isOpen).toBe(true);
  });
});
