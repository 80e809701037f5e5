/** Loads and saves ACL users, from the settings or from the ACL file. */
import { resolve } from 'node:path';
import { userLines } from '../../config/settings-codec-security.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { joinWords } from '../../config/settings-words.ts';
import { fileText } from '../../config/typed-files.ts';
import { aclLine, parseAclFile } from '../../engine/acl/acl-file.ts';
import { DEFAULT_USER, passwordRules, type UserLine, type Users } from '../../engine/acl/users.ts';
import { type FileSystem, replaceSettingsFile } from '../../env/file-system.ts';

const TWO_SOURCES =
  'Configuring users in the configuration file and setting an ACL file at the same time is not possible: choose one of them';
const NO_ACL_FILE =
  'This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a ' +
  'CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.';

/** Creates the users at startup, from the settings or the ACL file. Returns null, or an error message. */
export function loadUsers(files: FileSystem, settings: SettingsStore, users: Users): string | null {
  const historyError = users.protectHistories(settings.text('history-rule'));
  if (historyError !== null) return historyError.message;
  const lines = userLines(settings.text('user'));
  if (settings.text('aclfile') !== '') return lines.length > 0 ? TWO_SOURCES : loadAclFile(files, settings, users);
  setDefaultPassword(users, settings.text('requirepass'));
  const errors = lines.flatMap(([name, ...rules]) => {
    const error = users.set(name, ['reset', ...rules], true);
    return error === null
      ? []
      : `Error loading ACL rule '${error.rule ?? ''}' for the user named '${name}': ${error.message}`;
  });
  return errors.length === 0 ? null : errors.join('. ');
}

/** Makes `password` (the setting requirepass) the only password of the default user. With '' the user needs none. */
export function setDefaultPassword(users: Users, password: string): void {
  users.set(DEFAULT_USER, passwordRules(password), true);
}

/** Runs ACL LOAD. Returns null, or an error text, in which case no user has changed. */
export function loadAclFile(files: FileSystem, settings: SettingsStore, users: Users): string | null {
  const lines = readAclFile(files, settings, users);
  if (typeof lines === 'string') return lines;
  return users.replaceAll(lines)?.message ?? null;
}

/** Parses the ACL file without changing any user. Returns its user definitions, or an error message. */
export function readAclFile(files: FileSystem, settings: SettingsStore, users: Users): UserLine[] | string {
  if (settings.text('aclfile') === '') return NO_ACL_FILE;
  const path = resolve(settings.path('aclfile'));
  let text: string;
  try {
    text = fileText(files.readToEnd(path));
  } catch (error) {
    return `Error loading ACLs, opening file '${path}': ${(error as Error).message}`;
  }
  return parseAclFile(text, path, users);
}

/** Runs ACL SAVE. Returns null, or an error text. */
export function saveAclFile(files: FileSystem, settings: SettingsStore, users: Users): string | null {
  if (settings.text('aclfile') === '') return NO_ACL_FILE;
  const path = resolve(settings.path('aclfile'));
  const text = users
    .all()
    .map((user) => `${aclLine(user)}\n`)
    .join('');
  try {
    replaceSettingsFile(files, path, Buffer.from(text, 'latin1'));
    return null;
  } catch (error) {
    return `There was an error trying to save the ACLs: ${(error as Error).message}`;
  }
}

/** Returns the value of the setting `user` for CONFIG REWRITE. */
export function usersAsSetting(settings: SettingsStore, users: Users): string {
  if (settings.text('aclfile') !== '') return '';
  users.sync();
  return users
    .all()
    .map((user) => joinWords([user.name, ...user.text.split(' ')]))
    .join('\n');
}
