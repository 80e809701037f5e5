/**
 * The background process of a directory: an embedded server without an application. It closes at a signal, when a newer
 * package replaces it, and when no process has been connected for the idle timeout.
 */
import net from 'node:net';
import { collectBuffersWhileYoung, enlargeYoungGeneration, favourInlining } from '../../../env/compiler.ts';
import type { FileLock } from '../../../env/file-lock.ts';
import { pause } from '../../../env/pauses.ts';
import { clearTimeout, setTimeout } from '../../../env/real-time.ts';
import type { EmbeddedServer } from '../../embedded-server.ts';
import type { CodedError, ErrorCode } from '../../errors.ts';
import { startError } from '../../start-checks.ts';
import { lineOf, MAX_CHANGES_BYTES, nextMessage } from '../ipc-messages.ts';
import { lockOwnership } from '../ipc-path.ts';
import { startNextOwner } from '../next-owner.ts';
import type { BackgroundEvents } from '../owner/ipc-server.ts';
import type { BackgroundStart, FromBackground } from './start-background.ts';

/** The least time for which a new server waits for its starter to join. */
const FIRST_JOIN_MS = 5000;
/** The interval at which an idle server checks that its directory still exists. */
const DIRECTORY_CHECK_MS = 1000;

/** Decides when the server closes. */
class Lifetime implements BackgroundEvents {
  /** Resolves when the server should close. */
  readonly over = Promise.withResolvers<void>();
  private readonly lock: FileLock;
  private idleTimeoutMs: number;
  private present = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(lock: FileLock, idleTimeoutMs: number) {
    this.lock = lock;
    this.idleTimeoutMs = idleTimeoutMs;
  }

  onStarted(): void {
    this.onPresence(this.present, Math.max(this.idleTimeoutMs, FIRST_JOIN_MS));
  }

  onPresence(count: number, idleMs = this.idleTimeoutMs): void {
    this.present = count;
    clearTimeout(this.timer);
    if (count === 0) this.waitUntil(performance.now() + idleMs);
  }

  onIdleTimeout(ms: number): void {
    this.idleTimeoutMs = ms;
  }

  onReplace(): void {
    this.over.resolve();
  }

  private waitUntil(endMs: number): void {
    const leftMs = endMs - performance.now();
    if (leftMs <= 0 || this.lock.isLost()) this.over.resolve();
    else this.timer = setTimeout(() => this.waitUntil(endMs), Math.min(leftMs, DIRECTORY_CHECK_MS));
  }
}

/** Serves the directory that the starter names (start-background.ts). Resolves with the exit code of the process. */
export async function runBackgroundOwner(): Promise<number> {
  // By default, SIGUSR1 starts the debugger, through which any local user could run code in this process.
  process.on('SIGUSR1', () => {});
  enlargeYoungGeneration();
  collectBuffersWhileYoung();
  // The starter closes its pipes, and may exit at any time.
  const pipe = new net.Socket({ fd: 3, readable: true, writable: true }).on('error', () => {});
  process.stderr.on('error', () => {});
  const send = (message: FromBackground): void => void (pipe.writable && pipe.write(lineOf(message)));
  const finish = (message: FromBackground): Promise<void> => new Promise((done) => pipe.end(lineOf(message), done));
  await import('../../embedded-server.ts');
  favourInlining();
  send({ kind: 'loaded' });
  const start = await nextMessage<BackgroundStart>(pipe, MAX_CHANGES_BYTES);
  if (start === null) return 0;
  process.title = `skein ${start.inheritance.location.dir}`;
  let lifetime: Lifetime;
  let server: EmbeddedServer;
  try {
    const lock = lockOwnership(start.inheritance.location);
    if (lock === null) return await finish({ kind: 'started' }).then(() => 0);
    lifetime = new Lifetime(lock, start.idleTimeoutMs);
    const log = (line: string): void => send({ kind: 'log', line });
    server = await startNextOwner(start.inheritance, { log, pause, background: lifetime });
  } catch (error) {
    const { code, message } = startError(error) as CodedError;
    await finish({ kind: 'failed', code: code as ErrorCode, text: message });
    return 1;
  }
  for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => lifetime.over.resolve());
  lifetime.onStarted();
  void finish({ kind: 'started' });
  // The server has logged a failure, and the joined processes warn of an exit that it has not announced.
  return Promise.race([lifetime.over.promise.then(() => server.close()), server.closed]).then(
    () => 0,
    () => 1,
  );
}
