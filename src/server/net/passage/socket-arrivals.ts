/** The worker's side of socket-passage.ts: a local server that receives messages with accepted sockets. */
import { once } from 'node:events';
import net from 'node:net';
import { systemNetwork } from '../../../env/process-host.ts';
import type { SocketMessage, SocketSource } from '../../threads/thread-messages.ts';
import { descriptorChannel } from '../node-internals/descriptor-channel.ts';
import { fallbacksInUse } from '../node-internals/fallbacks.ts';
import { type SocketAddress, socketOf, withAddresses } from '../node-internals/handles.ts';

type Take = (message: SocketMessage) => void;

const RECEIVED = 'k';

/** Passes each arriving socket to `take`. Resolves as soon as the acceptor can connect. */
export async function receiveSockets({ mode: way, path }: SocketSource, take: Take): Promise<void> {
  if (way === 'transfer') return;
  fallbacksInUse.add(way);
  const server = net.createServer({ pauseOnConnect: true, allowHalfOpen: true });
  server.on('connection', (local) => {
    if (way === 'relay') return void receiveRelayed(local, take);
    // Stop listening after the acceptor's single connection, so that no other process can connect.
    server.close();
    receiveDescriptors(local, take);
  });
  await once(server.listen({ path, exclusive: true }), 'listening');
}

function receiveDescriptors(local: net.Socket, take: Take): void {
  const channel = descriptorChannel(local);
  channel.socket.on('data', (text) => {
    const handle = channel.takeHandle();
    channel.socket.write(RECEIVED);
    // No handle arrives if the client's socket was closed before it was sent.
    if (handle !== null) take({ ...JSON.parse(String(text)), socket: unreadSocket(handle) });
  });
}

/** Receives the message of a relayed connection and acknowledges it. The client's bytes follow after that. */
async function receiveRelayed(local: net.Socket, take: Take): Promise<void> {
  local.on('error', () => local.destroy());
  local.resume();
  const [text] = (await once(local, 'data')) as [Buffer];
  local.pause();
  local.write(RECEIVED);
  const { remote, own, ...message } = JSON.parse(String(text)) as SocketMessage &
    Record<'remote' | 'own', SocketAddress>;
  take({ ...message, socket: unreadSocket(withAddresses(local, remote, own)) });
}

/** Wraps a handle in a paused socket, like an accepted socket that was transferred. */
function unreadSocket(handle: object): net.Socket {
  return socketOf(systemNetwork, handle, { allowHalfOpen: true, pauseOnCreate: true, readable: true, writable: true });
}
