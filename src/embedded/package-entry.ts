/** What `import … from 'skein-server'` gives. Each file in exports/ is a subpath of the package (build-library.ts). */
export { attach } from './attach/attach.ts';
export { createServer } from './embedded-server.ts';
export { RedisMemoryServer } from './redis-memory-server.ts';
