/** The API of the package redis-memory-server 0.17, with a server in this process in place of a downloaded program. */
import { parseCommandLine } from '../config/settings-parser.ts';
import { fromByteString, splitWords } from '../config/settings-words.ts';
import { createServer } from './embedded-server.ts';
import { skeinError } from './errors.ts';
import type { RedisInstance, RedisMemoryServerOptions, SkeinServer } from './program-api.ts';
import type { ServerSettings } from './server-settings.ts';

/** The API of the package redis-memory-server. */
export class RedisMemoryServer {
  private readonly options: RedisMemoryServerOptions;
  private running: Promise<RedisInstance> | null = null;
  private instance: RedisInstance | false = false;
  private server: SkeinServer | null = null;
  /** The port, which is kept so that a server that starts again has the same one. */
  private port: number;

  constructor(options: RedisMemoryServerOptions = {}) {
    this.options = options;
    this.port = options.instance?.port ?? 0;
    // The methods that wait for the start reject with its error.
    if (options.autoStart === true) this.start().catch(() => {});
  }

  static async create(options: RedisMemoryServerOptions = {}): Promise<RedisMemoryServer> {
    const server = new RedisMemoryServer({ ...options, autoStart: false });
    if (options.autoStart === true) await server.start();
    return server;
  }

  async start(): Promise<boolean> {
    if (this.running !== null) throw skeinError('SKEIN_INVALID_STATE', 'The server has been started already');
    this.running = this.run();
    this.instance = await this.running;
    return true;
  }

  private async run(): Promise<RedisInstance> {
    const { ip = '127.0.0.1', args = [] } = this.options.instance ?? {};
    const startAt = (port: number) => createServer({ appendonly: false, ...settingsOfArguments(args), bind: ip, port });
    // As in that package, the port is only a wish. Test files that run at the same time often name the same one.
    this.server = await startAt(this.port).catch((error: Error) => {
      if (!error.message.includes(`Failed listening on port ${this.port} `)) throw error;
      return startAt(0);
    });
    this.port = this.server.port;
    return { ip, port: this.port };
  }

  async stop(): Promise<boolean> {
    if (this.running === null) return true;
    await this.running;
    await this.server?.close();
    this.running = this.server = null;
    this.instance = false;
    return true;
  }

  /** Returns the address of the server, or false if it is not running. */
  getInstanceInfo(): RedisInstance | false {
    return this.instance;
  }

  async ensureInstance(): Promise<RedisInstance> {
    if (this.running === null) await this.start();
    return this.running!;
  }

  getHost(): Promise<string> {
    return this.getIp();
  }

  async getIp(): Promise<string> {
    return (await this.ensureInstance()).ip;
  }

  async getPort(): Promise<number> {
    return (await this.ensureInstance()).port;
  }
}

/** Parses arguments of the form `--name value …`, as redis-server takes them. */
function settingsOfArguments(args: readonly string[]): ServerSettings {
  const settings: Record<string, string[]> = {};
  for (const line of parseCommandLine(args).options.split('\n')) {
    const [name, ...value] = splitWords(line) ?? [];
    if (name !== undefined) (settings[name] ??= []).push(fromByteString(value.join(' ')));
  }
  return settings as ServerSettings;
}
