/**
 * The application's proxy for a server with the `ownThread` option. The server's thread runs the same code that
 * otherwise runs on the application's thread (embedded-server.ts), and executes the calls that this proxy forwards.
 */

import type { Duplex } from 'node:stream';
import type { MessagePort, Worker } from 'node:worker_threads';
import { newThread } from '../env/new-thread.ts';
import { ConnectionStream } from './adapters/connection-stream.ts';
import { linkOverPort } from './adapters/pipe-links.ts';
import { checkCanAttach } from './attach/attach.ts';
import { AttachedRunner } from './attach/attached-runner.ts';
import { backUp } from './backup.ts';
import { AsyncCalls, MAX_STALL_MS } from './db/async-calls.ts';
import { createDb } from './db/create-db.ts';
import type { Db } from './db/db-api.ts';
import { receivedError, serverClosed, skeinError } from './errors.ts';
import { createExitFlag, forwardExit } from './exit-hooks.ts';
import type { JournalLocation } from './join/ipc-path.ts';
import { KeySnapshot, type KeySnapshotData } from './key-snapshot.ts';
import type { ServerOptions, ServerSnapshot, SharedServer, SkeinServer } from './program-api.ts';
import { attachedReplica, type Replica, runnerFor } from './replica/replica.ts';
import { urlOf } from './server-address.ts';
import { followsFakeTimers, ProgramClock } from './server-clock.ts';
import { SharedClock } from './shared-clock.ts';
import type { Call, FromThread, ThreadData, ToThread } from './thread-calls.ts';

/**
 * The stack size of the server's thread. It matches the standalone server's threads, because scripts may nest 20,000
 * calls.
 */
export const STACK_MB = 32;

const HAS_ENDED = skeinError('SKEIN_SERVER_CLOSED', 'The server is closed');

type Started = Extract<FromThread, { kind: 'started' }>;

/** Starts a server on a new thread. Rejects like createServer. See OwnOptions for `location`. */
export async function startThread(
  { log, ownThread: _, clock, ...options }: ServerOptions,
  location?: JournalLocation,
): Promise<SkeinServer> {
  const follows = followsFakeTimers(clock);
  const time = new SharedClock();
  const exitFlag = createExitFlag();
  const thread = newThread('embedded', {
    name: 'skein',
    workerData: { options, location, wantsLog: log !== undefined, clock: time.memory, exitFlag } satisfies ThreadData,
    trackUnmanagedFds: false,
    resourceLimits: { stackSizeMb: STACK_MB },
  });
  const server = new ThreadServer(thread, log ?? (() => {}), time);
  await Promise.race([server.started, server.closed]);
  if (options.dir !== undefined) forwardExit(thread, exitFlag);
  if (follows) server.clock.followFakeTimers(server.closed);
  return server;
}

/** Adds `port.on` if it is missing. On Deno, a port received from another thread has only the Web API methods. */
export function addOnMethod(port: MessagePort): void {
  port.on ??= (event: string, listener: (value: never) => void) => {
    port.addEventListener(event, listener as () => void);
    port.start();
    return port;
  };
}

class ThreadServer implements SkeinServer {
  readonly started: Promise<void>;
  readonly closed: Promise<void>;
  readonly clock: ProgramClock;
  replica: Replica | null = null;
  private readonly time: SharedClock;
  private readonly thread: Worker;
  private readonly calls = new Map<number, PromiseWithResolvers<KeySnapshotData | null>>();
  private address: Omit<Started, 'kind' | 'program'> = { host: '', port: 0, password: '' };
  /** The application's thread accesses the data as an attached thread. Null until the server has started. */
  private attached: { runner: AttachedRunner; share: SharedServer } | null = null;
  private readonly asyncCalls = new AsyncCalls();
  private ownDb: Db | null = null;
  private lastCall = 0;
  private hasEnded = false;
  /** The error with which `closed` rejects when the thread exits, or null after an orderly close. */
  private failure: unknown = skeinError('SKEIN_SERVER_FAILED', 'The server thread exited unexpectedly');

