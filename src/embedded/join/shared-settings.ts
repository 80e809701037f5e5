/**
 * The settings of a server that several openers share. No option is ignored: an opener is refused if it names a setting
 * that has another value, and the next owner inherits all that the last owner has named.
 */
import type { SettingValue } from '../../config/settings-codec.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import type { SettingName } from '../../config/settings-table.ts';

/** The settings that options have named, with their parsed values, in which paths are absolute. */
export type ExplicitSettings = readonly (readonly [SettingName, SettingValue])[];

/** Leaves out what belongs to each process: its own path to the directory, and its free port. */
export function explicitSettings({ values, mentioned }: LoadedSettings): ExplicitSettings {
  const isShared = (name: SettingName): boolean => name !== 'dir' && (name !== 'port' || values.get(name) !== 0);
  return [...mentioned].filter(isShared).map((name) => [name, values.get(name)!]);
}

/** Returns why an opener with these settings cannot use a server that has started with `values`, or null. */
export function settingsConflict(wanted: ExplicitSettings, { values }: LoadedSettings): string | null {
  const names = wanted.filter(([name, value]) => values.get(name) !== value).map(([name]) => name);
  return names.length === 0 ? null : otherOptions(names);
}

/** Returns the text of a refusal. It has no values, because they may be secrets. */
export function otherOptions(names: readonly string[]): string {
  return `it is open with another value of ${names.join(', ')}. Use the same options, or close all who have it open`;
}
