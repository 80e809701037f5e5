/**
 * The settings of a server that is shared by several openers (callers of `createServer`). A new opener's explicit
 * settings are applied to the running server, so that a rolling reload can change them, and the next owner inherits
 * them. A setting that cannot be applied causes a warning. The opener is rejected instead if it would rely on a
 * durability guarantee or an access restriction that is not in effect.
 *
 * If other OS users can write the directory, any peer may be less privileged than this process. Privileged settings
 * (`isPrivileged`) are then neither applied nor inherited. The directory decides, because Node.js cannot identify the
 * peer of a socket.
 */
import type { Setting } from '../../config/setting.ts';
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { type SettingName, settingByName } from '../../config/settings-table.ts';
import type { ChangeTracker, RuntimeChanges } from './runtime-changes.ts';

/** The settings that were explicitly given as options, with their parsed values. Paths are absolute. */
export type ExplicitSettings = readonly (readonly [SettingName, SettingValue])[];

/**
 * Runs one CONFIG SET with these latin1 byte strings. Resolves with null on success, or with the reason why nothing was
 * changed. Rejects if the server currently cannot run the command.
 */
export type ConfigSet = (namesAndValues: string[]) => Promise<string | null>;

/** The response to an opener. The messages contain no setting values, because values may be secrets. */
export type Verdict = { refusal: string } | { warnings: string[] };

const PROTECTS_DATA = /^(appendfilename|(shard-)?appendfsync|durability-rule)$/;
const PROTECTS_ACCESS =
  /^(requirepass|user|aclfile|rename-command|protected-mode|(http-)?bind|http-tls.*|tls-(?!port$).*)$/;
const ENABLES_COMMANDS = /^enable-.*-(command|configs)$/;
const PATHS = ['logfile', 'pidfile', 'unixsocket', 'aclfile'];
const DATA_LOCATIONS = ['dir', 'dbfilename', 'appenddirname'];
const UNTRUSTED = 'another OS user can write the directory, so a process uses only its own paths and enable-… settings';

/** Returns true if the setting is a path that is resolved against the application's working directory, not `dir`. */
export function isPath({ name, namesFile, fileOf }: Setting): boolean {
  return namesFile === true || fileOf !== undefined || PATHS.includes(name);
}

/**
 * Returns true if the value chooses a file that the server accesses, or enables commands that do. The name and the
 * value come from another process, and have not been validated.
 */
function isPrivileged([name, value]: ExplicitSettings[number]): boolean {
  const setting = settingByName(name);
  if (setting === undefined) return false;
  // A value is a byte string. A wider character would be truncated to its low byte, which may be a slash.
  if (setting.name === 'appendfilename') return typeof value !== 'string' || /[/\\\u0100-\uffff]/.test(value);
  if (setting.name !== 'dir' && value === setting.defaultValue) return false;
  return isPath(setting) || DATA_LOCATIONS.includes(setting.name) || ENABLES_COMMANDS.test(setting.name);
}

/**
 * Returns the settings with which a process takes over from an untrusted owner: each privileged setting gets the
 * process's `own` value, or is omitted. Refuses if the omission would remove an access restriction.
 */
export function inheritFromUntrusted(
  inherited: ExplicitSettings,
  own: ExplicitSettings,
): { refusal: string } | { settings: ExplicitSettings; warnings: string[] } {
  const ownValues = new Map(own);
  const foreign = inherited
    .filter((one) => isPrivileged(one) && one[1] !== ownValues.get(one[0]))
    .map(([name]) => name);
  const missing = foreign.filter((name) => PROTECTS_ACCESS.test(name) && !ownValues.get(name));
  if (missing.length > 0) return { refusal: `taking over requires ${missing.join(', ')} (${UNTRUSTED})` };
  return {
    settings: [
      ...inherited.filter(([name]) => !foreign.includes(name)),
      ...own.filter(([name]) => foreign.includes(name)),
    ],
    warnings: foreign.map((name) => `the previous owner's ${name} is not inherited (${UNTRUSTED})`),
  };
}

