/**
 * Writes to the handle behind a socket, without Node's stream layer.
 *
 * Handles are not public and differ between versions of Node.js. Up to some 26.x the caller makes a request object,
 * whose class is not exported either. Later versions make the request themselves, but only if the kernel does not take
 * all bytes at once. The first write of a thread goes through the stream and shows which version this is (`learnFrom`).
 * With any other kind of handle, `writeDirectly` stays null.
 */
import type { Socket } from 'node:net';
import { fallbacksInUse } from './fallbacks.ts';
import { handleOf } from './handles.ts';

/** A write in progress. Its bytes must stay referenced until `oncomplete` is called. */
export interface WriteRequest {
  oncomplete: ((this: WriteRequest, status: number) => void) | null;
  buffer: Uint8Array | null;
  /** The result of a write that ended before `oncomplete` was set. Only newer versions of Node.js have it. */
  writeStatus?: number | null;
}

interface CallerMadeRequest extends WriteRequest {
  /** Returns -1 until the handle uses the request, which it does for a write that the kernel did not finish at once. */
  getAsyncId(): number;
}

/** The parts of a TCP or pipe handle that are used. */
export interface WriteHandle {
  /** Returns 0 or an error number; newer versions return the request of a write in progress. */
  writeBuffer(request: CallerMadeRequest | null, bytes: Uint8Array): number | WriteRequest;
  readonly writeQueueSize: number;
}

/** Returns 0 if the kernel took all bytes, an error number below 0, or the request of a write in progress. */
type Write = (handle: WriteHandle, bytes: Uint8Array) => number | WriteRequest;

/**
 * The function that writes to a handle, or null until the first write has shown how this version of Node.js does it.
 */
export let writeDirectly: Write | null = null;

/** Returns the socket's handle, or null if it is closed or must be written through its stream. */
export function writeHandleOf(socket: Socket): WriteHandle | null {
  const handle = handleOf<WriteHandle>(socket);
  if (typeof handle?.writeBuffer === 'function' && typeof handle.writeQueueSize === 'number')
    return handle as WriteHandle;
  if (!socket.destroyed) fallbacksInUse.add('stream-writes');
  return null;
}

/** Works like `writeHandleOf` for the socket that carries a TLS socket. */
export function writeHandleBelow(socket: Socket): WriteHandle | null {
  const parent = (socket as { _parent?: Socket | null })._parent;
  if (parent) return writeHandleOf(parent);
  fallbacksInUse.add('stream-writes');
  return null;
}

/** Watches the next write of the stream layer to this handle. */
export function learnFrom(handle: WriteHandle): void {
  const plain = handle.writeBuffer;
  handle.writeBuffer = function learning(this: WriteHandle, request, bytes) {
    handle.writeBuffer = plain;
    writeDirectly =
      request === null
        ? writeWithHandlesRequest
        : withCallersRequest(request.constructor as new () => CallerMadeRequest);
    return plain.call(this, request, bytes);
  };
}

const writeWithHandlesRequest: Write = (handle, bytes) => handle.writeBuffer(null, bytes);

/** Reuses a request that the handle did not need: one is nearly always enough for the whole thread. */
function withCallersRequest(RequestClass: new () => CallerMadeRequest): Write {
  let spare: CallerMadeRequest | null = null;
  return (handle, bytes) => {
    const request = spare ?? new RequestClass();
    spare = null;
    const error = handle.writeBuffer(request, bytes) as number;
    if (error === 0 && request.getAsyncId() !== -1) return request;
    spare = request;
    return error;
  };
}
