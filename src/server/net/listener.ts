/**
 * Listening sockets: TCP on the acceptor, the Unix socket on a worker. All are opened with `exclusive`. Otherwise the
 * worker processes of node:cluster would share one socket, even for port 0, and a client could reach any of their
 * servers.
 */
import { chmodSync, chownSync, readFileSync } from 'node:fs';
import type net from 'node:net';
import type { Clock } from '../../env/clock.ts';
import type { Host } from '../../env/host.ts';
import { listenInTwoSteps } from './node-internals/unix-binding.ts';

/** Receives each new connection, paused and not yet read. */
type Accept = (socket: net.Socket) => void;
type Warn = (text: string) => void;
type ListenHost = Pick<Host, 'network' | 'clock'>;

export interface ListenOptions {
  /** The addresses of the setting `bind`. An address prefixed with '-' is skipped if it is unavailable. */
  bind: readonly string[];
  /** The port, or 0 for an ephemeral port, which is then used for all addresses. */
  port: number;
  backlog: number;
}

/** Listens on every address of `bind`. If one fails, closes the others and throws its error. */
export async function listenTcp(
  host: ListenHost,
  options: ListenOptions,
  accept: Accept,
  warn: Warn,
): Promise<net.Server[]> {
  const { backlog } = options;
  let { port } = options;
  const servers: net.Server[] = [];
  for (const address of options.bind) {
    const optional = address.startsWith('-');
    const name = optional ? address.slice(1) : address;
    const ip = name === '*' ? '0.0.0.0' : name === '::*' ? '::' : name;
    const server = host.network.createServer({ pauseOnConnect: true, noDelay: true, allowHalfOpen: true }, accept);
    try {
      // Set `ipv6Only`, so that `*` and `::*` can both bind the same port.
      const ipv6Only = ip.includes(':');
      await listen(
        host.clock,
        server,
        () => server.listen({ host: ip, port, backlog, ipv6Only, exclusive: true }),
        warn,
      );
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
  /** The file mode, or 0 to use the default given by the umask. */
  mode: number;
  /** The group name or gid, or '' for the group of the process. */
  group: string;
}

/**
 * Listens on a Unix socket. A worker does this, because such connections cannot be transferred to another thread.
 */
export async function listenUnix(host: ListenHost, file: SocketFile, accept: Accept, warn: Warn): Promise<net.Server> {
  const server = host.network.createServer({ pauseOnConnect: true, allowHalfOpen: true }, accept);
  await listen(
    host.clock,
    server,
    () =>
      file.mode === 0 && file.group === ''
        ? server.listen({ path: file.path, exclusive: true })
        : listenWithPermissions(server, file),
    warn,
  );
  return server;
}

/**
 * Binds the Unix socket, sets the file's group and mode, and only then listens. Otherwise an unauthorized client could
 * connect in between and stay connected.
 */
function listenWithPermissions(server: net.Server, { path, mode, group }: SocketFile): void {
  listenInTwoSteps(server, path, () => {
    if (group !== '') chownSync(path, -1, groupNumber(group));
    if (mode !== 0) chmodSync(path, mode);
  });
}

/** Calls `begin`, and resolves when `server` listens. */
function listen(clock: Clock, server: net.Server, begin: () => void, warn: Warn): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.once('listening', () => {
      server.off('error', reject);
      logAcceptErrors(clock, server, warn);
      resolve();
    });
    begin();
  });
}

const ACCEPT_ERRORS_EVERY_MS = 1000;

/**
 * Logs accept errors, at most one per second. The socket keeps listening after an error, such as running out of file
 * descriptors.
 */
function logAcceptErrors(clock: Clock, server: net.Server, warn: Warn): void {
  let nextMs = 0;
  server.on('error', (error) => {
    const now = clock.uptimeMs();
    if (now < nextMs) return;
    nextMs = now + ACCEPT_ERRORS_EVERY_MS;
    warn(`Error accepting a client connection: ${error.message}`);
  });
}

/**
 * Resolves a group name or number to a gid by parsing /etc/group. Node.js has no API for this, and a process that has
 * reserved this much address space cannot spawn a helper program.
 */
function groupNumber(group: string): number {
  if (/^\d+$/.test(group)) return Number(group);
  const lines = readFileSync('/etc/group', 'utf8').split('\n');
  const fields = lines.map((line) => line.split(':')).find(([name]) => name === group);
  if (fields === undefined) throw new Error(`the group ${group} is not in /etc/group: specify its numeric gid instead`);
  return Number(fields[2]);
}
