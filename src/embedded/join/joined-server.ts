/** The SkeinServer that `createServer` returns if another process or thread owns the directory. */

import type { Duplex } from 'node:stream';
import { MessageChannel, type Worker } from 'node:worker_threads';
import { newThread } from '../../env/new-thread.ts';
import { realNow } from '../../env/real-time.ts';
import { createControl, createSlot } from '../attach/link-memory.ts';
import { backUp } from '../backup.ts';
import { AsyncCalls } from '../db/async-calls.ts';
import { createDb } from '../db/create-db.ts';
import type { Db } from '../db/db-api.ts';
import { receivedError, serverClosed, skeinError } from '../errors.ts';
import { createExitFlag, forwardExit } from '../exit-hooks.ts';
import type { ServerClock, ServerOptions, SkeinServer } from '../program-api.ts';
import { urlOf } from '../server-address.ts';
import { STACK_MB } from '../thread-server.ts';
import { idleTimeoutOf } from './background/background-option.ts';
import { ClientSocket } from './client-socket.ts';
import { THIS_THREAD } from './ipc-messages.ts';
import type { JournalLocation } from './ipc-path.ts';
import { JoinedRunner } from './joined-runner.ts';
import { type FromLink, Heartbeat, type LinkData } from './link-data.ts';
import type { ExplicitSettings } from './shared-settings.ts';

const DEFAULT_TIMEOUT_MS = 5000;

/** Joins the owner. If there is none, takes over or starts the background process. Rejects like createServer. */
export async function joinOwner(
  location: JournalLocation,
  settings: ExplicitSettings,
  options: ServerOptions,
): Promise<SkeinServer> {
  if (options.clock === 'fake-timers') throw ownerOnlyError("The option clock: 'fake-timers'");
  return new JoinedServer(location, settings, options, THIS_THREAD).whenJoined();
}

/**
 * Makes the owner apply `settings`, by briefly joining it. The owner may be on this thread, because no synchronous call
 * is made. Rejects like createServer.
 */
export async function proposeSettings(
  location: JournalLocation,
  settings: ExplicitSettings,
  { ownerTimeout }: ServerOptions,
): Promise<void> {
  const server = await new JoinedServer(location, settings, { port: false, ownerTimeout }, '').whenJoined();
  await server.close();
}

/** Emits a process warning that one of the application's options was not applied. */
export function warnOfOption(text: string): void {
  process.emitWarning(text, { code: 'SKEIN_OPTION_NOT_APPLIED' });
}

function ownerOnlyError(what: string, advice = ''): Error {
  return skeinError(
    'SKEIN_INVALID_STATE',
    `${what} works only in the process that opened the directory first, without background${advice}`,
  );
}

const refuseClock = (): Promise<void> => Promise.reject(ownerOnlyError('Changing the clock'));
const SYSTEM_CLOCK: ServerClock = {
  now: realNow,
  advance: refuseClock,
  set: refuseClock,
  freeze: refuseClock,
  unfreeze: refuseClock,
  reset: refuseClock,
};

/** A proxy for the owner's server. A takeover is transparent to the application, except for its effect on speed. */
class JoinedServer implements SkeinServer {
  private readonly started = Promise.withResolvers<void>();
  readonly closed: Promise<void>;
  readonly replica = null;
  readonly clock = SYSTEM_CLOCK;
  private readonly thread: Worker;
  private readonly runner: JoinedRunner;
  private joined!: Extract<FromLink, { kind: 'joined' }>;
  private readonly clients = new Set<ClientSocket>();
  /** Set when the link thread exits. Resolves when all `clients` have closed. */
  private clientsClosed: Promise<unknown> | null = null;
  private readonly asyncCalls = new AsyncCalls();
  private ownDb: Db | null = null;
  private hasEnded = false;
  /** The error with which `closed` rejects when the link thread exits, or null after an orderly close. */
  private failure: unknown = skeinError('SKEIN_SERVER_FAILED', 'The link thread to the directory owner exited');