  constructor(thread: Worker, log: (line: string) => void, time: SharedClock) {
    this.thread = thread;
    this.time = time;
    const started = Promise.withResolvers<void>();
    const closed = Promise.withResolvers<void>();
    this.started = started.promise;
    this.closed = closed.promise;
    // A program that ignores `closed` must not get an unhandled rejection.
    closed.promise.catch(() => {});
    thread.on('message', (message: FromThread) => {
      if (message.kind === 'log') log(message.line);
      else if (message.kind === 'address') this.address = message;
      else if (message.kind === 'ended') this.failure = receivedError(message);
      else if (message.kind === 'answer') this.take(message.number)?.resolve(message.kept);
      else if (message.kind === 'refusal') this.take(message.number)?.reject(receivedError(message));
      else {
        const { program, ...address } = message;
        this.address = address;
        addOnMethod(program.lifeline);
        this.attached = { runner: new AttachedRunner(program.admission, program.lifeline, time), share: program.share };
        this.replica = attachedReplica(program.admission.replica, time, program.lifeline);
        started.resolve();
      }
    });
    thread.on('error', (error) => {
      this.failure = skeinError('SKEIN_SERVER_FAILED', `The server thread failed: ${error}`, {
        cause: error,
      });
    });
    thread.on('exit', () => {
      this.attached?.runner.end();
      this.replica?.end();
      if (this.failure === null) closed.resolve();
      else closed.reject(this.failure);
      for (const call of this.calls.values()) call.reject(HAS_ENDED);
      this.calls.clear();
      this.hasEnded = true;
    });
    this.clock = new ProgramClock(time, {
      beforeChange: async () => void (await this.call({ kind: 'before-clock-change' })),
      onChange: () => this.post({ kind: 'clock-changed' }),
      afterChange: async () => void (await this.call({ kind: 'after-clock-change' })),
    });
  }

  get host(): string {
    return this.address.host;
  }

  get port(): number {
    return this.address.port;
  }

  get password(): string {
    return this.address.password;
  }

  get url(): string {
    return urlOf(this.host, this.port, this.password);
  }

  private take(number: number): PromiseWithResolvers<KeySnapshotData | null> | undefined {
    const call = this.calls.get(number);
    this.calls.delete(number);
    return call;
  }

  private call(call: Call): Promise<KeySnapshotData | null> {
    if (this.hasEnded) return Promise.reject(HAS_ENDED);
    const answer = Promise.withResolvers<KeySnapshotData | null>();
    this.calls.set(++this.lastCall, answer);
    this.time.beforeReading?.();
    this.post({ kind: 'call', number: this.lastCall, call });
    return answer.promise;
  }

  private post(message: ToThread, transfer: MessagePort[] = []): void {
    this.thread.postMessage(message, transfer);
  }

  backup(path: string): Promise<void> {
    return backUp(this, path);
  }

  connect(): Duplex {
    if (this.hasEnded) throw HAS_ENDED;
    return new ConnectionStream(linkOverPort(this.time, (port) => this.post({ kind: 'connect', port }, [port])));
  }

  get db(): Db {
    return (this.ownDb ??= createDb(runnerFor(this.replica, this.attached!.runner), this.asyncCalls));
  }

  share(): SharedServer {
    checkCanAttach();
    if (this.hasEnded) throw serverClosed();
    this.post({ kind: 'share' });
    return this.attached!.share;
  }

  async flush(): Promise<void> {
    await this.call({ kind: 'flush' });
  }

  async snapshot(): Promise<ServerSnapshot> {
    return new KeySnapshot((await this.call({ kind: 'snapshot' }))!);
  }

  async restore(snapshot: ServerSnapshot): Promise<void> {
    if (!(snapshot instanceof KeySnapshot))
      throw skeinError('SKEIN_INVALID_ARGUMENT', 'restore() requires a result of snapshot()');
    const { bytes, layout, records } = snapshot;
    await this.call({ kind: 'restore', kept: { bytes, layout, records } });
  }

  async close(): Promise<void> {
    await this.asyncCalls.close(MAX_STALL_MS);
    const errorText = this.call({ kind: 'close' }).then(
      () => null,
      (error: unknown) => error,
    );
    await this.closed.catch(() => {});
    const found = await errorText;
    if (found !== null && found !== HAS_ENDED) throw found;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