/**
 * Returns the explicit settings to share, omitting per-process values: the path of `dir`, and `port` 0 (a free port). A
 * password file setting is replaced by the password that was read, because the file's content may change.
 */
export function explicitSettings({
  values,
  mentioned,
}: Pick<LoadedSettings, 'values' | 'mentioned'>): ExplicitSettings {
  return [...mentioned].flatMap((name) => {
    const secret = settingByName(name)!.fileOf as SettingName | undefined;
    if (name === 'dir' || (name === 'port' && values.get(name) === 0)) return [];
    if (secret === undefined) return [[name, values.get(name)!] as const];
    return values.get(name) === '' ? [] : [[secret, values.get(secret)!] as const];
  });
}

/** The running server, on which settings are applied. */
export interface SettingsTarget {
  readonly configSet: ConfigSet;
  readonly tracker: ChangeTracker;
}

/**
 * The owner's record of the settings that its openers have set explicitly. Changes made by CONFIG SET are kept apart
 * (runtime-changes.ts), so that an opener that repeats the application's options does not undo them.
 */
export class SharedSettings {
  /** The startup values, updated with the changes of later openers. */
  private readonly configured: Map<SettingName, SettingValue>;
  private readonly named: Map<SettingName, SettingValue>;
  /** True if this process has asked for a free port with `port: 0`. */
  private readonly keepsFreePort: boolean;
  private lastAdoption: Promise<unknown> = Promise.resolve();
  private readonly trustsOpeners: () => boolean;

  constructor(loaded: Pick<LoadedSettings, 'values' | 'mentioned'>, trustsOpeners: () => boolean) {
    this.trustsOpeners = trustsOpeners;
    this.configured = new Map(loaded.values);
    this.named = new Map(explicitSettings(loaded));
    this.keepsFreePort = loaded.mentioned.has('port') && !this.named.has('port');
  }

  /** The settings with which the next owner starts. */
  get inherited(): ExplicitSettings {
    return [...this.named];
  }

  /**
   * Applies an opener's settings. Concurrent calls are serialized. With `isRejoin`, the settings come from the previous
   * owner, and only those that no opener of this server has set are applied. `previous` are that owner's changes, if
   * this server has not inherited them. Rejects if `configSet` rejects.
   */
  adopt(
    settings: ExplicitSettings,
    isRejoin: boolean,
    previous: RuntimeChanges | undefined,
    target: SettingsTarget,
  ): Promise<Verdict> {
    const adopt = async (): Promise<Verdict> => {
      const verdict = await this.adoptNow(settings, isRejoin, target);
      if ('refusal' in verdict || previous === undefined) return verdict;
      const late = await this.inheritLate(new Map(settings), previous, target);
      return 'refusal' in late ? late : { warnings: [...verdict.warnings, ...late.warnings] };
    };
    return (this.lastAdoption = this.lastAdoption.then(adopt, adopt));
  }

  /**
   * Applies the changes of a previous owner, whose openers had set `named`. A setting is skipped if this server has a
   * newer value, from an opener or from CONFIG SET.
   */
  private async inheritLate(
    named: ReadonlyMap<SettingName, SettingValue>,
    previous: RuntimeChanges,
    { configSet, tracker }: SettingsTarget,
  ): Promise<Verdict> {
    const isNewer = (name: SettingName): boolean => named.get(name) !== this.named.get(name) || tracker.isChanged(name);
    const keptUsers = isNewer('requirepass') ? ['default'] : [];
    const changes = previous.settings.filter(([name, value]) => {
      if (name === 'requirepass' && previous.generatedPasswords.includes(value as string)) return false;
      return !isNewer(name) && !(name === 'port' && this.keepsFreePort);
    });
    const critical = changes.filter(([name, value]) => this.isCritical(name, value));
    const reason = await this.set(critical, configSet);
    if (reason !== null) return { refusal: notApplied(critical, reason) };
    tracker.merge(previous, keptUsers);
    const warnings: string[] = [];
    for (const change of changes.filter((one) => !critical.includes(one))) {
      const failure = await this.set([change], configSet);
      if (failure !== null) warnings.push(`${notApplied([change], failure)}. The current value remains in effect`);
    }
    return { warnings };
  }

