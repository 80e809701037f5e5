/**
 * The table of all settings: those of Redis 7.2 and Skein's own. The parser, CONFIG, the shared store and skein.conf use it.
 * It also assigns each setting its index in the shared store (settings-store.ts):
 *
 *   numbers  one for each number, yes/no and choice; a text has `numberCount` numbers (client-output-buffer-limit: 9)
 *   texts    one for each setting whose codec has kind 'text'
 */

import type { Setting } from './setting.ts';
import { CLUSTER_SETTINGS } from './settings-cluster.ts';
import { HTTP_SETTINGS } from './settings-http.ts';
import { MEMORY_SETTINGS } from './settings-memory.ts';
import { NETWORK_SETTINGS } from './settings-network.ts';
import { OWN_SETTINGS } from './settings-own.ts';
import { PERSISTENCE_SETTINGS } from './settings-persistence.ts';
import { PROCESS_SETTINGS } from './settings-process.ts';
import { RAFT_SETTINGS } from './settings-raft.ts';
import { REPLICATION_SETTINGS } from './settings-replication.ts';
import { TLS_SETTINGS } from './settings-tls.ts';

/** The groups of settings, in the order of skein.conf. */
export const SETTING_THEMES = [
  { title: 'Skein', settings: OWN_SETTINGS },
  { title: 'Network and clients', settings: NETWORK_SETTINGS },
  { title: 'TLS', settings: TLS_SETTINGS },
  { title: 'HTTP', settings: HTTP_SETTINGS },
  { title: 'Process', settings: PROCESS_SETTINGS },
  { title: 'Memory', settings: MEMORY_SETTINGS },
  { title: 'Persistence', settings: PERSISTENCE_SETTINGS },
  { title: 'Replication', settings: REPLICATION_SETTINGS },
  { title: 'Cluster', settings: CLUSTER_SETTINGS },
  { title: 'Raft', settings: RAFT_SETTINGS },
] as const;

/** Features add the names of their own settings here, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureSettings {}

export type SettingName = (typeof SETTING_THEMES)[number]['settings'][number]['name'] | keyof FeatureSettings;

const all: Setting<SettingName>[] = [];
const byName = new Map<string, Setting<SettingName>>();
const index: Partial<Record<SettingName, number>> = {};
const textIndex = new Map<SettingName, number>();
let nextIndex = 0;

/** All settings, in the order in which they were added. */
export const SETTINGS: readonly Setting<SettingName>[] = all;

/** Appends settings to the table. Every thread that changes settings must have added the same ones before it opens a store. */
export function addSettings(settings: readonly Setting<SettingName>[]): void {
  for (const setting of settings) {
    for (const name of setting.alias === undefined ? [setting.name] : [setting.name, setting.alias]) {
      if (byName.has(name)) throw new Error(`two settings are called ${name}`);
      byName.set(name, setting);
    }
    all.push(setting);
    if (setting.codec.kind === 'text') textIndex.set(setting.name, textIndex.size);
    index[setting.name] = nextIndex;
    nextIndex += setting.codec.kind === 'number' ? 1 : setting.codec.numberCount;
  }
}

for (const theme of SETTING_THEMES) addSettings(theme.settings);

/** Finds a setting by name or alias; case does not matter. */
export function settingByName(name: string): Setting<SettingName> | undefined {
  return byName.get(name.toLowerCase());
}

/** Returns every name and alias that CONFIG knows. */
export function settingNames(): string[] {
  return [...byName.keys()].filter((name) => !byName.get(name)?.fileOnly);
}

/**
 * Index of a setting in `SettingsStore.values`, for hot code: `const LIMIT = INDEX.maxmemory` once, then `settings.values[LIMIT]`.
 * That is as fast as a field. It must not be used for texts without numbers, which have no index of their own.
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
  return (byName.get(name) as Setting<SettingName>).codec.format(value);
}
