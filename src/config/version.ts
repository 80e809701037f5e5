/** The version of Redis with the same commands and replies. */
export const REDIS_VERSION = '7.2.4';
/** The same as in package.json. */
export const SKEIN_VERSION = '0.1.0';
