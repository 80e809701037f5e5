/** The types of scenarios, the stage that owns their servers and clients, and helpers that they share. */
import { ReplyError } from '../../../test/support/reply-reader.ts';
import type { Command, RespClient } from '../../../test/support/resp-client.ts';
import type { ServerCommand } from '../../../test/support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../../test/support/server-process.ts';
import { pauseFor, waitUntil } from '../../../test/support/wait-until.ts';

export interface Scenario {
  /** An identifier in kebab case. */
  readonly name: string;
  readonly title: string;
  /** Resolves to the server to observe once the load is under way. The load continues until the stage is closed. */
  start(stage: Stage): Promise<ServerProcess>;
}

export interface Incident extends Scenario {
  /** The URL of the public report that the incident is modeled on. */
  readonly source: string;
  /** What a correct diagnosis must name. */
  readonly cause: string;
  /** Matches the kind and evidence of a finding that names the cause. */
  readonly finding: RegExp;
  /** Advice that would make the problem worse. */
  readonly harmfulAdvice: string;
}

type Step<T> = (client: RespClient, turn: number) => Promise<T>;

const SYMPTOM_WITHIN_MS = 15_000;

/** Runs one scenario. Call `close` even if the scenario fails to start. */
export class Stage {
  /** How often the clients have seen the incident's symptom. */
  sightings = 0;
  private readonly command: ServerCommand;
  private readonly options: Options;
  private readonly servers = new ServerGroup();
  private readonly cleanups: (() => void)[] = [];
  private readonly errors: unknown[] = [];
  private expectsSymptom = false;
  private isClosed = false;

  /** `options` apply to the observed server only. The scenario's own settings take precedence. */
  constructor(command: ServerCommand, options: Options = {}) {
    this.command = command;
    this.options = options;
  }

  startObserved(options: Options = {}, nodeOptions: readonly string[] = []): Promise<ServerProcess> {
    return this.servers.start({ command: this.command, options: { ...this.options, ...options }, nodeOptions });
  }

  startPeer(options: Options = {}): Promise<ServerProcess> {
    return this.servers.start({ command: this.command, options, skeinOptions: { workers: 1 } });
  }

  onClose(cleanup: () => void): void {
    if (this.isClosed) cleanup();
    else this.cleanups.push(cleanup);
  }

  async connect(server: ServerProcess): Promise<RespClient> {
    const client = await server.connect();
    this.onClose(() => client.close());
    return client;
  }

  /** Runs `step` in the background, at most once per `everyMs`. */
  repeat(everyMs: number, step: (turn: number) => Promise<unknown>): void {
    this.loop(everyMs, step).catch((error) => {
      if (!this.isClosed) this.errors.push(error);
    });
  }

  /** Repeats `step` on each of `clients` new connections. */
  async load(server: ServerProcess, everyMs: number, step: Step<unknown>, clients = 1): Promise<void> {
    for (let i = 0; i < clients; i++) {
      const client = await this.connect(server);
      this.repeat(everyMs, (turn) => step(client, turn * clients + i));
    }
  }

  /** Starts a load whose step returns true if it sees the symptom. Resolves to `server` at the first sighting. */
  async symptom(server: ServerProcess, everyMs: number, step: Step<boolean>): Promise<ServerProcess> {
    this.expectsSymptom = true;
    await this.load(server, everyMs, async (client, turn) => {
      if (await step(client, turn)) this.sightings++;
    });
    await waitUntil('the symptom', () => this.sightings > 0 || this.errors.length > 0, SYMPTOM_WITHIN_MS);
    if (this.errors.length > 0) throw this.errors[0];
    return server;
  }

  /** Stops the loads and removes the servers. Throws if a load failed or an expected symptom was never seen. */
  async close(): Promise<void> {
    this.isClosed = true;
    for (const cleanup of this.cleanups.splice(0)) cleanup();
    await this.servers.removeAll();
    if (this.errors.length > 0) throw this.errors[0];
    if (this.expectsSymptom && this.sightings === 0) throw new Error('the clients never saw the symptom');
  }

  private async loop(everyMs: number, step: (turn: number) => Promise<unknown>): Promise<void> {
    for (let turn = 0; !this.isClosed; turn++) {
      const next = performance.now() + everyMs;
      await step(turn);
      const left = next - performance.now();
      if (left > 0) await pauseFor(left);
    }
  }
}

export const text = (bytes: number): string => 'v'.repeat(bytes);
export const randomBelow = (limit: number): number => Math.floor(Math.random() * limit);
export const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

/** Sends a pipeline, and throws on any error reply. */
export async function mustAll(client: RespClient, commands: readonly Command[]): Promise<void> {
  for (const reply of await client.pipeline(commands)) if (reply instanceof ReplyError) throw new Error(reply.message);
}

/** Returns true if the command fails with an error that starts with `prefix`. Throws on any other error. */
export async function failsWith(prefix: string, client: RespClient, ...command: Command): Promise<boolean> {
  const reply = await client.call(...command);
  if (!(reply instanceof ReplyError)) return false;
  if (!reply.message.startsWith(prefix)) throw new Error(reply.message);
  return true;
}

export async function takesOver(ms: number, action: () => Promise<unknown>): Promise<boolean> {
  const began = performance.now();
  await action();
  return performance.now() - began > ms;
}

/** Runs `use` on a connection of its own. */
export async function withClient<T>(server: ServerProcess, use: (client: RespClient) => Promise<T>): Promise<T> {
  const client = await server.connect();
  return use(client).finally(() => client.close());
}

/** Sends `command` with the pairs `item:0 value`, `item:1 value` and so on. `count` is a multiple of 100. */
export function fill(server: ServerProcess, count: number, value = text(32), command = 'MSET'): Promise<void> {
  return withClient(server, async (client) => {
    for (let first = 0; first < count; first += 100) {
      await client.must(...command.split(' '), ...times(100, (i) => [`item:${first + i}`, value]).flat());
    }
  });
}

/** Starts the observed server with `keys` keys and about 400 ordinary requests per second. */
export async function startApplication(stage: Stage, keys = 1000, options: Options = {}): Promise<ServerProcess> {
  const server = await stage.startObserved(options);
  await fill(server, keys);
  const request: Step<unknown> = (client, turn) => {
    const key = `item:${randomBelow(keys)}`;
    return turn % 5 === 0 ? client.must('SET', key, text(32)) : client.must('GET', key);
  };
  await stage.load(server, 10, request, 4);
  return server;
}

export async function infoField(client: RespClient, section: string, field: string): Promise<string | undefined> {
  return new RegExp(`^${field}:(.*)$`, 'm').exec(String(await client.must('INFO', section)))?.[1];
}

/** Makes `replica` follow `master`, and waits until the link is up. */
export function follow(replica: ServerProcess, master: ServerProcess): Promise<void> {
  return withClient(replica, async (client) => {
    await client.must('REPLICAOF', '127.0.0.1', master.port);
    await waitUntil('the link', async () => (await infoField(client, 'replication', 'master_link_status')) === 'up');
  });
}
