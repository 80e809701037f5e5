/**
 * Implements the setting daemonize. Node.js cannot fork, so the process spawns itself again in a new session, and waits
 * until that child accepts clients. Meanwhile it forwards the child's standard error. So, unlike in Redis, a startup
 * that fails early prints the reason and exits with code 1.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Readable, Writable } from 'node:stream';
import { deserialize, serialize } from 'node:v8';

/** The environment variable that marks the background process. */
const IN_BACKGROUND = 'SKEIN_DAEMON';
/** The background process writes this byte to standard error to signal that its parent may exit. */
const STARTED = '\0';

/** Redis's default pid file for a daemonized server, used if the setting pidfile is empty. */
export const DAEMON_PID_FILE = '/var/run/redis.pid';

/** Returns true in the process that `startDaemon` has started. */
export function isDaemon(): boolean {
  return process.env[IN_BACKGROUND] !== undefined;
}

/**
 * Spawns this command again in the background, and passes it `files` and the `inherited` descriptors. Resolves with the
 * exit code for this process, once the child accepts clients or has exited.
 */
export async function startDaemon(files: Map<string, Uint8Array>, inherited: readonly number[]): Promise<number> {
  const others = Array.from({ length: Math.max(2, ...inherited) + 1 }, (_, fd) =>
    inherited.includes(fd) ? fd : 'ignore',
  );
  const server = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    detached: true,
    env: { ...process.env, [IN_BACKGROUND]: 'yes' },
    stdio: ['pipe', 'ignore', 'pipe', ...others.slice(3)],
  }) as ChildProcessByStdio<Writable, null, Readable>;
  // Ignore write errors: a child that exits before reading its input reports the reason itself.
  server.stdin.on('error', () => {}).end(serialize(files));
  const started = new Promise<number>((resolve) => {
    server.stderr.on('data', (bytes: Buffer) => {
      process.stderr.write(bytes.toString().replace(STARTED, ''));
      if (bytes.includes(STARTED)) resolve(0);
    });
  });
  const ended = once(server, 'close').then(([code, signal]) => {
    if (signal !== null) process.stderr.write(`The server was terminated by ${signal} during startup\n`);
    return (code as number | null) ?? 1;
  });
  return Promise.race([started, ended]);
}

/** Returns the `files` that the parent process has passed to `startDaemon`. */
export function filesOfParent(): Map<string, Uint8Array> {
  return deserialize(readFileSync(0));
}

/**
 * Signals the parent process, which waits in `startDaemon`, that it may exit. Nothing reads standard error afterwards.
 */
export function releaseParent(): void {
  process.stderr.on('error', () => {});
  process.stderr.write(STARTED);
}
