/**
 * Makes a TLS socket decrypt directly into the worker's read buffer. Node.js supports this (`onread`) only for outgoing
 * sockets, so this module sets the private fields that store the buffer and the callback. On versions without those
 * fields, `data` events are used.
 */
import { readSync } from 'node:fs';
import net from 'node:net';
import { fallbacksInUse } from './fallbacks.ts';
import { handleOf } from './handles.ts';

interface TlsHandle {
  readonly fd: number;
  useUserBuffer(buffer: Buffer): void;
  /** Decrypts bytes that were read elsewhere. */
  receive(bytes: Uint8Array): void;
}

/**
 * The private symbols under which a socket stores its read buffer and its read callback. They are looked up on the
 * first TLS connection.
 */
let keys: (symbol | undefined)[] | null = null;

function readingKeys(): (symbol | undefined)[] {
  return (keys ??= ['kBuffer', 'kBufferCb'].map((name) =>
    Object.getOwnPropertySymbols(new net.Socket()).find((symbol) => symbol.description === name),
  ));
}

/** The destination buffer and fill level of the running `decryptNow` call, or null outside of one. */
let taken: { buf: Buffer; end: number } | null = null;
/** The maximum size of a TLS record. */
const RECORD_BYTES = 16 * 1024;
let record: Buffer | null = null;
let cipherBytes: Buffer | null = null;

function fieldsOf(socket: net.Socket): Record<symbol, unknown> {
  return socket as unknown as Record<symbol, unknown>;
}

/**
 * Makes the socket decrypt into `buffer` and call `onBytes`. Returns false if this version of Node.js does not allow
 * it.
 */
export function decryptInto(socket: net.Socket, buffer: Buffer, onBytes: (bytes: number) => boolean): boolean {
  const fields = fieldsOf(socket);
  const handle = handleOf<TlsHandle>(socket);
  const [bufferKey, callbackKey] = readingKeys();
  if (bufferKey === undefined || callbackKey === undefined || !handle?.useUserBuffer || !handle.receive) {
    if (!socket.destroyed) fallbacksInUse.add('tls-data-events');
    return false;
  }
  fields[bufferKey] = buffer;
  fields[callbackKey] = (bytes: number): boolean => {
    if (taken === null) return onBytes(bytes);
    taken.end += record!.copy(taken.buf, taken.end, 0, bytes);
    return true;
  };
  handle.useUserBuffer(buffer);
  return true;
}

/**
 * Reads and decrypts available bytes synchronously, bypassing the event loop. Returns the number of bytes stored in
 * `buf`. The worker's read buffer is not modified, because it contains the arguments of the running command.
 */
export function decryptNow(socket: net.Socket, buf: Buffer): number {
  const handle = handleOf(socket) as TlsHandle | null;
  // Only `decryptInto` sets this field, after it has checked the handle.
  const readBuffer = fieldsOf(socket)[readingKeys()[0]!];
  if (handle === null || !Buffer.isBuffer(readBuffer)) return 0;
  cipherBytes ??= Buffer.allocUnsafeSlow(buf.length);
  record ??= Buffer.allocUnsafeSlow(RECORD_BYTES);
  let bytes: number;
  try {
    bytes = readSync(handle.fd, cipherBytes, 0, Math.min(buf.length, cipherBytes.length), null);
  } catch {
    // The usual error is EAGAIN: nothing has arrived.
    return 0;
  }
  if (bytes === 0) return 0;
  taken = { buf, end: 0 };
  handle.useUserBuffer(record);
  handle.receive(cipherBytes.subarray(0, bytes));
  handle.useUserBuffer(readBuffer);
  const { end } = taken;
  taken = null;
  return end;
}
