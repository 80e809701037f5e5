/**
 * A local connection that carries sockets to another thread. Node.js has this for processes (`subprocess.send`) and no
 * public way between threads, so this uses the same handles. Only versions that cannot transfer sockets need it; their
 * handles do not change any more.
 */
import type net from 'node:net';
import { missingPart } from './fallbacks.ts';
import { handleOf, socketOf } from './handles.ts';

/** The parts of a pipe handle that are used. */
interface PipeHandle {
  readonly fd: number;
  open(fd: number): number;
  writeUtf8String(request: object, text: string, sent?: object): number;
  /** The handle that came with the last read. */
  pendingHandle?: object | null;
}

const CARRIES_HANDLES = 2;

/** Handles whose descriptors belong to lines now. They must not be collected: that would close them. */
const replaced: net.Socket[] = [];

export interface DescriptorLine {
  readonly socket: net.Socket;
  /** Sends a text with a socket, which stays open here. */
  send(text: string, socket: net.Socket): void;
  /** Returns the handle that came with the last text, and forgets it. */
  takeHandle(): object | null;
}

/** Turns a connected, unread Unix socket into a line. Throws if the runtime or the system cannot. */
export function descriptorLine(local: net.Socket): DescriptorLine {
  const plain = handleOf<PipeHandle>(local);
  if (plain?.fd === undefined || plain.open === undefined || plain.writeUtf8String === undefined)
    throw missingPart('the pipe handles', 'to pass connections to the workers');
  const Pipe = plain.constructor as new (kind: number) => PipeHandle;
  const handle = new Pipe(CARRIES_HANDLES);
  const error = handle.open(plain.fd);
  if (error !== 0) throw new Error(`a local socket cannot carry others: error ${error}`);
  replaced.push(local);
  const socket = socketOf(handle, { readable: true, writable: true });
  const write = handle.writeUtf8String;
  return {
    socket,
    send(text, sent) {
      // The stream creates the write request, because the request's class is not public.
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
