/** What `import … from 'skein-server'` gives. Each file in exports/ is a subpath of the package (build-library.ts). */
export { ioredisOptions } from './adapters/ioredis-connector.ts';
export { nodeRedisOptions } from './adapters/node-redis-path.ts';
export { attach } from './attach/attach.ts';
export { createServer } from './embedded-server.ts';
export { RedisMemoryServer, RedisMemoryServer as default } from './redis-memory-server.ts';
