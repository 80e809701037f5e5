import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { parseCliOptions } from '../../../../src/tools/cli/cli-options.ts';
import { CLI_USAGE } from '../../../../src/tools/cli/cli-usage.ts';
import { isSecret } from '../../../../src/tools/cli/history-file.ts';
import { parseServerUri } from '../../../../src/tools/cli/server-uri.ts';

const parse = (args: string, env: Record<string, string> = {}) =>
  parseCliOptions(args.split(' '), { env, isTerminal: false });

describe('options', () => {
  test('the first non-option word starts the command', () => {
    expect(parse('-n 3 set -n 4')).toMatchObject({ db: 3, words: ['set', '-n', '4'] });
  });

  test('a password on the command line overrides the environment', () => {
    expect(parse('ping', { REDISCLI_AUTH: 'a' }).password).toBe('a');
    expect(parse('-a b ping', { REDISCLI_AUTH: 'a' }).password).toBe('b');
    expect(parse('ping').password).toBe(null);
  });

  test('SKEIN_AUTH_FILE names a file with the password', () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-test-'));
    const env = { SKEIN_AUTH_FILE: join(directory, 'password') };
    writeFileSync(env.SKEIN_AUTH_FILE, 'a b\n');
    expect(parse('ping', env).password).toBe('a b');
    expect(parse('ping', { ...env, REDISCLI_AUTH: '' }).password).toBe('a b');
    writeFileSync(env.SKEIN_AUTH_FILE, '\ufeffa b\r\n');
    expect(parse('ping', env).password).toBe('a b');
    writeFileSync(env.SKEIN_AUTH_FILE, '\ufeffa b\r\n', 'utf16le');
    expect(() => parse('ping', env)).toThrow('UTF-16');
    rmSync(directory, { recursive: true });
    expect(() => parse('ping', env)).toThrow('No such file');
  });

  test('options may follow the addresses of --cluster', () => {
    expect(parse('--cluster create a:1 b:1 --cluster-replicas 1 c:1 -a x')).toMatchObject({
      cluster: { command: 'create', replicas: 1, isConfirmed: false },
      words: ['a:1', 'b:1', 'c:1'],
      password: 'x',
    });
  });

  test('--json requests RESP3 unless -2 is given', () => {
    expect(parse('--json ping').resp3).toBe('if possible');
    expect(parse('-3 --json ping').resp3).toBe('yes');
    expect(parse('-2 --json ping').resp3).toBe('no');
  });

  test('the help fits 80 columns, and every option in it is accepted', () => {
    for (const line of CLI_USAGE.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
    for (const [name] of CLI_USAGE.matchAll(/(?<=\s|\[)--?[a-zA-Z0-9][a-z-]*/g)) {
      const value = name === '--show-pushes' ? 'yes' : 'redis://host';
      if (name !== '--help') expect(() => parse(`${name} ${value} ping`), name).not.toThrow();
    }
  });
});

test.each([
  ['redis://localhost', { host: 'localhost' }],
  ['redis://:p%40ss@h:1/2', { password: 'p@ss', host: 'h', port: 1, db: 2 }],
  ['redis://secret@h', { password: 'secret', host: 'h' }],
  ['rediss://u:p@[::1]:1', { isTls: true, user: 'u', password: 'p', host: '::1', port: 1 }],
  ['redis://u:p@', { user: 'u', password: 'p' }],
  ['REDIS://', {}],
])('the URI %s is parsed into its parts', (uri, parts) => {
  expect(parseServerUri(uri)).toEqual({ isTls: false, ...parts });
});

test.each([
  ['auth x', true],
  ['hello 3 auth default x', true],
  ['hello 3', false],
  ['config set port 1 requirepass x', true],
  ['config set port 1', false],
  ['config get requirepass', false],
  ['acl setuser a >x', true],
  ['acl list', false],
  ['migrate h 1 "" 0 10 auth2 u x keys a', true],
  ['get auth', false],
])('"%s" is treated as containing a secret: %s', (line, expected) => {
  expect(isSecret(line.split(' '))).toBe(expected);
});
