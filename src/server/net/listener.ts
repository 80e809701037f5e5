/**
 * Listening sockets: TCP on the acceptor, the Unix socket on a worker. All are `exclusive`: otherwise the workers of
 * node:cluster would share one socket, also for port 0, and a client would reach any of their servers.
 */
import { chmodSync, chownSync, readFileSync } from 'node:fs';
import net from 'node:net';
import { systemClock } from '../../env/clock.ts';
import { listenInTwoSteps } from './node-internals/unix-binding.ts';

/** Gets each new connection, paused and unread. */
type Accept = (socket: net.Socket) => void;
type Warn = (text: string) => void;

export interface ListenOptions {
  /** The setting `bind`: an address that begins with '-' may fail. */
  bind: readonly string[];
  /** The port, or 0 for a free one, which is then the same for all addresses. */
  port: number;
  backlog: number;
  /** The delay of TCP keepalive, or 0 to turn it off. */
  keepAliveSeconds: number;
}

/** Listens on every address of `bind`. If one fails, closes the others and throws its error. */
export async function listenTcp(options: ListenOptions, accept: Accept, warn: Warn): Promise<net.Server[]> {
  const { backlog, keepAliveSeconds } = options;
  let { port } = options;
  const servers: net.Server[] = [];
  for (const address of options.bind) {
    const optional = address.startsWith('-');
    const name = optional ? address.slice(1) : address;
    const host = name === '*' ? '0.0.0.0' : name === '::*' ? '::' : name;
    const server = net.createServer(
      {
        pauseOnConnect: true,
        noDelay: true,
        allowHalfOpen: true,
        keepAlive: keepAliveSeconds > 0,
        keepAliveInitialDelay: keepAliveSeconds * 1000,
      },
      accept,
    );
    try {
      // `*` and `::*` listen side by side.
      const ipv6Only = host.includes(':');
      await listen(server, () => server.listen({ host, port, backlog, ipv6Only, exclusive: true }), warn);
      servers.push(server);
      ({ port } = server.address() as net.AddressInfo);
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code ?? '';
      if (optional && (code === 'EADDRNOTAVAIL' || code === 'EAFNOSUPPORT')) continue;
      for (const server of servers) server.close();
      throw error;
    }
  }
  return servers;
}

export interface SocketFile {
  path: string;
  /** The permissions, or 0 for those that the umask leaves. */
  mode: number;
  /** The name or number of the group, or '' for that of the process. */
  group: string;
}

/**
 * Listens on a Unix socket. A worker does this, because such connections cannot be transferred to another thread.
 */
export async function listenUnix(file: SocketFile, accept: Accept, warn: Warn): Promise<net.Server> {
  const server = net.createServer({ pauseOnConnect: true, allowHalfOpen: true }, accept);
  await listen(
    server,
    () =>
      file.mode === 0 && file.group === ''
        ? server.listen({ path: file.path, exclusive: true })
        : listenWithRights(server, file),
    warn,
  );
  return server;
}

/** Sets group and mode of the socket's file before it listens: a client that came earlier would stay connected. */
function listenWithRights(server: net.Server, { path, mode, group }: SocketFile): void {
  listenInTwoSteps(server, path, () => {
    if (group !== '') chownSync(path, -1, groupNumber(group));
    if (mode !== 0) chmodSync(path, mode);
  });
}

/** Calls `begin`, and resolves when `server` listens. */
function listen(server: net.Server, begin: () => void, warn: Warn): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.once('listening', () => {
      server.off('error', reject);
      logAcceptErrors(server, warn);
      resolve();
    });
    begin();
  });
}

const ACCEPT_ERRORS_EVERY_MS = 1000;

/**
 * Logs at most one error a second. The socket continues to listen after an error, for instance when no file descriptors
 * are left.
 */
function logAcceptErrors(server: net.Server, warn: Warn): void {
  let nextMs = 0;
  server.on('error', (error) => {
    const now = systemClock.uptimeMs();
    if (now < nextMs) return;
    nextMs = now + ACCEPT_ERRORS_EVERY_MS;
    warn(`Error accepting a client connection: ${error.message}`);
  });
}

/**
 * Returns the number of a group. Node.js has no call for that, and a process with this much address space cannot start
 * a program that has.
 */
function groupNumber(group: string): number {
  if (/^\d+$/.test(group)) return Number(group);
  const lines = readFileSync('/etc/group', 'utf8').split('\n');
  const fields = lines.map((line) => line.split(':')).find(([name]) => name === group);
  if (fields === undefined) throw new Error(`the group ${group} is not in /etc/group: name it by its number`);
  return Number(fields[2]);
}
