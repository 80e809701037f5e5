/**
 * Lets a TLS socket decrypt into the worker's read buffer. Node.js has this only for sockets that it connects itself
 * (`onread`), so the fields are set in which it keeps buffer and function. Where a version has no such fields, plain
 * `data` events are used.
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

/** The keys of a socket's read buffer and of its callback. They are looked up for the first TLS connection. */
let keys: (symbol | undefined)[] | null = null;

function readingKeys(): (symbol | undefined)[] {
  return (keys ??= ['kBuffer', 'kBufferCb'].map((name) =>
    Object.getOwnPropertySymbols(new net.Socket()).find((symbol) => symbol.description === name),
  ));
}

/** What `decryptNow` has read so far. */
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
 * Reads and decrypts the bytes that have arrived, without the event loop. Returns the number of bytes in `buf`. The
 * read buffer stays as it is: the command that is running has its arguments there.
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
