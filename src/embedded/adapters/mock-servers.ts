/**
 * The embedded servers used by the ioredis-mock replacement, one per client address. They listen on no port, and do not
 * keep the process alive.
 */
import type { Duplex } from 'node:stream';
import { setTimeout } from '../../env/real-time.ts';
import { startInThisThread } from '../embedded-server.ts';
import type { SkeinServer } from '../program-api.ts';
import type { Words } from './mock-data.ts';

/** Jest injects this object into each CommonJS module that it loads. */
declare const jest: { isEnvironmentTornDown?(): boolean } | undefined;

const TEARDOWN_POLL_MS = 500;

const servers = new Map<string, MockServer>();

/** Returns the server for an address, starting it if necessary. */
export function mockServerAt(address: string): MockServer {
  const server = servers.get(address) ?? new MockServer(() => servers.delete(address));
  servers.set(address, server);
  return server;
}

/** The server for one address. The constructor starts it on this thread, with a clock that follows fake timers. */
export class MockServer {
  /** Resolves when the server is running and has executed all `prepare` calls made so far. */
  private readonly started: Promise<SkeinServer>;
  /** The server, or null until it has started and executed the queued `prepare` calls. */
  private running: SkeinServer | null = null;
  private readonly streams = new Set<Duplex>();
  /** The `prepare` calls that are queued until the server has started. */
  private readonly early: ((server: SkeinServer) => void)[] = [];

  /** `onEnd` is called when the server has stopped, for example after SHUTDOWN. */
  constructor(onEnd: () => void) {
    this.started = startInThisThread({ port: false, clock: 'fake-timers' }, { letsProcessEnd: true }).then((server) => {
      for (const run of this.early.splice(0)) run(server);
      this.endWithJest(server);
      return (this.running = server);
    });
    // A startup error is not reported here. Clients receive it when they connect.
    this.started.then(({ closed }) => closed).then(onEnd, onEnd);
  }

  /**
   * Runs `commands` before any command that a client sends after this call. Stops at the first failing command, and
   * passes its error to `onError`.
   */
  prepare(db: number, commands: readonly Words[], onError: (error: unknown) => void): void {
    const run = (server: SkeinServer): void => {
      try {
        for (const words of commands) server.db.withDatabase(db).call(words);
      } catch (error) {
        onError(error);
      }
    };
    if (this.running === null) this.early.push(run);
    else run(this.running);
  }

  async setKeyspaceEvents(classes: string): Promise<void> {
    await (await this.started).db.async.call('CONFIG', 'SET', 'notify-keyspace-events', classes);
  }

  async connect(): Promise<Duplex> {
    const server = await this.started;
    // A test file may finish before its client has connected. Never settle in that case: after either outcome the
    // client would reconnect, starting a new server each time.
    if (hasJestEnded()) return new Promise(() => {});
    const stream = server.connect();
    this.streams.add(stream);
    return stream.on('close', () => this.streams.delete(stream));
  }

  /**
   * Polls until Jest has torn down the test environment, then closes the server. Jest runs many test files in one
   * process, and the server's timers would keep all modules of a finished file in memory.
   */
  private endWithJest(server: SkeinServer): void {
    if (typeof jest === 'undefined') return;
    if (!hasJestEnded()) {
      setTimeout(() => this.endWithJest(server), TEARDOWN_POLL_MS).unref();
      return;
    }
    // Hide the close from the clients, which would otherwise reconnect and log errors after the test has finished.
    for (const stream of this.streams) stream.removeAllListeners();
    // `close` rejects only if saving fails, and this server saves nothing.
    server.close().catch(() => {});
  }
}

function hasJestEnded(): boolean {
  return typeof jest !== 'undefined' && jest.isEnvironmentTornDown?.() === true;
}
