/**
 * Settings that earlier versions of Skein had. Their configuration files must still start a server, so these names are
 * accepted with any value, and the log says that they have no effect. CONFIG GET does not show them, and CONFIG REWRITE
 * drops their lines. A setting that users rely on for safety must not be added here.
 */
const REMOVED = ['warm-up', 'shard-balancing'];

/** Returns true if only earlier versions had a setting of this name; case does not matter. */
export function isRemovedSetting(name: string): boolean {
  return REMOVED.includes(name.toLowerCase());
}
