/** Access to a socket's native handle, which contains the file descriptor and can be attached to a new socket. */
import type net from 'node:net';
import type { Network } from '../../../env/host.ts';
import { fallbacksInUse, missingPart } from './fallbacks.ts';

interface HandleOwner {
  _handle?: object | null;
}

/** Returns the handle, or null if the socket is closed or the runtime has none. Any member of it may be missing. */
export function handleOf<Handle>(socket: net.Socket): Partial<Handle> | null {
  return (socket as HandleOwner)._handle ?? null;
}

/** Returns the file descriptor of a socket, or -1 if the socket is closed or the runtime does not expose it. */
export function socketFd(socket: net.Socket): number {
  const fd = handleOf<{ fd: number }>(socket)?.fd ?? -1;
  if (fd < 0 && !socket.destroyed) fallbacksInUse.add('no-descriptors');
  return fd;
}

/**
 * Detaches and returns a socket's native handle, and destroys the socket object. Throws if the socket has no handle.
 */
export function takeHandle(socket: net.Socket): object {
  const handle = handleOf(socket);
  if (handle === null)
    throw socket.destroyed
      ? new Error('the socket is destroyed and has no handle')
      : missingPart('the handles', 'to pass sockets on');
  (socket as HandleOwner)._handle = null;
  socket.destroy();
  return handle;
}

/** Works like `takeHandle` for a socket that is being read. The handle can then be posted to another thread. */
export function releaseHandle(socket: net.Socket): object {
  const handle = takeHandle(socket) as { readStop(): void };
  handle.readStop();
  return handle;
}

/** Returns a new socket for a handle. With `pauseOnCreate` it does not read yet. */
export function socketOf(
  network: Network,
  handle: object,
  options: net.SocketConstructorOpts & { pauseOnCreate?: boolean },
): net.Socket {
  return network.createSocket({ handle, ...options } as net.SocketConstructorOpts);
}

/**
 * Calls `run` before the socket closes its descriptor. The `close` event would be too late, because it is emitted
 * afterwards.
 */
export function beforeDestroy(socket: net.Socket, run: () => void): void {
  // `_destroy` is safe to rely on: it is documented for subclasses of streams.
  const destroy = socket._destroy;
  socket._destroy = (error, done) => {
    run();
    destroy.call(socket, error, done);
  };
}
