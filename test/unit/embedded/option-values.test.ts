/** A value that a program computes for an option is read as it was meant, or refused with the cause. */
import { describe, expect, test } from 'vitest';
import { SETTINGS, type SettingName } from '../../../src/config/settings-table.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { generatePassword } from '../../../src/embedded/generated-password.ts';
import { settingsOf } from '../../../src/embedded/server-options.ts';

const settingValue = (name: string, value: unknown) => settingsOf({ [name]: value }).values.get(name as SettingName);

test.each([
  ['requirepass', false, ''],
  ['requirepass', 1234, '1234'],
  ['requirepass', ' ', ' '],
  ['port', false, 0],
  ['tls-auth-clients', false, 0],
  ['maxmemory', 2n ** 32n, 2 ** 32],
  ['bind', ['127.0.0.1', '-::1'], '127.0.0.1 -::1'],
  ['latency-tracking-info-percentiles', ['50', '99'], '50 99'],
  ['memory-rule', ' cache:*  2kb\tallkeys-lru', 'cache:* 2048 allkeys-lru'],
  ['memory-rule', [], ''],
  ['rename-command', 'FLUSHALL ""', '"FLUSHALL" ""'],
  ['unixsocketperm', 0o660, 0o660],
  ['unixsocketperm', 660, 0o660],
  ['unixsocketperm', '660', 0o660],
])('%s: %o means %o', (name, given, value) => {
  expect(settingValue(name, given)).toBe(value);
});

test.each([
  ['dir', '', 'is empty'],
  ['dir', ' ', 'is empty'],
  ['dir', false, 'false is not a valid value'],
  ['maxmemory', '', 'is empty'],
  ['requirepass', true, 'true is not a valid value'],
  ['requirepass', [], 'one value'],
  ['requirepass', ['a', 'b'], 'one value'],
  ['requirepass', () => 'secret', 'must be a string'],
  ['bind', [undefined], 'must be a string'],
  ['replicaof', false, "'host port'"],
  ['replica', null, 'must be an object'],
  ['history-rule', 'user:* 1M', 'ambiguous'],
])('%s: %o is refused', async (name, given, cause) => {
  await expect(createServer({ [name]: given })).rejects.toMatchObject({
    code: 'SKEIN_INVALID_OPTION',
    message: expect.stringContaining(cause),
  });
});

test('no setting takes an accident for its text', () => {
  for (const { name, codec } of SETTINGS) {
    const booleans = codec.kind === 'text' ? [true, ...(name === 'requirepass' ? [] : [false])] : [];
    for (const given of [Number.NaN, Number.POSITIVE_INFINITY, null, {}, Symbol(), ...booleans])
      expect(() => settingValue(name, given), `${name}: ${String(given)}`).toThrow(
        expect.objectContaining({ code: 'SKEIN_INVALID_OPTION' }),
      );
  }
});

describe('a password is generated', () => {
  const dir = import.meta.dirname;

  test.each([
    { dir },
    { dir, port: 7000, appendonly: false },
    { dir, port: false as const },
    { dir, requirepass: undefined, 'requirepass-file': '' },
    { dir, user: 'app on >secret +@all' },
    { replicaof: 'master 6379', masterauth: 'secret' },
    { replicaof: 'master 6379', 'tls-replication': true, 'tls-cert-file': 'client.crt' },
  ])('for %j', (options) => {
    const [first, second] = [1, 2].map(() => generatePassword(settingsOf(options)));
    expect(first).toMatch(/^[0-9a-f]{32}$/);
    expect(second).not.toBe(first);
  });

  test.each([
    {},
    { replicaof: 'master 6379' },
    { dir, requirepass: 'secret' },
    { dir, requirepass: '' },
    { dir, requirepass: false as const },
    { dir, aclfile: 'users.acl' },
    { dir, user: 'default on nopass +@read' },
  ])('but not for %j', (options) => {
    expect(generatePassword(settingsOf(options))).toBeNull();
  });
});
