/**
 * Starts a server on a free port in its own directory, and waits until it is ready. The server is killed when the test
 * process exits, however that happens.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { privateCompileCache } from '../../src/env/compile-cache.ts';
import { libcTunables } from '../../src/env/libc-tunables.ts';
import { freePort } from './free-port.ts';
import { RespClient } from './resp-client.ts';
import { PROJECT_DIRECTORY, type ServerCommand } from './server-command.ts';
import { TIMEOUT_MS, within } from './wait-until.ts';

export { freePort };

/** Server settings by name. A value that consists of several arguments is given as an array. */
export type Options = Readonly<Record<string, string | number | readonly (string | number)[]>>;

export interface StartOptions {
  readonly command: ServerCommand;
  /** Settings passed as `--name value`, to Skein or Redis. Persistence is disabled unless these settings enable it. */
  readonly options?: Options;
  /** Settings that only Skein supports (`workers`, `shards`, `cross-shard`, …). They are not passed to Redis. */
  readonly skeinOptions?: Options;
  /** The contents of a configuration file, which is passed as the first argument. */
  readonly config?: string;
  /**
   * An existing directory to run in, which is not removed afterwards. By default a temporary directory is created, and
   * removed with the server.
   */
  readonly directory?: string;
  readonly port?: number;
  readonly env?: Readonly<Record<string, string>>;
  /** Node.js options (`--import …`), placed before the script path. Skein only. */
  readonly nodeOptions?: readonly string[];
  readonly readyWithinMs?: number;
  /**
   * If true, Skein sets up its environment variables and re-executes itself, as it does in production. Otherwise the
   * test passes those variables, so that no re-execution is needed.
   */
  readonly startsOver?: boolean;
  /** If true, the server keeps its own defaults for persistence, replication, routing and transport. */
  readonly hasDefaults?: boolean;
}

/** The exit code or terminating signal of a process. */
export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const QUIET: Options = { save: '', appendonly: 'no' };

/**
 * Returns the setting that starts a full synchronization without delay. It is omitted for a server without features,
 * which would reject it (feature-lists.ts).
 */
function syncOptions({ command, env }: StartOptions): Options {
  const hasNoFeatures = command.kind === 'skein' && 'SKEIN_NO_FEATURES' in { ...process.env, ...env };
  return hasNoFeatures ? {} : { 'repl-diskless-sync-delay': 0 };
}

/** See choose-settings.ts. Benchmarks run without vitest, and get the defaults. */
const ROUTING: Options = process.env['TEST_ROUTING'] === 'even' ? { 'connection-routing': 'even' } : {};
const TRANSPORT: Options = process.env['TEST_IO_BACKEND'] === 'node' ? { 'io-backend': 'node' } : {};
const COMPRESSION: Options = process.env['TEST_COMPRESSION'] === 'yes' ? { 'string-compression': 'yes' } : {};
/** src/main.ts would set these environment variables itself. */
const PREPARED: Readonly<Record<string, string>> = {
  NODE_COMPILE_CACHE: privateCompileCache(process.env) ?? join(PROJECT_DIRECTORY, 'node_modules/.cache/servers-code'),
  GLIBC_TUNABLES: libcTunables(),
  // Disable huge pages, because zeroing them costs short-lived test servers more time than it saves.
  ...(process.env['VITEST'] === undefined ? {} : { SKEIN_HUGE_PAGES: 'no' }),
};
/**
 * Node.js options for short-lived servers. Most test servers run for about a second, so optimizations that pay off over
 * days only cost CPU time. These options disable parallel garbage collection and reset the inlining limit to V8's
 * default. Redis's suites and the benchmarks run without them.
 */
const SHORT_LIVED =
  process.env['VITEST'] === undefined ? [] : ['--max-inlined-bytecode-size=460', '--single-threaded-gc'];
const LOG_LIMIT_BYTES = 4 << 20;

const alive = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of alive) child.kill('SIGKILL');
});

