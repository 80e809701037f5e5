/** Implements the API of redis-memory-server 0.17 with an embedded server instead of a downloaded binary. */
import { parseCommandLine } from '../config/settings-parser.ts';
import { settingByName } from '../config/settings-table.ts';
import { fromByteString, splitWords } from '../config/settings-words.ts';
import { createServer } from './embedded-server.ts';
import { skeinError } from './errors.ts';
import type { RedisInstance, RedisMemoryServerOptions, SkeinServer } from './program-api.ts';
import type { ServerSettings } from './server-settings.ts';

/**
 * A drop-in replacement for the redis-memory-server package. It runs a server in this process, so nothing is
 * downloaded, compiled or spawned. The server starts on first use.
 *
 * @example
 * const server = new RedisMemoryServer();
 * const client = new Redis(await server.getPort(), await server.getHost());
 * await client.set('greeting', 'hello');
 * client.disconnect();
 * await server.stop();
 */
export class RedisMemoryServer {
  private readonly options: RedisMemoryServerOptions;
  private running: Promise<RedisInstance> | null = null;
  private instance: RedisInstance | false = false;
  private server: SkeinServer | null = null;
  /** The preferred port. It is remembered after startup, so that a restarted server uses the same port. */
  private port: number;

  constructor(options: RedisMemoryServerOptions = {}) {
    this.options = options;
    this.port = options.instance?.port ?? 0;
    // Ignore a startup error here. The methods that await the startup reject with it.
    if (options.autoStart === true) this.start().catch(() => {});
  }

  /**
   * Creates an instance. With `autoStart: true`, resolves once the server has started.
   *
   * @example
   * const server = await RedisMemoryServer.create({ autoStart: true });
   */
  static async create(options: RedisMemoryServerOptions = {}): Promise<RedisMemoryServer> {
    const server = new RedisMemoryServer({ ...options, autoStart: false });
    if (options.autoStart === true) await server.start();
    return server;
  }

  /**
   * Starts the server, and resolves with true.
   *
   * @throws `SKEIN_INVALID_STATE` if the server has already been started, and any error of `createServer()`.
   */
  async start(): Promise<boolean> {
    if (this.running !== null) throw skeinError('SKEIN_INVALID_STATE', 'The server has already been started');
    this.running = this.run();
    this.instance = await this.running;
    return true;
  }

  private async run(): Promise<RedisInstance> {
    const { ip = '127.0.0.1', args = [] } = this.options.instance ?? {};
    // Generate no password for `--dir`, because this API cannot report one.
    const settings = { appendonly: false, requirepass: '', ...settingsOfArguments(args), bind: ip };
    const startAt = (port: number) => createServer({ ...settings, port });
    // As in redis-memory-server, fall back to a free port if the requested port is in use. Test files that run in
    // parallel often request the same port.
    this.server = await startAt(this.port).catch((error: Error) => {
      if (!error.message.includes(`Failed listening on port ${this.port} `)) throw error;
      return startAt(0);
    });
    this.port = this.server.port;
    return { ip, port: this.port };
  }

  /** Stops the server if it was started, and resolves with true. The server can be started again afterwards. */
  async stop(): Promise<boolean> {
    if (this.running === null) return true;
    // Ignore a startup error here: the call that started the server has already rejected with it.
    await this.running.catch(() => {});
    await this.server?.close();
    this.running = this.server = null;
    this.instance = false;
    return true;
  }

  /** Returns the address of the server, or false if it is not running. */
  getInstanceInfo(): RedisInstance | false {
    return this.instance;
  }

  /** Starts the server if necessary, and resolves with its address. */
  async ensureInstance(): Promise<RedisInstance> {
    if (this.running === null) await this.start();
    return this.running!;
  }

  /** An alias of `getIp()`. */
  getHost(): Promise<string> {
    return this.getIp();
  }

  /** Starts the server if necessary, and resolves with its IP address. */
  async getIp(): Promise<string> {
    return (await this.ensureInstance()).ip;
  }

  /** Starts the server if necessary, and resolves with its TCP port. */
  async getPort(): Promise<number> {
    return (await this.ensureInstance()).port;
  }
}

/** Parses arguments of the form `--name value …`, as redis-server takes them. */
function settingsOfArguments(args: readonly string[]): ServerSettings {
  const settings: Record<string, string[]> = {};
  for (const line of parseCommandLine(args).options.split('\n')) {
    const [name, ...value] = splitWords(line) ?? [];
    if (name === undefined) continue;
    // As in a configuration file, the last value of a single-valued setting applies.
    const earlier = settingByName(name)?.codec.manyWords === true ? (settings[name] ?? []) : [];
    settings[name] = [...earlier, fromByteString(value.join(' '))];
  }
  return settings as ServerSettings;
}
