/**
 * An IPC channel that passes socket descriptors to another thread. Node.js supports this between processes
 * (`subprocess.send`) but has no public API for threads, so this module uses the same native pipe handles. Only Node.js
 * versions that cannot transfer sockets need it, and their handles no longer change.
 */
import type net from 'node:net';
import { systemNetwork } from '../../../env/process-host.ts';
import { missingPart } from './fallbacks.ts';
import { handleOf, socketOf } from './handles.ts';

/** The parts of a pipe handle that are used. */
interface PipeHandle {
  readonly fd: number;
  open(fd: number): number;
  writeUtf8String(request: object, text: string, sent?: object): number;
  /** The socket handle that was received with the last read. */
  pendingHandle?: object | null;
}

const CARRIES_HANDLES = 2;

/**
 * The original sockets whose descriptors now belong to channels. They are kept referenced, because garbage collection
 * would close the descriptors.
 */
const replaced: net.Socket[] = [];

export interface DescriptorChannel {
  readonly socket: net.Socket;
  /** Sends a string together with a socket's descriptor. The socket stays open in this thread. */
  send(text: string, socket: net.Socket): void;
  /** Returns and clears the handle that was received with the last message, or returns null if there is none. */
  takeHandle(): object | null;
}

/**
 * Converts a connected, unread Unix socket into a descriptor-passing channel. Throws if the runtime or the OS does not
 * support that.
 */
export function descriptorChannel(local: net.Socket): DescriptorChannel {
  const plain = handleOf<PipeHandle>(local);
  if (plain?.fd === undefined || plain.open === undefined || plain.writeUtf8String === undefined)
    throw missingPart('the pipe handles', 'to pass connections to the workers');
  const Pipe = plain.constructor as new (kind: number) => PipeHandle;
  const handle = new Pipe(CARRIES_HANDLES);
  const error = handle.open(plain.fd);
  if (error !== 0) throw new Error(`cannot open an IPC pipe to pass sockets to a worker: error ${error}`);
  replaced.push(local);
  const socket = socketOf(systemNetwork, handle, { readable: true, writable: true });
  const write = handle.writeUtf8String;
  return {
    socket,
    send(text, sent) {
      // Let the stream create the write request, whose class is not public, and intercept the native write to attach
      // the handle.
      handle.writeUtf8String = (request, bytes) => write.call(handle, request, bytes, handleOf(sent) ?? undefined);
      socket.write(text);
    },
    takeHandle() {
      const { pendingHandle = null } = handle;
      handle.pendingHandle = null;
      return pendingHandle;
    },
  };
}
