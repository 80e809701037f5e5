/** The logic of CONFIG GET and CONFIG SET, without reply encoding. Names, values and errors are byte strings. */

import { isModuleSetting } from './module-lines.ts';
import type { Setting } from './setting.ts';
import { missingFeatureOf, valueWords } from './setting.ts';
import type { SettingValue } from './settings-codec.ts';
import { Refusal } from './settings-codec.ts';
import type { SettingsStore } from './settings-store.ts';
import type { SettingName } from './settings-table.ts';
import { settingByName, settingNames } from './settings-table.ts';

/** The new values of the settings that decide what the AOF contains. `name` is the setting that an error names. */
export interface FilesRequest {
  kind: 'files';
  name: string;
  appendonly?: boolean;
  rules?: string;
}

/** The last step of a CONFIG SET, which the acceptor performs. */
export interface AcceptorStep {
  /** Reopens the listening sockets, resizes the worker pool as well, or changes the data files. */
  readonly request: { kind: 'listen' } | { kind: 'resize' } | FilesRequest;
  /** Call it when the request is sent. The acceptor itself then restores the settings of a FilesRequest. */
  handOver(): void;
  /** Restores the old values after the request has failed. */
  undo(): void;
}

/** What CONFIG SET needs from the server. */
export interface ConfigSetContext {
  /** True if the client is on this machine. It matters for `enable-protected-configs local`. */
  localClient: boolean;
  loading: boolean;
  /** Returns the real path of a directory that is given relative to `base`, or null if it does not exist. */
  directory(base: string, path: string): string | null;
  /**
   * Applies changes that are already in the store. Returns null on success, or the reason for the failure. The
   * implementation calls `undo` if it detects a failure later, after returning.
   */
  apply(names: readonly string[], undo: () => void): string | null;
  askAcceptor(step: AcceptorStep): void;
  /** Returns true if the stored value of `appendonly` or `durability-rule` is not in effect yet. */
  areFilesChanging(): boolean;
  warn(text: string): void;
}

/** The constraints that a feature places on the settings while it is enabled. */
export interface SettingsRules {
  /** Returns true if the feature is on. It may depend only on settings that cannot change at run time. */
  isOn(settings: Pick<SettingsStore, 'flag'>): boolean;
  /**
   * Settings (of this feature or any other) that CONFIG SET must not change. `reason` is appended to the error reply.
   */
  readonly fixedSettings?: { readonly names: readonly string[]; readonly reason: string };
  /** Returns why the feature cannot work with these settings, or null. Called at startup and by CONFIG SET. */
  settingsConflict?(settings: SettingsStore): string | null;
  /** Returns `host:port` of the master that the settings make this server follow, or null. */
  masterAddress?(settings: SettingsStore): string | null;
}

/** Why a setting cannot be changed together with a setting for which `asksAcceptor` is true. */
export const SET_SEPARATELY = 'set it in a separate CONFIG SET, without port, address or worker settings';

const rules: SettingsRules[] = [];

/** Registers a feature's constraints in this thread. They apply to every store in which the feature is enabled. */
export function addSettingsRules(added: SettingsRules): void {
  rules.push(added);
}

/** Returns the first text that `check` finds in the rules that apply to the store, or null. */
function firstOfRules(store: SettingsStore, check: (rules: SettingsRules) => string | null | undefined): string | null {
  return rules.map((one) => (one.isOn(store) ? check(one) : null)).find((error) => typeof error === 'string') ?? null;
}

/**
 * Returns `host:port` of the configured master, or null. The core cannot read that setting, which a feature defines.
 */
export function masterAddress(store: SettingsStore): string | null {
  return firstOfRules(store, (one) => one.masterAddress?.(store));
}

/** Returns why a feature that is on cannot work with these settings, or null. */
export function settingsConflict(store: SettingsStore): string | null {
  return firstOfRules(store, (one) => one.settingsConflict?.(store));
}

type KnownSetting = Setting<SettingName>;

function configurable(name: string): KnownSetting | undefined {
  const setting = settingByName(name);
  return setting?.fileOnly ? undefined : setting;
}

/** One name/value pair of a CONFIG SET command. */
interface RequestedChange {
  setting: KnownSetting;
  /** The name that the client wrote, in lower case. It may be an alias. */
  name: string;
  words: string[];
}

/**
 * The type of globMatch (src/storage/keyspace/patterns/glob.ts). Imports from there are not allowed, so the caller
 * passes it.
 */
export type GlobMatch = (
  pattern: Uint8Array,
  ps: number,
  pe: number,
  text: Uint8Array,
  ts: number,
  te: number,
  nocase: boolean,
) => boolean;

