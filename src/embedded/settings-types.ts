/**
 * Writes the type of createServer's options from the settings table: `npx node src/embedded/settings-types.ts >
 * src/embedded/server-settings.ts`. A test checks that the committed file is up to date.
 */
import type { Setting } from '../config/setting.ts';
import { EnumCodec, IntegerCodec, YesNoCodec } from '../config/settings-codec.ts';
import { SETTING_THEMES, type SettingName } from '../config/settings-table.ts';
import { fromByteString } from '../config/settings-words.ts';
import { isForRaft, settingsOf, WITHOUT_MEANING } from './server-options.ts';

/** The other cluster settings need cluster mode, which an embedded server does not have. */
const WITHOUT_BUS = /^cluster-(ports|slot-stats-enabled|preferred-endpoint-type|announce-(ip|hostname|port|tls-port))$/;

const WIDTH = 120;
const { values: defaults } = settingsOf({});

const PREAMBLE = `/**
 * The settings of skein.conf, as options of createServer. Generated from the settings table (settings-types.ts): do not edit.
 *
 * Sizes take a unit: '64mb'. A setting that a file can have several times takes an array.
 */
export interface ServerSettings {
`;

function typeOf({ name, codec }: Setting): string {
  if (name === 'port') return 'number | false';
  if (codec instanceof YesNoCodec) return "boolean | 'yes' | 'no'";
  if (codec instanceof EnumCodec) {
    const words = codec.words.map((word) => `'${word}'`).join(' | ');
    return codec.words.includes('yes') && codec.words.includes('no') ? `boolean | ${words}` : words;
  }
  if (codec instanceof IntegerCodec) return codec.accepts.startsWith('integer') ? 'number' : 'number | string';
  return codec.manyWords ? 'string | readonly string[]' : 'string';
}

/** Where a setting means something else here. */
const TEXTS: Partial<Record<SettingName, string>> = {
  port: 'TCP port. 0 = a free one, false = none.',
  dir: 'Directory for data files. Created if it does not exist. It turns `appendonly` on, unless `appendonly` or `replicaof` is given.',
  appendonly: 'Keep an append-only file (journal) of all writes. Needs `dir`, which alone turns it on.',
  replicaof: "The master: 'host port', or a URL such as rediss://user:password@host:6379. See also `replica`.",
  logfile: 'Log file. See also `log`.',
};

function describe(setting: Setting<SettingName>): string {
  const { name, codec } = setting;
  const value = name === 'dir' ? '' : codec.format(defaults.get(name)!);
  const text = `${TEXTS[name] ?? setting.text} Default: ${value === '' ? 'none' : value}.`.replaceAll('*/', '*\\/');
  const line = `  ${/^[a-z]+$/.test(name) ? name : `'${name}'`}?: ${typeOf(setting)};`;
  // as the formatter does it
  const shown = line.length <= WIDTH ? line : line.replaceAll(" | '", "\n    | '").replace('?: ', '?:\n    | ');
  return `  /** ${text} */\n${shown}\n`;
}

/** Settings that do something here. All others are accepted, as in a configuration file. */
function isOffered({ name, implemented, isHidden }: Setting): boolean {
  if (name.startsWith('cluster-') && !WITHOUT_BUS.test(name)) return false;
  return implemented === true && isHidden !== true && !WITHOUT_MEANING.includes(name) && !isForRaft(name);
}

/** Returns the whole source text of server-settings.ts. */
export function settingsTypes(): string {
  const settings = [...SETTING_THEMES.values()].flat();
  return fromByteString(`${PREAMBLE}${settings.filter(isOffered).map(describe).join('')}}\n`);
}

if (import.meta.main) process.stdout.write(settingsTypes());
