/**
 * ACL users are stored as rule text. For any accepted rules, every reader of that text must reconstruct the same user.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { userLines } from '../../../../src/config/settings-codec-security.ts';
import { loadSettings } from '../../../../src/config/settings-parser.ts';
import { rewriteConfig } from '../../../../src/config/settings-rewrite.ts';
import { SettingsStore, type SettingValues } from '../../../../src/config/settings-store.ts';
import { fileText } from '../../../../src/config/typed-files.ts';
import { aclLine, parseAclFile } from '../../../../src/engine/acl/acl-file.ts';
import { User } from '../../../../src/engine/acl/user.ts';
import { createUsers, Users } from '../../../../src/engine/acl/users.ts';
import { aclCatalog } from '../../../../src/engine/api/session/permission.ts';
import { systemPlatform } from '../../../../src/env/process-host.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { loadUsers, usersAsSetting } from '../../../../src/server/threads/user-settings.ts';

const catalog = aclCatalog(COMMANDS);

function openUsers(memory = createUsers(1 << 16)): Users {
  return new Users({ memory, catalog, databaseCount: 16, opensChannels: () => false, announce() {} });
}

function loadConfig(text: string): SettingsStore {
  const { values } = loadSettings(['/s.conf'], {
    readFile: () => Buffer.from(text, 'latin1'),
    readStdin: () => Buffer.alloc(0),
    listFiles: () => [],
    directory: (path) => path,
    cwd: '/work',
  });
  return new SettingsStore(SettingsStore.create(Object.fromEntries(values) as SettingValues));
}

/** Serializes the fields that decide a user's permissions. Comparing only the text would hide a wrong description. */
function rightsOf(user: User | null): string {
  return JSON.stringify(user, (name, value) => {
    if (['catalog', 'number', 'derivedKeys'].includes(name)) return undefined;
    if (value instanceof Set) return [...value];
    return value instanceof Map ? [...value].map(([id, words]) => `${id} ${words.toSorted()}`).sort() : value;
  });
}

/** Returns false if the rules were rejected. */
function expectRoundTrip(name: string, rules: string[]): boolean {
  const memory = createUsers(1 << 16);
  const users = openUsers(memory);
  if (users.set(name, rules) !== null) return false;
  const original = new User(name, 1, catalog, false, undefined, 16);
  original.apply(rules, false);
  const wanted = rightsOf(original);
  expect(rightsOf(openUsers(memory).find(name)), 'in another thread').toBe(wanted);

  const fromAclFile = openUsers();
  const lines = parseAclFile(users.all().map(aclLine).join('\n'), 'users.acl', fromAclFile);
  if (typeof lines === 'string') throw new Error(lines);
  fromAclFile.replaceAll(lines);
  expect(rightsOf(fromAclFile.find(name)), 'after ACL SAVE and LOAD').toBe(wanted);

  const config = rewriteConfig('', { ...EMPTY_CONFIG.all(), user: usersAsSetting(EMPTY_CONFIG, users) });
  const fromConfig = openUsers();
  expect(loadUsers(systemPlatform.files, loadConfig(fileText(Buffer.from(config, 'latin1'))), fromConfig)).toBeNull();
  expect(rightsOf(fromConfig.find(name)), 'after CONFIG REWRITE').toBe(wanted);
  return true;
}

const EMPTY_CONFIG = loadConfig('');

const PLAIN = [...'ab*01'];
const ODD = [...'()"\'\\|#~&%+@\xa0\xc3\x85\xff', ...' \t\n\r\v\0', ' +@all', ' ~*', ') ('];
const word = fc
  .array(fc.oneof({ arbitrary: fc.constantFrom(...PLAIN), weight: 3 }, fc.constantFrom(...ODD)), { maxLength: 3 })
  .map((parts) => parts.join(''));
const selectorRule = fc.oneof(
  fc.tuple(fc.constantFrom('~', '%R~', '%W~', '&', '+select|', '+debug|'), word).map((parts) => parts.join('')),
  fc.constantFrom('+get', '-get', '+select', '-select', '+@read', '-@fast', '+@all', '-@all', '+config|get', '-config'),
  fc.constantFrom('resetkeys', 'resetchannels', 'resetdbs', 'alldbs', 'db=2,0', '-@array', '-cluster|migration'),
);
const rules = fc
  .array(
    fc.oneof(
      selectorRule.map((rule) => [rule]),
      fc.constantFrom('on', 'off', 'nopass', 'reset', 'skip-sanitize-payload').map((rule) => [rule]),
      word.map((password) => [`>${password}`]),
      fc.array(selectorRule, { maxLength: 3 }).map((inner) => [`(${inner.join(' ')})`]),
      fc.tuple(selectorRule, selectorRule).map(([first, last]) => [`(${first}`, `${last})`]),
    ),
    { maxLength: 5 },
  )
  .map((groups) => groups.flat());

test('accepted rules reach other threads, the ACL file and the configuration file unchanged', async () => {
  let accepted = 0;
  await fc.assert(
    fc.property(fc.oneof(fc.constant('u'), word), rules, (name, chosen) => {
      accepted += Number(expectRoundTrip(name, chosen));
    }),
    { numRuns: 600 },
  );
  expect(accepted).toBeGreaterThan(150);
});

test.each([
  ['u', '(~a) +get)'],
  ['u', '(+select|0) +get)'],
  ['u', '+select|0 +@all ~*'],
  ['u', '+select|0\nuser'],
  ['', 'on'],
  ['a b', 'on'],
])('user %j with rule %j would not read back, and is rejected', (name, rule) => {
  expect(expectRoundTrip(name, [rule])).toBe(false);
});

test.each([
  ['o"brien', "~it's"],
  ['voil\xc3\xa0', '~voil\xc3\xa0:*'],
  ['u', '~f(x)'],
  ['u', '(~f(x)* +get)'],
])('user %j with rule %j is accepted', (name, rule) => {
  expect(expectRoundTrip(name, [rule])).toBe(true);
});

test('a quoted word of the configuration file is one rule', () => {
  const lines = userLines(loadConfig('user u on ">secret +@all" "(+get ~a)"').text('user'));
  expect(lines).toEqual([['u', 'on', '>secret +@all', '(+get ~a)']]);
});

test.each(['\n', '\r\n', '\r'])('an ACL file may have a byte order mark, comments and the line end %j', (end) => {
  const text = ['\ufeff# users', 'user default off # nobody', 'user ann on >a#b +get', ''].join(end);
  const files = { ...systemPlatform.files, readToEnd: () => Buffer.from(text) };
  const users = openUsers();
  expect(loadUsers(files, loadConfig('aclfile /users.acl'), users)).toBeNull();
  expect(users.isOpen).toBe(false);
  expect(users.find('ann')!.acceptsPassword(Buffer.from('a#b'))).toBe(true);
});

test.each(['user\u00a0default off', 'user default\u00a0off'])('the non-breaking space in %j is reported', (text) => {
  const files = { ...systemPlatform.files, readToEnd: () => Buffer.from(text) };
  expect(loadUsers(files, loadConfig('aclfile /users.acl'), openUsers())).toContain('non-breaking space');
});
