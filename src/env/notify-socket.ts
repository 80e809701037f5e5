/**
 * The socket on which systemd hears that the server is ready (NOTIFY_SOCKET). Node.js cannot open it, because it has no
 * Unix datagram sockets; and systemd by default accepts messages of the main process only, so a child process such as
 * systemd-notify cannot send them. But Node.js can write to a socket that is already open. So before the server starts,
 * the process runs a line of Perl or Python, which opens the socket and starts Node.js in its place: process id and
 * open files stay.
 */
import { accessSync, constants, writeSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const DESCRIPTOR = 'SKEIN_NOTIFY_FD';

/**
 * Each program gets the command to start as its arguments. If the socket cannot be opened, the command starts without
 * it.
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
 * Returns how to start `command` with the socket open, or null if there is no such socket, this was tried before, or no
 * program can open it.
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

/** Sends lines such as `READY=1`. Returns why it failed, or null. */
export function sendToManager(lines: string, env: Environment): string | null {
  if (!env['NOTIFY_SOCKET']) return 'NOTIFY_SOCKET not found';
  if (!env[DESCRIPTOR])
    return `${env['NOTIFY_SOCKET']} cannot be opened. That takes perl or python3, and Node.js 22.15 or later`;
  try {
    writeSync(Number(env[DESCRIPTOR]), lines);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}
