/**
 * Writes directly to a socket's native handle, bypassing Node's stream layer.
 *
 * Handles are private and differ between Node.js versions. Up to some 26.x release, the caller creates a write request
 * object, whose class is not exported either. Later versions create the request themselves, and only if the kernel does
 * not accept all bytes immediately. A thread's first write goes through the stream layer to detect which convention
 * applies (`detectWriteApi`). With any other kind of handle, `writeDirectly` stays null.
 */
import type { Socket } from 'node:net';
import { fallbacksInUse } from './fallbacks.ts';
import { handleOf } from './handles.ts';

/** A write in progress. Its bytes must stay referenced until `oncomplete` is called. */
export interface WriteRequest {
  oncomplete: ((this: WriteRequest, status: number) => void) | null;
  buffer: Uint8Array | null;
  /** The result of a write that completed before `oncomplete` was set. Only newer versions of Node.js set it. */
  writeStatus?: number | null;
}

interface CallerMadeRequest extends WriteRequest {
  /**
   * Returns -1 until the handle uses the request, which it does only for a write that did not complete synchronously.
   */
  getAsyncId(): number;
}

/** The parts of a TCP or pipe handle that are used. */
export interface WriteHandle {
  /** Returns 0 or an error number; newer versions return the request of a write in progress. */
  writeBuffer(request: CallerMadeRequest | null, bytes: Uint8Array): number | WriteRequest;
  readonly writeQueueSize: number;
}

/** Returns 0 if the kernel accepted all bytes, a negative errno on failure, or the request of a write in progress. */
type Write = (handle: WriteHandle, bytes: Uint8Array) => number | WriteRequest;

/**
 * The function that writes directly to a handle, or null until `detectWriteApi` has observed the thread's first write.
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

/** Like `writeHandleOf`, for the socket underlying a TLS socket. */
export function writeHandleBelow(socket: Socket): WriteHandle | null {
  const parent = (socket as { _parent?: Socket | null })._parent;
  if (parent) return writeHandleOf(parent);
  fallbacksInUse.add('stream-writes');
  return null;
}

/**
 * Intercepts the stream layer's next write to this handle, and sets `writeDirectly` to match the calling convention
 * observed.
 */
export function detectWriteApi(handle: WriteHandle): void {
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

/**
 * Returns the write function for versions in which the caller creates the request. A request that a synchronous write
 * did not use is reused, so one is almost always enough for the whole thread.
 */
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

/**
 * Keeps the socket readable after a write through its stream has failed with one of `codes`, which would otherwise
 * destroy the socket. That write and all later writes are discarded.
 */
export function discardWritesAfter(socket: Socket, codes: readonly string[]): void {
  // `_write` and `_writev` are safe to rely on: they are documented for subclasses of streams.
  const { _write: write, _writev: writev } = socket;
  let hasFailed = false;
  const filtered = (done: (error?: Error | null) => void) => (error?: NodeJS.ErrnoException | null) => {
    hasFailed = error?.code !== undefined && codes.includes(error.code);
    done(hasFailed ? null : error);
  };
  socket._write = (chunk, encoding, done) => (hasFailed ? done() : write.call(socket, chunk, encoding, filtered(done)));
  if (writev) socket._writev = (chunks, done) => (hasFailed ? done() : writev.call(socket, chunks, filtered(done)));
}
