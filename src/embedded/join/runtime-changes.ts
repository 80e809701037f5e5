/**
 * The state of a server that its openers' options do not determine: changes by CONFIG SET and the ACL commands, a
 * generated password, and a closed port. The next owner inherits it, because a takeover happens without the
 * application's knowledge, and must not restore access that was revoked.
 */
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { SETTINGS, type SettingName } from '../../config/settings-table.ts';
import { DEFAULT_USER, type Users } from '../../engine/acl/users.ts';
import { generatePassword } from '../generated-password.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** A user's name and its rules in the format of `User.text`, or null if the user was deleted. */
type UserChange = readonly [name: string, text: string | null];

export interface RuntimeChanges {
  /** The values that override the openers' settings. `port` 0 means that the application has closed the port. */
  readonly settings: ExplicitSettings;
  /** The users that differ from those of the settings or the ACL file. */
  readonly users: readonly UserChange[];
  /** The generated passwords that processes have in their URL. There are several only after `merge`. */
  readonly generatedPasswords: readonly string[];
}

/** These settings choose the data that a server loads, so the next owner takes them from its options. */
const NOT_INHERITED: readonly string[] = ['appendonly', 'dir', 'replicaof'];
const MAX_GENERATED_PASSWORDS = 64;

/** Returns the state of a server that has no previous owner. */
export function firstChanges(loaded: LoadedSettings, isPortClosed: boolean): RuntimeChanges {
  const password = generatePassword(loaded);
  const settings: [SettingName, SettingValue][] = isPortClosed ? [['port', 0]] : [];
  if (password !== null) settings.push(['requirepass', password]);
  return { settings, users: [], generatedPasswords: password === null ? [] : [password] };
}

/** Finds the changes of a running server, by comparing its settings and users with those at startup. */
export class ChangeTracker {
  private readonly store: SettingsStore;
  private readonly users: Users;
  private readonly startChanges: Map<SettingName, SettingValue>;
  private readonly startValues: Record<SettingName, SettingValue>;
  private readonly startUsers: ReadonlyMap<string, string>;
  private generatedPasswords: readonly string[];

  /** Applies `start.users`. Call it before clients are accepted. `store` must already contain `start.settings`. */
  constructor(store: SettingsStore, users: Users, start: RuntimeChanges) {
    this.store = store;
    this.users = users;
    this.startChanges = new Map(start.settings);
    this.startValues = { ...store.all() };
    this.startUsers = this.userTexts();
    this.generatedPasswords = start.generatedPasswords;
    this.changeUsers(start.users);
  }

  get changes(): RuntimeChanges {
    return { settings: [...this.settings()], users: this.changedUsers(), generatedPasswords: this.generatedPasswords };
  }

  /** Returns the values that override the openers' settings. */
  settings(): Map<SettingName, SettingValue> {
    const changed = new Map(this.startChanges);
    for (const { name } of SETTINGS) if (this.isChanged(name)) changed.set(name, this.store.value(name));
    return changed;
  }

  /** Returns true if CONFIG SET has changed an inherited setting on this server. */
  isChanged(name: SettingName): boolean {
    return !NOT_INHERITED.includes(name) && this.store.value(name) !== this.startValues[name];
  }

  /** Records that an opener has set the current value, which therefore overrides nothing. */
  forget(name: SettingName): void {
    this.startChanges.delete(name);
    this.startValues[name] = this.store.value(name);
  }

  /**
   * Adds the users and generated passwords of a previous owner, for a server that started without knowing of it. The
   * URLs of both remain valid. Users that were changed on this server, and those in `kept`, stay as they are.
   */
  merge(previous: RuntimeChanges, kept: readonly string[]): void {
    const own = new Set([...kept, ...this.changedUsers().map(([name]) => name)]);
    this.changeUsers(previous.users.filter(([name]) => !own.has(name)));
    const all = new Set([...previous.generatedPasswords, ...this.generatedPasswords]);
    this.generatedPasswords = [...all].slice(-MAX_GENERATED_PASSWORDS);
    if (!this.users.default.hasOnlyPasswordsOf([...all])) return;
    const rules = this.generatedPasswords.map((password) => `>${password}`);
    this.users.set(DEFAULT_USER, ['resetpass', ...rules], true);
  }

  private userTexts(): Map<string, string> {
    return new Map(this.users.all().map(({ name, text }) => [name, text]));
  }

  private changedUsers(): UserChange[] {
    const texts = this.userTexts();
    const deleted = [...this.startUsers.keys()].filter((name) => !texts.has(name));
    const changed = [...texts].filter(([name, text]) => this.startUsers.get(name) !== text);
    return [...changed, ...deleted.map((name) => [name, null] as const)];
  }

  private changeUsers(changes: readonly UserChange[]): void {
    for (const [name, text] of changes) {
      const error =
        text === null ? this.users.delete([name]) : this.users.set(name, ['reset', ...text.split(' ')], true);
      if (error !== null) throw new Error(`The previous owner's user ${name} cannot be created: ${error.message}`);
    }
  }
}
