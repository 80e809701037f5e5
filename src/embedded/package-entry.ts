/** What `import … from 'skein-server'` gives; `serveProgram` is for workers/embedded.ts, which imports the same file in the package. */
export { attach } from './attach/attach.ts';
export { createServer } from './embedded-server.ts';
export { RedisMemoryServer } from './redis-memory-server.ts';
export { serveProgram } from './thread-calls.ts';
