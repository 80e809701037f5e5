/**
 * Temporary listeners for a node that has no group yet. The server cannot start before it knows its group's shard count
 * and hash key. Until then these listeners answer peers and health checks, so that a supervisor does not mistake the
 * wait for a hang. They expose no secret. Only CLUSTER RAFT-JOIN FOUND changes state, and requires the password.
 */
import { hash, timingSafeEqual } from 'node:crypto';
import { createServer } from 'node:http';
import type { Server, Socket } from 'node:net';
import { listenersOf } from '../../../config/listeners.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import { addressText, isLoopbackAddress } from '../../../env/addresses.ts';
import { removeQuietly } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import { Args } from '../../../resp/args.ts';
import { NEED_MORE, RequestReader } from '../../../resp/request-reader.ts';
import { listenTcp, listenUnix, type SocketFile } from '../../../server/net/listener.ts';
import { acceptCheckedTls } from '../../../server/net/node-internals/tls-accepting.ts';
import { ServerContext } from '../../../server/net/tls/server-context.ts';
import { readTlsMaterial } from '../../../server/net/tls/tls-material.ts';
import type { Founding } from '../founding.ts';
import { listenOptions } from './own-address.ts';

const MAX_CONNECTIONS = 256;
const MAX_CONNECTION_BYTES = 32 * 1024;
const TEXT = 'This server has not founded or joined its group yet. Its log says why.';
const HEALTH = `# Health\r\nready:0\r\nnot_ready_reasons:raft-no-group\r\nnot_ready_raft_no_group:${TEXT}\r\n`;
const NOT_TRUSTED =
  '-NOAUTH The first peer needs the masterauth or requirepass of this peer. Without one, protected mode applies\r\n';
const PAGES = new Map([
  ['/healthz', 'ok\n'],
  ['/metrics', 'skein_ready 0\nskein_not_ready{reason="raft-no-group"} 1\n'],
]);

const bulk = (text: string): string => `$${Buffer.byteLength(text)}\r\n${text}\r\n`;

/** Returns the passwords with which peers authenticate. The ACL users are not loaded yet. */
function passwordsOf(settings: SettingsStore): string[] {
  return [settings.text('masterauth'), settings.text('requirepass')].filter((password) => password !== '');
}

function needsNoPassword({ remoteAddress, remotePort }: Socket, settings: SettingsStore): boolean {
  if (passwordsOf(settings).length > 0) return false;
  return !settings.flag('protected-mode') || isLoopbackAddress(addressText(remoteAddress, remotePort));
}

function isValidAuth(args: Args, settings: SettingsStore): boolean {
  if (args.count < 2 || !args.equalsIgnoreCase(0, 'auth')) return false;
  const given = hash('sha256', args.bytes(args.count - 1), 'buffer');
  return passwordsOf(settings).some((own) =>
    timingSafeEqual(given, hash('sha256', Buffer.from(own, 'latin1'), 'buffer')),
  );
}

function replyTo(args: Args, founding: Founding, isTrusted: boolean): string {
  const words = Array.from({ length: args.count }, (_, i) => args.text(i).toUpperCase()).join(' ');
  if (words === 'CLUSTER RAFT-JOIN PEER') return bulk(JSON.stringify(founding.answer('PEER')));
  if (words === 'CLUSTER RAFT-JOIN FOUND')
    return isTrusted ? bulk(JSON.stringify(founding.answer('FOUND'))) : NOT_TRUSTED;
  return /^INFO( |$)/.test(words) ? bulk(HEALTH) : `-LOADING raft-no-group: ${TEXT}\r\n`;
}

function serveCommands(socket: Socket, settings: SettingsStore, founding: Founding): void {
  const [reader, args] = [new RequestReader(), new Args()];
  let input = Buffer.alloc(0);
  let bytes = 0;
  let isTrusted = needsNoPassword(socket, settings);
  socket.on('error', () => socket.destroy()).on('end', () => socket.end());
  socket.on('data', (chunk: Buffer) => {
    if ((bytes += chunk.length) > MAX_CONNECTION_BYTES) return socket.destroy();
    for (input = Buffer.concat([input, chunk]); input.length > 0;) {
      const end = reader.read(input, 0, input.length, args);
      if (end === NEED_MORE) return;
      if (end < 0) return socket.destroy();
      isTrusted ||= isValidAuth(args, settings);
      if (args.count > 0) socket.write(replyTo(args, founding, isTrusted));
      input = input.subarray(end);
    }
  });
  socket.resume();
}

/** Starts TLS on a socket. Requires a client certificate if the running server will require one. */
function secured(raw: Socket, settings: SettingsStore, authSetting: SettingName): Socket {
  const context = new ServerContext(readTlsMaterial(settings));
  const socket = acceptCheckedTls(raw, context, settings.text(authSetting) === 'yes');
  return socket.on('error', () => socket.destroy());
}

function socketFile(settings: SettingsStore): SocketFile {
  const path = settings.path('unixsocket');
  return { path, mode: settings.number('unixsocketperm'), group: settings.path('unixsocketgroup') };
}

/**
 * Listens on the ports and the Unix socket of the settings. Returns the function that closes them and all their
 * connections.
 */
export async function openWaitingPorts(
  host: Host,
  settings: SettingsStore,
  founding: Founding,
  warn: (text: string) => void,
): Promise<() => void> {
  const servers: Server[] = [];
  const sockets = new Set<Socket>();
  const http = createServer(({ url = '' }, response) => {
    const page = PAGES.get(url.split('?')[0]);
    response.writeHead(page === undefined ? 503 : 200, { 'content-type': 'text/plain', connection: 'close' });
    response.end(page ?? `raft-no-group: ${TEXT}\n`);
  });
  for (const { name, bind, port } of listenersOf(settings)) {
    const accept = (socket: Socket): void => {
      const [oldest] = sockets;
      if (sockets.size >= MAX_CONNECTIONS && sockets.delete(oldest)) oldest.destroy();
      sockets.add(socket);
      socket.on('error', () => socket.destroy()).on('close', () => sockets.delete(socket));
      try {
        if (name === 'tls') serveCommands(secured(socket, settings, 'tls-auth-clients'), settings, founding);
        else if (name !== 'http') serveCommands(socket, settings, founding);
        else if (settings.flag('http-tls')) http.emit('connection', secured(socket, settings, 'http-tls-auth-clients'));
        else http.emit('connection', socket.resume());
      } catch (error) {
        warn(`A connection cannot be served: ${(error as Error).message}`);
        socket.destroy();
      }
    };
    if (name === 'unix') {
      const file = socketFile(settings);
      // A killed server leaves its socket file behind.
      removeQuietly(host.files, file.path);
      servers.push(await listenUnix(host, file, accept, warn));
    } else servers.push(...(await listenTcp(host, { ...listenOptions(settings, port), bind }, accept, warn)));
  }
  return () => {
    for (const server of servers) server.close();
    for (const socket of sockets) socket.destroy();
  };
}
