/** The main entry point, `import … from 'skein-server'`. Each file in exports/ is a subpath export of package.json. */
export { ioredisOptions } from './adapters/ioredis-connector.ts';
export { nodeRedisOptions } from './adapters/node-redis-path.ts';
export { attach } from './attach/attach.ts';
export type * from './db/db-api.ts';
export type * from './db/db-commands.ts';
export type * from './db/values/value-types.ts';
export { createServer } from './embedded-server.ts';
export type * from './program-api.ts';
export { RedisMemoryServer, RedisMemoryServer as default } from './redis-memory-server.ts';
export type * from './replica/replica-api.ts';
export type * from './server-settings.ts';