// With setpriv, Linux kills the child even if this process is killed and no exit handler runs.
const DEATH_WRAP =
  existsSync('/usr/bin/setpriv') && spawnSync('/usr/bin/setpriv', ['--pdeathsig', 'KILL', 'true']).status === 0;

export class ServerProcess {
  readonly port: number;
  readonly directory: string;
  /** Milliseconds from the start to `Ready to accept`, or 0 until then. */
  readyMs = 0;
  private readonly start: StartOptions;
  private readonly child: ChildProcess;
  private readonly ended: Promise<Exit>;
  private readonly ownsDirectory: boolean;
  private output = '';

  private constructor(start: StartOptions, port: number, directory: string) {
    this.start = start;
    this.port = port;
    this.directory = directory;
    this.ownsDirectory = start.directory === undefined;
    const [program, args] = commandLine(start, port, directory);
    this.child = spawn(program, args, {
      cwd: directory,
      env: environmentOf(start),
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    alive.add(this.child);
    this.ended = new Promise((resolve) => {
      this.child.on('error', (error) => {
        this.collect(`${error.message}\n`);
        alive.delete(this.child);
        resolve({ code: null, signal: null });
      });
      this.child.on('close', (code, signal) => {
        alive.delete(this.child);
        resolve({ code, signal });
      });
    });
    this.child.stdout?.on('data', (chunk) => this.collect(String(chunk)));
    this.child.stderr?.on('data', (chunk) => this.collect(String(chunk)));
  }

  /**
   * Starts a server and waits for `Ready to accept`. If the port has been taken meanwhile, it retries with another one.
   */
  static async start(start: StartOptions): Promise<ServerProcess> {
    for (let attempt = 1; ; attempt++) {
      const server = await ServerProcess.spawn(start);
      if (await server.ready()) return server;
      const log = server.log();
      await server.remove();
      const portTaken = log.includes('Failed listening on port') && start.port === undefined;
      if (!portTaken || attempt === 5) throw new Error(`${start.command.program} did not start:\n${log.slice(-4000)}`);
    }
  }

  /** Starts a server without waiting until it is ready, for example to test that startup fails. */
  static async spawn(start: StartOptions): Promise<ServerProcess> {
    const directory = start.directory ?? mkdtempSync(join(tmpdir(), 'skein-test-'));
    return new ServerProcess(start, start.port ?? (await freePort()), directory);
  }

  /** Returns false if the server exited, or did not log `Ready to accept` in time. */
  async ready(): Promise<boolean> {
    const began = performance.now();
    const ready = new Promise<boolean>((resolve) => {
      const look = () => {
        if (!this.output.includes('Ready to accept')) return;
        this.child.stdout?.off('data', look);
        this.readyMs = performance.now() - began;
        resolve(true);
      };
      this.child.stdout?.on('data', look);
      look();
      this.ended.then(() => resolve(false));
    });
    try {
      return await within('Ready to accept', ready, this.start.readyWithinMs ?? TIMEOUT_MS);
    } catch {
      return false;
    }
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  get running(): boolean {
    return alive.has(this.child);
  }

  /** Returns the last megabytes of the server's stdout and stderr. */
  log(): string {
    return this.output;
  }

  connect(resp: 2 | 3 = 2): Promise<RespClient> {
    return RespClient.connect(this.port, resp);
  }

  /** Resolves when the process has exited or was terminated by a signal. Rejects after `withinMs`. */
  exit(withinMs = TIMEOUT_MS): Promise<Exit> {
    return within(`end of the server\n${this.output.slice(-2000)}`, this.ended, withinMs);
  }

  /** Sends SIGTERM, waits for the exit, and removes the directory if it was created here. */
  async stop(): Promise<Exit> {
    try {
      // Windows has no signal that one process can send and another can handle, so send SHUTDOWN instead.
      if (process.platform === 'win32') (await this.connect()).send('SHUTDOWN\r\n');
      else this.child.kill('SIGTERM');
      return await this.exit();
    } finally {
      await this.remove();
    }
  }

  /** Sends SIGKILL, and keeps the directory for a restart. */
  async kill(): Promise<Exit> {
    this.child.kill('SIGKILL');
    return this.exit();
  }

  /** Closes the reading ends of the server's stdout and stderr. */
  closeOutput(): void {
    this.child.stdout?.destroy();
    this.child.stderr?.destroy();
  }

  /**
   * Sends a signal. For SIGSTOP, blocks until the process has stopped, because the other threads keep serving until one
   * thread has handled the signal.
   */
  signal(signal: NodeJS.Signals): void {
    if (!this.child.kill(signal) || signal !== 'SIGSTOP') return;
    const deadline = performance.now() + TIMEOUT_MS;
    while (!/\) [TtZ] /.test(readFileSync(`/proc/${this.child.pid}/stat`, 'latin1'))) {
      if (performance.now() > deadline) throw new Error('the server does not stop');
    }
  }

  /** Starts a new process with the same directory, port and options, except for `changes`. */
  restart(changes: Partial<StartOptions> = {}): Promise<ServerProcess> {
    return ServerProcess.start({ ...this.start, directory: this.directory, port: this.port, ...changes });
  }

  /** Kills the server if it is still running, and removes its directory unless the caller supplied it. */
  async remove(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.ended;
    if (this.ownsDirectory) rmSync(this.directory, { recursive: true, force: true });
  }

  private collect(text: string): void {
    this.output = (this.output + text).slice(-LOG_LIMIT_BYTES);
  }
}

/** Tracks the server processes of one test file. Call `removeAll` in `afterAll` or `afterEach`. */
export class ServerGroup {
  private readonly servers: ServerProcess[] = [];

  async start(start: StartOptions): Promise<ServerProcess> {
    return this.add(await ServerProcess.start(start));
  }

  add(server: ServerProcess): ServerProcess {
    this.servers.push(server);
    return server;
  }

  async removeAll(): Promise<void> {
    for (const server of this.servers.splice(0).reverse()) await server.remove();
  }
}

/** Returns the server's environment, without the settings that are meant for the test processes. */
function environmentOf({ command, env, startsOver }: StartOptions): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: _, NODE_COMPILE_CACHE: __, ...inherited } = process.env;
  const prepared = command.kind === 'skein' && startsOver !== true;
  return { ...inherited, ...(prepared ? PREPARED : {}), ...env };
}

