import { expect, test } from 'vitest';
import { UsageError } from '../../../../src/tools/cli/option-values.ts';
import { parseMigrateOptions } from '../../../../src/tools/migrate/migrate-options.ts';

test('an omitted server defaults to 127.0.0.1:6379, and a password in the URL overrides the environment', () => {
  const env = { SKEIN_FROM_PASSWORD: 'one', SKEIN_TO_PASSWORD: 'two' };
  expect(parseMigrateOptions(['--to', 'rediss://ann:p%40ss@[::1]:7000'], env)).toMatchObject({
    from: { host: '127.0.0.1', port: 6379, user: '', password: 'one', tls: null },
    to: { host: '::1', port: 7000, user: 'ann', password: 'p@ss', tls: { checksHost: true } },
  });
  expect(parseMigrateOptions(['--from', 'redis://ann@host'], env).from).toMatchObject({ user: 'ann', password: 'one' });
});

test.each([
  ['redis://:secret@host'],
  ['--form=redis://:secret@host'],
  ['--from', 'redis://:a@secret@host'],
  ['--from', 'redis://ann:secret/x@host'],
  ['--from', 'http://:secret@host'],
  ['--from', 'redis://:secret@host/3'],
  ['--from', 'redis://:secret%@host'],
])('%s %s is refused, and the password is not shown', (...args) => {
  expect(() => parseMigrateOptions(args, {})).toThrow(UsageError);
  expect(() => parseMigrateOptions(args, {})).toThrow(/^(?!.*secret)/);
});
