/**
 * The table of all settings: those of the core, and those that features add. The parser, CONFIG, the shared store and
 * skein.conf use it. It also assigns each setting its index in the shared store (settings-store.ts):
 *
 *   numbers  one for each number, yes/no and choice; a text has `numberCount` numbers (client-output-buffer-limit: 9)
 *   texts    one for each setting whose codec has kind 'text'
 */

import type { Setting } from './setting.ts';
import { EnumCodec } from './settings-codec.ts';
import { LOG_SETTINGS } from './settings-log.ts';
import { MEMORY_SETTINGS } from './settings-memory.ts';
import { NETWORK_SETTINGS } from './settings-network.ts';
import { OWN_SETTINGS } from './settings-own.ts';
import { PEER_SETTINGS } from './settings-peers.ts';
import { PERSISTENCE_SETTINGS } from './settings-persistence.ts';
import { PROCESS_SETTINGS } from './settings-process.ts';
import { TLS_SETTINGS } from './settings-tls.ts';

/** The groups of the core's settings. */
const CORE_THEMES = [
  { title: 'Skein', settings: OWN_SETTINGS },
  { title: 'Network and clients', settings: NETWORK_SETTINGS },
  { title: 'TLS', settings: TLS_SETTINGS },
  { title: 'Process', settings: PROCESS_SETTINGS },
  { title: 'Log', settings: LOG_SETTINGS },
  { title: 'Memory', settings: MEMORY_SETTINGS },
  { title: 'Persistence', settings: PERSISTENCE_SETTINGS },
  { title: 'Redis 8 and Valkey 9', settings: PEER_SETTINGS },
] as const;

/** Features add the names of their own settings here, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureSettings {}

export type SettingName = (typeof CORE_THEMES)[number]['settings'][number]['name'] | keyof FeatureSettings;

const all: Setting<SettingName>[] = [];
const byName = new Map<string, Setting<SettingName>>();
const index: Partial<Record<SettingName, number>> = {};
const textIndex = new Map<SettingName, number>();
const choiceWords = new Map<SettingName, readonly string[]>();
const themes = new Map<string, readonly Setting<SettingName>[]>();
let nextIndex = 0;

/** All settings, in the order in which CONFIG lists them. */
export const SETTINGS: readonly Setting<SettingName>[] = all;

/** All settings by their heading, in the order of skein.conf. */
export const SETTING_THEMES: ReadonlyMap<string, readonly Setting<SettingName>[]> = themes;

/**
 * Appends settings to the table. Every thread that changes settings must have added the same ones before it opens a
 * store.
 */
export function addSettings(title: string, settings: readonly Setting<SettingName>[]): void {
  const earlier = themes.get(title) ?? [];
  // The theme moves to the end, so that skein.conf has the features in the order of their list.
  themes.delete(title);
  themes.set(title, [...earlier, ...settings]);
  for (const setting of settings) {
    for (const name of setting.alias === undefined ? [setting.name] : [setting.name, setting.alias]) {
      if (byName.has(name)) throw new Error(`two settings are called ${name}`);
      byName.set(name, setting);
    }
    const next = setting.listedBefore === undefined ? undefined : byName.get(setting.listedBefore);
    all.splice(next === undefined ? all.length : all.indexOf(next), 0, setting);
    if (setting.codec.kind === 'text') textIndex.set(setting.name, textIndex.size);
    if (setting.codec instanceof EnumCodec) choiceWords.set(setting.name, setting.codec.words);
    index[setting.name] = nextIndex;
    nextIndex += setting.codec.kind === 'number' ? 1 : setting.codec.numberCount;
  }
}

for (const { title, settings } of CORE_THEMES) addSettings(title, settings);

/** What a thread must know to read settings that it has not added. Unlike the table, it can be sent in a message. */
export interface SettingsLayout {
  readonly index: Readonly<typeof index>;
  readonly textIndex: ReadonlyMap<SettingName, number>;
  readonly choiceWords: ReadonlyMap<SettingName, readonly string[]>;
}

export const LAYOUT: SettingsLayout = { index, textIndex, choiceWords };

/** Lets this thread read all settings of the thread that has sent `layout`. It must add no settings afterwards. */
export function adoptLayout(layout: SettingsLayout): void {
  Object.assign(index, layout.index);
  for (const [name, at] of layout.textIndex) textIndex.set(name, at);
  for (const [name, words] of layout.choiceWords) choiceWords.set(name, words);
}

/** Finds a setting by name or alias; case does not matter. */
export function settingByName(name: string): Setting<SettingName> | undefined {
  return byName.get(name.toLowerCase());
}

/** Returns every name and alias that CONFIG knows. */
export function settingNames(): string[] {
  return all.flatMap(({ name, alias, fileOnly }) => (fileOnly ? [] : [name, alias ?? []].flat()));
}

/**
 * Index of a setting in `SettingsStore.values`, for hot code: `const LIMIT = INDEX.maxmemory` once, then
 * `settings.values[LIMIT]`. That is as fast as a field. It must not be used for texts without numbers, which have no
 * index of their own.
 */
export const INDEX = index as Record<SettingName, number>;
/** Returns the length of the store's `values`. */
export function numberCount(): number {
  return nextIndex;
}
/** Index of a text in the store. */
export const TEXT_INDEX: ReadonlyMap<SettingName, number> = textIndex;

/** Returns the word for a value: enumWord('appendfsync', 1) is 'always'. */
export function enumWord(name: SettingName, value: number): string {
  // A setting that comes from an adopted layout has no codec in this thread.
  return byName.get(name)?.codec.format(value) ?? choiceWords.get(name)?.[value] ?? String(value);
}
