/**
 * Lets node-redis 5 and 6 reach a server that has no port. They make their sockets themselves and take no stream, so
 * the nearest thing is a Unix socket (a named pipe on Windows) in front of `server.connect()`.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import type { NodeRedisOptions, SkeinServer } from '../program-api.ts';
import { relay } from './relay.ts';

type Server = Pick<SkeinServer, 'connect' | 'closed'>;

const paths = new WeakMap<Server, Promise<string>>();

/**
 * Returns options for `createClient(…)` of node-redis. The client then uses a Unix socket, which lies in a directory
 * that only this user can enter, and is removed with the server.
 */
export async function nodeRedisOptions(server: Server): Promise<NodeRedisOptions> {
  const path = paths.get(server) ?? listen(server);
  paths.set(server, path);
  return { socket: { path: await path, tls: false } };
}

async function listen(server: Server): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-'));
  const path = process.platform === 'win32' ? join('\\\\?\\pipe', directory, 'socket') : join(directory, 'socket');
  const listener = net.createServer({ allowHalfOpen: true }, (socket) => serve(socket, server));
  const remove = (): void => {
    listener.close();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
    await once(listener.listen({ path, exclusive: true }), 'listening');
  } catch (error) {
    remove();
    throw error;
  }
  // An error now is a failed accept. The client sees it, too, and connects again.
  listener.on('error', () => {});
  server.closed.then(remove, remove);
  return path;
}

function serve(socket: net.Socket, server: Server): void {
  let stream: Duplex;
  try {
    stream = server.connect();
  } catch {
    // The server has just ended, and the client learns that as it would from a port.
    socket.destroy();
    return;
  }
  relay(socket, stream);
}