function commandLine(start: StartOptions, port: number, directory: string): [string, string[]] {
  const { command } = start;
  const skein = command.kind === 'skein';
  const isPlainNode = skein && command.program === process.execPath && start.startsOver !== true;
  const nodeOptions = [...(isPlainNode ? SHORT_LIVED : []), ...(skein ? (start.nodeOptions ?? []) : [])];
  const args = [...nodeOptions, ...command.args.map((arg) => fromProject(arg))];
  if (start.config !== undefined) {
    const file = join(directory, 'server.conf');
    writeFileSync(file, start.config);
    args.push(file);
  }
  const options = {
    ...(start.hasDefaults
      ? {}
      : { ...QUIET, ...syncOptions(start), ...(skein ? { ...ROUTING, ...TRANSPORT, ...COMPRESSION } : {}) }),
    ...start.options,
    ...(skein ? start.skeinOptions : {}),
  };
  args.push('--port', String(port), '--bind', '127.0.0.1', '--dir', directory);
  for (const [name, value] of Object.entries(options)) args.push(`--${name}`, ...[value].flat().map(String));
  return DEATH_WRAP ? ['/usr/bin/setpriv', ['--pdeathsig', 'KILL', command.program, ...args]] : [command.program, args];
}

/** Makes paths of project files absolute, because the server runs in its own directory. */
function fromProject(arg: string): string {
  const inProject = join(PROJECT_DIRECTORY, arg);
  return !arg.startsWith('-') && existsSync(inProject) ? inProject : arg;
}
