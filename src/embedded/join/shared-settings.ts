/**
 * The settings of a server that several openers share. The settings that a new opener names are applied to the running
 * server, so a rolling reload can change them, and the next owner inherits them. A setting that cannot be applied gives
 * a warning, or a refusal if the opener would rely on a durability or an access restriction that is not in force.
 */
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { type SettingName, settingByName } from '../../config/settings-table.ts';

/** The settings that options have named, with their parsed values, in which paths are absolute. */
export type ExplicitSettings = readonly (readonly [SettingName, SettingValue])[];

/**
 * Runs one CONFIG SET with these byte strings. Resolves with null, or with the reason why nothing was changed. Rejects
 * if the server cannot answer at present.
 */
export type ConfigSet = (namesAndValues: string[]) => Promise<string | null>;

/** The answer to an opener. The texts have no values of settings, because those may be secrets. */
export type Verdict = { refusal: string } | { warnings: string[] };

const PROTECTS_DATA = /^(appendfilename|(shard-)?appendfsync|durability-rule)$/;
const PROTECTS_ACCESS =
  /^(requirepass|user|aclfile|rename-command|protected-mode|(http-)?bind|http-tls.*|tls-(?!port$).*)$/;

/**
 * Leaves out what belongs to each process: its own path to the directory, and its free port. A password takes the
 * place of the file that it was read from, because the content of that file may change.
 */
export function explicitSettings({ values, mentioned }: LoadedSettings): ExplicitSettings {
  return [...mentioned].flatMap((name) => {
    const secret = settingByName(name)!.fileOf as SettingName | undefined;
    if (name === 'dir' || (name === 'port' && values.get(name) === 0)) return [];
    if (secret === undefined) return [[name, values.get(name)!] as const];
    return values.get(name) === '' ? [] : [[secret, values.get(secret)!] as const];
  });
}

/**
 * The owner's record of the settings that its openers have named. Changes by a client's CONFIG SET are not part of it.
 */
export class SharedSettings {
  /** The values of the start, with the changes of later openers. */
  private readonly configured: Map<SettingName, SettingValue>;
  private readonly named: Map<SettingName, SettingValue>;
  private lastAdoption: Promise<unknown> = Promise.resolve();

  constructor(loaded: LoadedSettings) {
    this.configured = new Map(loaded.values);
    this.named = new Map(explicitSettings(loaded));
  }

  /** The settings with which the next owner starts. */
  get inherited(): ExplicitSettings {
    return [...this.named];
  }

  /**
   * Applies the settings of an opener, after those of earlier calls. With `isRejoin` they are those of the previous
   * owner, and only fill in what no opener of this server has named. Rejects if `configSet` does.
   */
  adopt(settings: ExplicitSettings, isRejoin: boolean, configSet: ConfigSet): Promise<Verdict> {
    const adopt = () => this.adoptNow(settings, isRejoin, configSet);
    return (this.lastAdoption = this.lastAdoption.then(adopt, adopt));
  }

  private async adoptNow(settings: ExplicitSettings, isRejoin: boolean, configSet: ConfigSet): Promise<Verdict> {
    const wanted = settings.filter(([name]) => !isRejoin || !this.named.has(name));
    const changes = wanted.filter(([name, value]) => this.configured.get(name) !== value);
    // These come first, so that a refusal changes nothing and no port opens before its password is in force.
    const critical = changes.filter(([name, value]) => this.isCritical(name, value));
    const reason = await this.apply(critical, configSet);
    if (reason !== null) return { refusal: `${notApplied(critical, reason)}. Close all processes to change that` };
    const others = changes.filter((change) => !critical.includes(change));
    const warnings: string[] = [];
    // Settings such as maxmemory and maxmemory-policy should take effect together.
    await this.apply(
      others.filter(([name]) => whyFixed(name) === null),
      configSet,
    );
    for (const change of others.filter(([name, value]) => this.configured.get(name) !== value)) {
      const failure = await this.apply([change], configSet);
      if (failure !== null) warnings.push(`${notApplied([change], failure)}. The server keeps its value`);
    }
    // A value that was never in force could make the next start fail, as another number of shards would.
    for (const [name, value] of wanted)
      if (isRejoin || (whyFixed(name) === null && this.configured.get(name) === value)) this.named.set(name, value);
    return { warnings };
  }

  private isCritical(name: SettingName, value: SettingValue): boolean {
    if (/^enable-.*-(command|configs)$|^enable-protected-configs$/.test(name)) return textOf(name, value) !== 'yes';
    if (/^unixsocket(perm|group)$/.test(name)) return this.configured.get('unixsocket') !== '';
    return PROTECTS_DATA.test(name) || PROTECTS_ACCESS.test(name);
  }

  /** Applies all changes or none. Returns null, or the reason for none. */
  private async apply(changes: ExplicitSettings, configSet: ConfigSet): Promise<string | null> {
    if (changes.length === 0) return null;
    const reason =
      changes.map(([name]) => whyFixed(name)).find((one) => one !== null) ??
      (await configSet(changes.flatMap(([name, value]) => [name, textOf(name, value)])));
    if (reason !== null) return reason;
    for (const [name, value] of changes) {
      this.configured.set(name, value);
      this.named.set(name, value);
    }
    return null;
  }
}

/** Returns why no CONFIG SET can change this setting, or null. The name may come from a newer version. */
function whyFixed(name: SettingName): string | null {
  const setting = settingByName(name);
  if (setting === undefined) return `the owner's version of skein-server does not have ${name}`;
  return setting.atStart === true ? `${name} cannot change at run time` : null;
}

function textOf(name: SettingName, value: SettingValue): string {
  return settingByName(name)?.codec.format(value) ?? '';
}

function notApplied(changes: ExplicitSettings, reason: string): string {
  return `it is open with another value of ${changes.map(([name]) => name).join(', ')} (${reason})`;
}
