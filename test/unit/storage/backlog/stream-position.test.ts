/**
 * The dialect of a history outlasts a restart, also from a file of Redis or Valkey, whose replicas may then continue
 * here.
 */
import { expect, test } from 'vitest';
import { positionFields, positionOfFields } from '../../../../src/storage/backlog/stream-position.ts';

const POSITION = { id: 'a'.repeat(40), offset: 7, db: 1, dialect: 'valkey-9' } as const;

test('the dialect that a file names counts before the version of its writer', () => {
  expect(positionOfFields(new Map([['redis-ver', '7.4.0'], ...positionFields(POSITION)]), 16)).toEqual(POSITION);
});

test.each([
  ['redis-ver', '7.2.4', 'redis-7'],
  ['redis-ver', '8.8.0', 'redis-8'],
  ['valkey-ver', '9.1.0', 'valkey-9'],
])('a file with %s %s has the dialect %s', (name, version, dialect) => {
  const fields = new Map([[name, version], ...positionFields(POSITION)]);
  fields.delete('repl-stream-dialect');
  expect(positionOfFields(fields, 16)?.dialect).toBe(dialect);
});
