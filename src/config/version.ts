/**
 * The Redis version whose commands and replies Skein implements. This is the default of the `redis-version` setting,
 * which is what clients see.
 */
export const REDIS_VERSION = '7.4.0';
/** The Valkey version reported to scripts, which can call that version's commands. It is not reported anywhere else. */
export const VALKEY_VERSION = '9.1.0';
/** The package version. Must match package.json. */
export const SKEIN_VERSION = '0.1.0';