/**
 * Returns the name/value pairs that match any pattern, ordered by pattern and then by table position. A name without
 * wildcards is returned as the client spelled it.
 */
export function configGet(store: SettingsStore, patterns: readonly string[], globMatch: GlobMatch): [string, string][] {
  const found = new Map<string, [string, string]>();
  const show = (setting: KnownSetting, shownName: string): void => {
    const key = shownName.toLowerCase();
    if (!found.has(key)) found.set(key, [shownName, setting.codec.format(store.value(setting.name))]);
  };
  for (const pattern of patterns) {
    if (!/[*?[]/.test(pattern)) {
      const setting = configurable(pattern);
      if (setting !== undefined) show(setting, pattern);
      continue;
    }
    const glob = Buffer.from(pattern, 'latin1');
    for (const name of settingNames()) {
      const setting = configurable(name);
      const bytes = Buffer.from(name, 'latin1');
      if (setting !== undefined && !setting.isHidden && globMatch(glob, 0, glob.length, bytes, 0, bytes.length, true))
        show(setting, name);
    }
  }
  return [...found.values()];
}

/** Returns the error text of a CONFIG SET. */
export function configSetError(name: string, reason: string): string {
  return `ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`;
}

/**
 * Sets all pairs or none. Returns null, or the error message for the reply. `context.apply` is called for each changed
 * setting after all new values are stored. If one call fails, all old values are restored and applied again. A setting
 * that changes data keeps its new value if the old value cannot be applied, so that CONFIG GET shows what is in effect.
 */
export function configSet(
  store: SettingsStore,
  pairs: readonly (readonly [string, string])[],
  context: ConfigSetContext,
): string | null {
  const wanted = findSettings(store, pairs, context);
  if (typeof wanted === 'string') return wanted.replace(/[\r\n]/g, ' ');
  let error: string | null = null;
  const before = new Map<SettingName, SettingValue>();
  const names = new Map<SettingName, string>();
  const fileValues = new Map<SettingName, SettingValue>();
  const fits = store.tryChange(() => {
    const changes = new Map<SettingName, SettingValue>();
    for (const { setting, name, words } of wanted) {
      const previous = changes.get(setting.name) ?? store.value(setting.name);
      const value = setting.codec.parse(words, {
        previous,
        starting: false,
        first: true,
        directory: context.directory,
      });
      const errorText = value instanceof Refusal ? value.reason : refusalOf(store, setting, value);
      if (errorText !== null || value instanceof Refusal) {
        error = configSetError(name, errorText ?? '');
        return null;
      }
      // Even an unchanged value goes to the acceptor, which may still be applying it for another client.
      if (FILE_SETTINGS.includes(setting.name) && fixedReason(store, setting.name) === null)
        fileValues.set(setting.name, value);
      if (value === previous && !setting.namesFile) continue;
      if (!before.has(setting.name)) before.set(setting.name, previous);
      names.set(setting.name, name);
      changes.set(setting.name, value);
    }
    const pending = fileValues.keys().filter(() => context.areFilesChanging());
    error = lateFailureError(names, pending);
    return error === null ? changes : null;
  });
  if (error !== null) return error;
  if (!fits) return configSetError(wanted[0].name, 'the combined values of all settings are too long');
  return applyAll(store, before, names, requestFor(names, fileValues), context);
}

/**
 * Returns why a syntactically valid value is rejected (an enabled feature fixes the setting, or the value needs a
 * missing feature), or null.
 */
function refusalOf(store: SettingsStore, setting: KnownSetting, value: SettingValue): string | null {
  const { name } = setting;
  const reason = fixedReason(store, name);
  if (reason !== null && value !== store.value(name)) return reason;
  if (setting.missingExtra !== undefined && value !== setting.defaultValue && value !== store.value(name))
    return `this version has no ${setting.missingExtra}`;
  return missingFeatureOf(setting, value);
}

/** Returns why an enabled feature does not allow a change of this setting, or null. */
function fixedReason(store: SettingsStore, name: SettingName): string | null {
  return firstOfRules(store, ({ fixedSettings: fixed }) => (fixed?.names.includes(name) ? fixed.reason : null));
}

/** Finds the settings of all pairs. Returns the first error instead, if there is one. */
function findSettings(
  store: SettingsStore,
  pairs: readonly (readonly [string, string])[],
  context: ConfigSetContext,
): RequestedChange[] | string {
  const wanted: RequestedChange[] = [];
  const allowed = store.text('enable-protected-configs');
  const allowsProtected = allowed === 'yes' || (allowed === 'local' && context.localClient);
  for (const [given, value] of pairs) {
    if (isIgnoredName(given)) continue;
    const setting = configurable(given);
    if (setting === undefined) return `ERR Unknown option or number of arguments for CONFIG SET - '${given}'`;
    if (setting.atStart) return configSetError(given, "can't set immutable config");
    if (setting.isProtected && !allowsProtected) return configSetError(given, "can't set protected config");
    if (setting.notWhileLoading && context.loading) return 'LOADING Redis is loading the dataset in memory';
    const name = given.toLowerCase();
    if (wanted.some((other) => other.name === name)) return configSetError(given, 'duplicate parameter');
    wanted.push({ setting, name, words: valueWords(setting.codec, value) });
  }
  return wanted;
}

/**
 * Refuses to change data in a CONFIG SET that can still fail afterwards, when the acceptor responds. The settings in
 * `pending` count as changed, because their stored values are not in effect yet.
 */
function lateFailureError(names: ReadonlyMap<SettingName, string>, pending: Iterable<SettingName>): string | null {
  const setting = [...names.keys(), ...pending].find(changesData);
  return setting !== undefined && names.keys().some(asksAcceptor)
    ? configSetError(names.get(setting) ?? setting, SET_SEPARATELY)
    : null;
}

function applyAll(
  store: SettingsStore,
  before: Map<SettingName, SettingValue>,
  names: ReadonlyMap<SettingName, string>,
  request: AcceptorStep['request'] | null,
  context: ConfigSetContext,
): string | null {
  const applied: SettingName[] = [];
  const after = new Map(names.keys().map((setting) => [setting, store.value(setting)]));
  const undo = (failed?: SettingName): void => {
    store.change(() => before);
    for (const done of applied) {
      const reason = context.apply([done], () => {});
      if (reason === null || done === failed) continue;
      context.warn(`CONFIG SET has failed, and the previous value of ${done} cannot be applied again: ${reason}`);
      if (changesData(done)) store.change(() => new Map([[done, after.get(done)!]]));
    }
  };
  for (const setting of [...names.keys()].sort((a, b) => +changesData(a) - +changesData(b))) {
    applied.push(setting);
    const reason = context.apply([setting], () => undo(setting));
    if (reason === null) continue;
    undo(setting);
    return configSetError(names.get(setting)!, reason);
  }
  const handOver = (): void => {
    for (const setting of FILE_SETTINGS) before.delete(setting);
  };
  if (request !== null) context.askAcceptor({ request, handOver, undo: () => undo() });
  return null;
}

const FILE_SETTINGS: readonly SettingName[] = ['appendonly', 'durability-rule'];

/**
 * Returns what the acceptor must do for the changed settings `names`, and for the `values` that the command gives to
 * FILE_SETTINGS. `lateFailureError` ensures that only one kind of setting has changed.
 */
function requestFor(
  names: ReadonlyMap<SettingName, string>,
  values: ReadonlyMap<SettingName, SettingValue>,
): AcceptorStep['request'] | null {
  if (names.keys().some(resizes)) return { kind: 'resize' };
  if (names.keys().some(opensSockets)) return { kind: 'listen' };
  const name = FILE_SETTINGS.find((setting) => names.has(setting)) ?? values.keys().next().value;
  if (name === undefined) return null;
  return {
    kind: 'files',
    name,
    ...(values.has('appendonly') && { appendonly: values.get('appendonly') !== 0 }),
    ...(values.has('durability-rule') && { rules: String(values.get('durability-rule')) }),
  };
}

function changesData(name: string): boolean {
  return settingByName(name)?.changesData === true;
}

function resizes(name: string): boolean {
  return name === 'workers' || name === 'min-workers';
}

/** Returns true if CONFIG SET of this setting waits for the acceptor to change its sockets or workers. */
export function asksAcceptor(name: string): boolean {
  return resizes(name) || opensSockets(name);
}

/** Returns true if CONFIG SET of this setting replies only after the listening sockets have been updated. */
export function opensSockets(name: string): boolean {
  return settingByName(name)?.opensSockets === true;
}

/** Returns true if applying this setting only validates its value, so it need not be deferred until the end of EXEC. */
export function isOnlyChecked(name: string): boolean {
  return settingByName(name)?.isOnlyChecked === true;
}

/**
 * Returns true for a setting of a known Redis module that Skein does not define. CONFIG SET accepts and ignores any
 * value for it.
 */
export function isIgnoredName(name: string): boolean {
  return isModuleSetting(name) && settingByName(name) === undefined;
}

/** Returns true if nothing reads this setting, so that a change has no effect. */
export function hasNoEffect(name: string): boolean {
  return settingByName(name)?.implemented !== true;
}

/** Returns true if logs must hide the value of this setting. */
export function isSecretSetting(name: string): boolean {
  return settingByName(name)?.isSecret === true;
}