  constructor(
    location: JournalLocation,
    settings: ExplicitSettings,
    { log, port, ownerTimeout, background }: ServerOptions,
    thread: string,
  ) {
    const timeoutMs = ownerTimeout ?? DEFAULT_TIMEOUT_MS;
    const heartbeat = new Heartbeat(timeoutMs);
    const memory = { control: createControl(), slot: createSlot(0) };
    const { port1, port2: lifeline } = new MessageChannel();
    const hasFixedPort = settings.some(([name]) => name === 'port');
    const portWish = hasFixedPort ? 'fixed' : port === false ? 'none' : port === undefined ? 'default' : 'free';
    const wishes = {
      portWish,
      wantsLog: log !== undefined,
      timeoutMs,
      idleTimeoutMs: idleTimeoutOf(background),
    } as const;
    const data: LinkData = {
      ...memory,
      ...wishes,
      location,
      settings,
      thread,
      lifeline,
      heartbeat: heartbeat.memory,
      exitFlag: createExitFlag(),
    };
    this.thread = newThread('link', {
      name: 'skein link',
      workerData: data,
      transferList: [lifeline],
      trackUnmanagedFds: false,
      resourceLimits: { stackSizeMb: STACK_MB },
    });
    forwardExit(this.thread, data.exitFlag);
    this.runner = new JoinedRunner(memory, port1, heartbeat);
    this.thread.on('message', (message: FromLink) => this.onMessage(message, log));
    this.thread.on('error', (cause) => {
      this.failure = skeinError('SKEIN_SERVER_FAILED', `The link to the directory owner failed: ${cause}`, { cause });
    });
    this.closed = new Promise((resolve, reject) =>
      this.thread.on('exit', () => {
        this.hasEnded = true;
        this.runner.end();
        this.clientsClosed = Promise.all([...this.clients].map((socket) => socket.closeAfterReplies()));
        if (this.failure === null) resolve();
        else reject(this.failure);
      }),
    );
  }

  /** Resolves when the owner has admitted this process, or rejects with the reason for the failure. */
  async whenJoined(): Promise<this> {
    await Promise.race([this.started.promise, this.closed.then(() => Promise.reject(serverClosed()))]);
    return this;
  }

  private onMessage(message: FromLink, log: ServerOptions['log']): void {
    if (message.kind === 'log') log?.(message.line);
    else if (message.kind === 'warning') process.emitWarning(message.text, { code: message.code });
    else if (message.kind === 'joined') {
      this.joined = message;
      this.runner.limits = message.welcome.limits;
      this.started.resolve();
    } else {
      this.failure = receivedError(message);
      void this.thread.terminate();
    }
  }

  get host(): string {
    return this.joined.host;
  }

  get port(): number {
    return this.joined.port;
  }

  get password(): string {
    return this.joined.welcome.password;
  }

  get url(): string {
    return urlOf(this.host, this.port, this.password);
  }

  get db(): Db {
    return (this.ownDb ??= createDb(this.runner, this.asyncCalls));
  }

  backup(path: string): Promise<void> {
    return backUp(this, path);
  }

  connect(): Duplex {
    if (this.hasEnded) throw serverClosed();
    const socket = new ClientSocket(this.joined.endpoint, 'own-client');
    this.clients.add(socket);
    return socket.on('close', () => this.clients.delete(socket));
  }

  share(): never {
    throw ownerOnlyError('share()', '. Call createServer() with the same dir in each thread instead');
  }

  async flush(): Promise<void> {
    await this.db.async.call('FLUSHALL');
  }

  snapshot(): Promise<never> {
    return Promise.reject(ownerOnlyError('snapshot()'));
  }

  restore(): Promise<never> {
    return Promise.reject(ownerOnlyError('restore()'));
  }

  async close(): Promise<void> {
    const wasRunning = !this.hasEnded;
    await this.asyncCalls.close();
    this.thread.postMessage('close');
    // If the server had already stopped, its failure is reported by `closed`, not by `close()`.
    await this.closed
      .finally(() => this.clientsClosed)
      .catch((error) => (wasRunning ? Promise.reject(error) : undefined));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
