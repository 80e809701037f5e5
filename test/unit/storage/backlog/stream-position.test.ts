/**
 * Checks that the dialect of a replication history survives a restart. This includes starting from a Redis or Valkey
 * file, so that the replicas of that server can continue with a partial resynchronization.
 */
import { expect, test } from 'vitest';
import { positionFields, positionOfFields } from '../../../../src/storage/backlog/stream-position.ts';

const POSITION = { id: 'a'.repeat(40), offset: 7, db: 1, dialect: 'valkey-9' } as const;

test('the dialect stored in an RDB file takes precedence over its redis-ver field', () => {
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
