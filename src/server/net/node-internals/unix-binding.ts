/** Node.js has no public call that binds a Unix socket without listening, and a worker cannot change the umask. */
import net from 'node:net';
import { errnoText } from '../../../env/files.ts';
import { missingPart } from './fallbacks.ts';

interface SocketHandle {
  close(): void;
}

/**
 * Node's cluster module binds and listens with these members. The first returns a negative error number if it fails.
 */
interface NetInternals {
  _createServerHandle?(path: string, port: -1, addressType: -1): SocketHandle | number;
}
interface ServerInternals {
  _handle?: SocketHandle;
  _listen2?(path: string, port: -1, addressType: -1): void;
}

/** Binds to `path`, calls `prepare`, and only then listens. Throws if the runtime cannot, or if a step fails. */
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
