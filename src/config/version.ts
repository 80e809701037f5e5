/**
 * The version of Redis with the same commands and replies. Clients see the setting `redis-version`, whose default this
 * is.
 */
export const REDIS_VERSION = '7.4.0';
/** The version of Valkey whose commands a script can call. Only scripts see it. */
export const VALKEY_VERSION = '9.1.0';
/** The same as in package.json. */
export const SKEIN_VERSION = '0.1.0';
