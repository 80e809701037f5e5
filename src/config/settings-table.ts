/**
 * The table of all settings, both those of the core and those that features add. The parser, CONFIG, the shared store
 * and the skein.conf generator use it. It also assigns each setting its index in the shared store (settings-store.ts):
 *
 *   numbers  one per number, yes/no and choice; `numberCount` per string setting (client-output-buffer-limit: 9)
 *   texts    one per setting whose codec has kind 'text'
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
 * Appends settings to the table under the heading `title`. Every thread that changes settings must have added the same
 * settings before it opens a store.
 */
export function addSettings(title: string, settings: readonly Setting<SettingName>[]): void {
  const earlier = themes.get(title) ?? [];
  // Move the theme to the end of the map, so that skein.conf lists the features in the order of the feature list.
  themes.delete(title);
  themes.set(title, [...earlier, ...settings]);
  for (const setting of settings) {
    for (const name of setting.alias === undefined ? [setting.name] : [setting.name, setting.alias]) {
      if (byName.has(name)) throw new Error(`two settings are named ${name}`);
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

/**
 * The indexes that a thread needs to read settings that it has not registered. Unlike the table, the layout can be sent
 * to another thread.
 */
export interface SettingsLayout {
  readonly index: Readonly<typeof index>;
  readonly textIndex: ReadonlyMap<SettingName, number>;
  readonly choiceWords: ReadonlyMap<SettingName, readonly string[]>;
}

export const LAYOUT: SettingsLayout = { index, textIndex, choiceWords };

/**
 * Merges another thread's `layout` into this thread's indexes, so that this thread can read all of that thread's
 * settings. Do not call `addSettings` afterwards.
 */
export function adoptLayout(layout: SettingsLayout): void {
  Object.assign(index, layout.index);
  for (const [name, at] of layout.textIndex) textIndex.set(name, at);
  for (const [name, words] of layout.choiceWords) choiceWords.set(name, words);
}

/** Finds a setting by name or alias; case does not matter. */
export function settingByName(name: string): Setting<SettingName> | undefined {
  return byName.get(name.toLowerCase());
}

/** Returns every name and alias that is available through CONFIG. */
export function settingNames(): string[] {
  return all.flatMap(({ name, alias, fileOnly }) => (fileOnly ? [] : [name, alias ?? []].flat()));
}

/**
 * The index of each setting in `SettingsStore.values`, for hot paths: evaluate `const LIMIT = INDEX.maxmemory` once,
 * then read `settings.values[LIMIT]`, which is as fast as a field access. Do not use it for string settings whose
 * `numberCount` is 0: they have no index of their own.
 */
export const INDEX = index as Record<SettingName, number>;
/** Returns the length of the store's `values`. */
export function numberCount(): number {
  return nextIndex;
}
/** The position of each string setting in the store's `texts` area. */
export const TEXT_INDEX: ReadonlyMap<SettingName, number> = textIndex;

/** Formats the numeric value of a setting, typically a choice: enumWord('appendfsync', 1) is 'always'. */
export function enumWord(name: SettingName, value: number): string {
  // A setting that comes from an adopted layout has no codec in this thread.
  return byName.get(name)?.codec.format(value) ?? choiceWords.get(name)?.[value] ?? String(value);
}
