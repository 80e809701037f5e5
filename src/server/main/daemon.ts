/**
 * The setting daemonize. Node.js cannot fork, so the command starts itself again in a session of its own, and waits
 * until that server accepts clients. Meanwhile it shows the server's standard error. So a start that fails early says
 * why and has exit code 1, unlike in Redis.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** The server finds this variable in its environment. */
const IN_BACKGROUND = 'SKEIN_DAEMON';
/** The server writes this byte to standard error when the command may return. */
const STARTED = '\0';

/** Redis's pid file for a server in the background, if the setting pidfile names none. */
export const DAEMON_PID_FILE = '/var/run/redis.pid';

/** Returns true in the process that `startDaemon` has started. */
export function isDaemon(): boolean {
  return process.env[IN_BACKGROUND] !== undefined;
}

/**
 * Starts this command again in the background, with `input` as its standard input. Returns the exit code for this
 * process.
 */
export async function startDaemon(input: Uint8Array): Promise<number> {
  const server = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    detached: true,
    env: { ...process.env, [IN_BACKGROUND]: 'yes' },
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  // A server that ends before it has read its input reports that itself.
  server.stdin.on('error', () => {}).end(input);
  const started = new Promise<number>((resolve) => {
    server.stderr.on('data', (bytes: Buffer) => {
      process.stderr.write(bytes.toString().replace(STARTED, ''));
      if (bytes.includes(STARTED)) resolve(0);
    });
  });
  const ended = once(server, 'close').then(([code, signal]) => {
    if (signal !== null) process.stderr.write(`The server was ended by ${signal} while it started\n`);
    return (code as number | null) ?? 1;
  });
  return Promise.race([started, ended]);
}

/** Lets the command that has started this server return. Nobody reads standard error from then on. */
export function releaseStarter(): void {
  process.stderr.on('error', () => {});
  process.stderr.write(STARTED);
}
