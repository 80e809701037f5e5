/**
 * Connects node-redis 5 and 6 to a server that has no TCP port. node-redis always creates its own socket and accepts no
 * stream, so a Unix socket (a named pipe on Windows) relays to `server.connect()`.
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
 * Returns options that connect a node-redis 5 or 6 client to `server` without a TCP port. The client uses a Unix socket
 * (a named pipe on Windows) in a temporary directory that only the current user can access. The directory is removed
 * when the server closes.
 *
 * @throws A system error if the socket cannot be created.
 * @example
 * const server = await createServer({ port: false });
 * const client = await createClient(await nodeRedisOptions(server)).connect();
 * await client.set('greeting', 'hello');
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
  // After `listen`, an error means that an accept failed. Ignore it: the client also sees the failure and reconnects.
  listener.on('error', () => {});
  server.closed.then(remove, remove);
  return path;
}

function serve(socket: net.Socket, server: Server): void {
  let stream: Duplex;
  try {
    stream = server.connect();
  } catch {
    // The server has just stopped. Close the socket, as a stopped TCP server would.
    socket.destroy();
    return;
  }
  relay(socket, stream);
}
