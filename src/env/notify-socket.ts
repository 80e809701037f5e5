/**
 * Support for systemd's readiness notification socket (NOTIFY_SOCKET, see sd_notify(3)). Node.js cannot open this
 * socket, because it lacks Unix datagram sockets. A child process such as systemd-notify cannot be used either, because
 * by default systemd accepts messages only from the main process. But Node.js can write to a socket that is already
 * open. So before the server starts, the process execs a short Perl or Python script that opens the socket and execs
 * Node.js again, which preserves the pid and the descriptor.
 */
import { accessSync, constants, writeSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const DESCRIPTOR = 'SKEIN_NOTIFY_FD';

/**
 * The helper scripts, in order of preference. Each opens the socket and execs the command given in its arguments. If
 * the socket cannot be opened, the command starts without it.
 */
const OPENERS: readonly (readonly string[])[] = [
  [
    'perl',
    '-e',
    `use Socket; $^F = 1023; ($path = $ENV{NOTIFY_SOCKET}) =~ s/^@/\\0/;
     $ENV{${DESCRIPTOR}} = fileno($s) if socket($s, AF_UNIX, SOCK_DGRAM, 0) && connect($s, pack_sockaddr_un($path));
     exec { $ARGV[0] } @ARGV`,
  ],
  [
    'python3',
    '-c',
    `import os, socket, sys
path = os.environ['NOTIFY_SOCKET']
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
try:
  s.connect('\\0' + path[1:] if path[0] == '@' else path)
  s.set_inheritable(True)
  os.environ['${DESCRIPTOR}'] = str(s.fileno())
except OSError: pass
os.execv(sys.argv[1], sys.argv[1:])`,
  ],
];

type Environment = Readonly<Record<string, string | undefined>>;

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export interface Start {
  readonly path: string;
  readonly args: readonly string[];
  /** Variables to add to the environment. */
  readonly env: Readonly<Record<string, string>>;
}

/**
 * Returns the execve parameters that start `command` with the notification socket open. Returns null if NOTIFY_SOCKET
 * is not set, if this was already attempted, or if neither Perl nor Python is installed.
 */
export function startWithNotifySocket(command: readonly string[], env: Environment): Start | null {
  if (!env['NOTIFY_SOCKET'] || env[DESCRIPTOR] !== undefined) return null;
  const directories = (env['PATH'] || '/usr/local/bin:/usr/bin:/bin').split(delimiter);
  for (const opener of OPENERS) {
    const path = directories.map((directory) => join(directory, opener[0])).find(isExecutable);
    if (path !== undefined) return { path, args: [...opener, ...command], env: { [DESCRIPTOR]: '' } };
  }
  return null;
}

/** Sends state lines such as `READY=1` to systemd. Returns null on success, or the reason for the failure. */
export function sendToManager(lines: string, env: Environment): string | null {
  if (!env['NOTIFY_SOCKET']) return 'NOTIFY_SOCKET not found';
  if (!env[DESCRIPTOR]) return `${env['NOTIFY_SOCKET']} cannot be opened. This requires perl or python3`;
  try {
    writeSync(Number(env[DESCRIPTOR]), lines);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}
