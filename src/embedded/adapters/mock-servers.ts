/**
 * The servers behind the drop-in for ioredis-mock: one for each address that a client names. They have no port, and let
 * the process end.
 */
import type { Duplex } from 'node:stream';
import { setTimeout } from '../../env/real-time.ts';
import { startInThisThread } from '../embedded-server.ts';
import type { SkeinServer } from '../program-api.ts';
import type { Words } from './mock-data.ts';

/** Jest gives this to each CommonJS module that it loads. */
declare const jest: { isEnvironmentTornDown?(): boolean } | undefined;

const TEARDOWN_POLL_MS = 500;

const servers = new Map<string, MockServer>();

/** Returns the server of an address, and starts it if there is none. */
export function mockServerAt(address: string): MockServer {
  const server = servers.get(address) ?? new MockServer(() => servers.delete(address));
  servers.set(address, server);
  return server;
}

/** One such server. The constructor starts it in this thread, with a clock that follows fake timers. */
export class MockServer {
  /** Resolves when the server runs and has the data that was given so far. */
  private readonly started: Promise<SkeinServer>;
  /** The server, once nothing waits for its start. */
  private running: SkeinServer | null = null;
  private readonly streams = new Set<Duplex>();
  /** The calls of `prepare` that wait for the start. */
  private readonly early: ((server: SkeinServer) => void)[] = [];

  /** `onEnd` is called when the server has ended, for example by SHUTDOWN. */
  constructor(onEnd: () => void) {
    this.started = startInThisThread({ port: false, clock: 'fake-timers' }, { letsProcessEnd: true }).then((server) => {
      for (const run of this.early.splice(0)) run(server);
      this.endWithJest(server);
      return (this.running = server);
    });
    // Clients get the error of a start when they connect.
    this.started.then(({ closed }) => closed).then(onEnd, onEnd);
  }

  /** Runs commands before any that a client sends from now on. `onError` gets the error of the first one that fails. */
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
    // A test file may end before its client has connected. After any answer the client would try again, with a new
    // server each time.
    if (hasJestEnded()) return new Promise(() => {});
    const stream = server.connect();
    this.streams.add(stream);
    return stream.on('close', () => this.streams.delete(stream));
  }

  /**
   * Jest runs many test files in one process. The timers of a server would keep all modules of a finished file in
   * memory.
   */
  private endWithJest(server: SkeinServer): void {
    if (typeof jest === 'undefined') return;
    if (!hasJestEnded()) {
      setTimeout(() => this.endWithJest(server), TEARDOWN_POLL_MS).unref();
      return;
    }
    // The clients must not notice, or they would reconnect and log in a test that is over.
    for (const stream of this.streams) stream.removeAllListeners();
    // Only a save can fail, and this server has no files.
    server.close().catch(() => {});
  }
}

function hasJestEnded(): boolean {
  return typeof jest !== 'undefined' && jest.isEnvironmentTornDown?.() === true;
}
