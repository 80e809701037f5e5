/**
 * Binds a Unix socket and listens in separate steps, so that permissions can be set in between. Node.js has no public
 * API for that, and a worker thread cannot change the umask.
 */
import net from 'node:net';
import { errnoText } from '../../../env/files.ts';
import { missingPart } from './fallbacks.ts';

interface SocketHandle {
  close(): void;
}

/**
 * The internals with which Node's cluster module binds and listens. `_createServerHandle` returns a negative errno on
 * failure.
 */
interface NetInternals {
  _createServerHandle?(path: string, port: -1, addressType: -1): SocketHandle | number;
}
interface ServerInternals {
  _handle?: SocketHandle;
  _listen2?(path: string, port: -1, addressType: -1): void;
}

/**
 * Binds to `path`, calls `prepare`, and only then listens. Throws if the runtime lacks the internals, or if a step
 * fails.
 */
export function listenInTwoSteps(server: net.Server, path: string, prepare: () => void): void {
  const [library, internals] = [net as NetInternals, server as ServerInternals];
  if (library._createServerHandle === undefined || internals._listen2 === undefined)
    throw missingPart('_createServerHandle or _listen2', 'for unixsocketperm and unixsocketgroup');
  const handle = library._createServerHandle(path, -1, -1);
  if (typeof handle === 'number') throw new Error(`bind: ${errnoText(handle)}`);
  try {
    prepare();
  } catch (error) {
    handle.close();
    throw error;
  }
  internals._handle = handle;
  internals._listen2(path, -1, -1);
}