  private async adoptNow(settings: ExplicitSettings, isRejoin: boolean, target: SettingsTarget): Promise<Verdict> {
    const wanted = settings.filter(([name]) => !isRejoin || !this.named.has(name));
    // The first opener that specifies a setting also overrides CONFIG SET and a generated password.
    const overriding = target.tracker.settings();
    const isChange = ([name, value]: ExplicitSettings[number]): boolean =>
      value !== ((this.named.has(name) ? undefined : overriding.get(name)) ?? this.configured.get(name));
    const changes = wanted.filter(isChange);
    // Apply durability and access settings first, so that a rejection changes nothing, and no port opens before its
    // password is in effect.
    const critical = changes.filter(([name, value]) => this.isCritical(name, value));
    const reason = await this.apply(critical, target);
    if (reason !== null)
      return { refusal: `${notApplied(critical, reason)}. The running server must stop before it can change` };
    const others = changes.filter((change) => !critical.includes(change));
    const warnings: string[] = [];
    // Try the remaining settings in one CONFIG SET first, because settings such as maxmemory and maxmemory-policy
    // should take effect together.
    await this.apply(
      others.filter(([name]) => immutableReason(name) === null),
      target,
    );
    for (const change of others.filter(isChange)) {
      const failure = await this.apply([change], target);
      if (failure !== null) warnings.push(`${notApplied([change], failure)}. The current value remains in effect`);
    }
    // Pass on only values that have been in effect. An untested value, such as a different number of shards, could make
    // the next owner's startup fail.
    for (const [name, value] of wanted) {
      const isInEffect = immutableReason(name) === null && !isChange([name, value]);
      if (isInEffect) this.configured.set(name, value);
      if (isRejoin || isInEffect) this.named.set(name, value);
    }
    return { warnings };
  }

  private isCritical(name: SettingName, value: SettingValue): boolean {
    if (ENABLES_COMMANDS.test(name))
      return textOf(name, value) !== 'yes' && textOf(name, this.configured.get(name)!) !== 'no';
    if (/^unixsocket(perm|group)$/.test(name)) return this.configured.get('unixsocket') !== '';
    return PROTECTS_DATA.test(name) || PROTECTS_ACCESS.test(name);
  }

  /** Applies and records an opener's changes. Returns null on success, or the reason why none was applied. */
  private async apply(changes: ExplicitSettings, { configSet, tracker }: SettingsTarget): Promise<string | null> {
    const reason = await this.set(changes, configSet);
    if (reason !== null) return reason;
    for (const [name, value] of changes) {
      this.configured.set(name, value);
      this.named.set(name, value);
      tracker.forget(name);
    }
    return null;
  }

  /** Sets all values atomically. Returns null on success, or the reason why none was set. */
  private async set(changes: ExplicitSettings, configSet: ConfigSet): Promise<string | null> {
    if (changes.length === 0) return null;
    return (
      changes.map(([name]) => immutableReason(name)).find((one) => one !== null) ??
      (changes.some(isPrivileged) && !this.trustsOpeners() ? UNTRUSTED : null) ??
      (await configSet(changes.flatMap(([name, value]) => [name, textOf(name, value)])))
    );
  }
}

/**
 * Returns the reason why CONFIG SET cannot change this setting, or null if it can. The name may be unknown if it comes
 * from a newer version.
 */
function immutableReason(name: SettingName): string | null {
  const setting = settingByName(name);
  if (setting === undefined) return `the owner's version of skein-server does not support ${name}`;
  return setting.atStart === true ? `${name} cannot change at run time` : null;
}

function textOf(name: SettingName, value: SettingValue): string {
  return settingByName(name)?.codec.format(value) ?? '';
}

function notApplied(changes: ExplicitSettings, reason: string): string {
  return `it is already open with another value of ${changes.map(([name]) => name).join(', ')} (${reason})`;
}
