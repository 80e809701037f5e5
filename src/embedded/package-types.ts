/** The package's type declarations, as one file without imports (build-library.ts). */
import { readFileSync } from 'node:fs';

const FILES = ['server-settings.ts', 'db/db-commands.ts', 'db/db-api.ts', 'replica/replica-api.ts', 'program-api.ts'];

const DECLARATIONS = `
/** Starts a server. Without options it listens on a free port, keeps everything in memory and logs nothing. */
export declare function createServer(options?: ServerOptions): Promise<SkeinServer>;

/**
 * Returns database 0 of a server that runs in another thread of this process. \`shared\` is the result of \`server.share()\`. The first call in
 * a thread blocks it until the server has admitted it; later calls return the same object. Throws SKEIN_SERVER_CLOSED if the server has
 * ended, and SKEIN_TOO_MANY_THREADS if 256 threads are attached.
 */
export declare function attach(shared: SharedServer): Db;

/** Returns options for \`new Redis(…)\` of ioredis, or for the \`connection\` of BullMQ. The client then uses no socket. */
export declare function ioredisOptions(server: SkeinServer): IoredisOptions;

/** Returns options for \`createClient(…)\` of node-redis. The client then uses a private Unix socket, which ends with the server. */
export declare function nodeRedisOptions(server: SkeinServer): Promise<NodeRedisOptions>;

export default RedisMemoryServer;

/** The API of the package redis-memory-server. */
export declare class RedisMemoryServer {
  constructor(options?: RedisMemoryServerOptions);
  static create(options?: RedisMemoryServerOptions): Promise<RedisMemoryServer>;
  start(): Promise<boolean>;
  stop(): Promise<boolean>;
  /** False: it does not run. */
  getInstanceInfo(): RedisInstance | false;
  ensureInstance(): Promise<RedisInstance>;
  getHost(): Promise<string>;
  getIp(): Promise<string>;
  getPort(): Promise<number>;
}
`;

export function packageTypes(): string {
  const texts = FILES.map((name) => readFileSync(new URL(name, import.meta.url), 'utf8').replace(/^import .*\n/gm, ''));
  return `/// <reference types="node" />\n${texts.join('\n')}${DECLARATIONS}`;
}
