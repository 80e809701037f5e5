/**
 * What the two ends of a connection without TCP say to each other. In one thread they call each other; with `ownThread`
 * a MessagePort lies between them.
 *
 *   program ── ConnectionStream ── ToServer ──► PipeSocket ── Connection
 *                                ◄── ToClient ──
 *
 * Each end may have WINDOW_BYTES on their way, and gets credit for the bytes that the other end has taken. The window
 * does what the kernel's buffers do for a socket: behind it, back-pressure and the limits of a client apply.
 */

export const WINDOW_BYTES = 256 * 1024;
/** Credit is given in steps of at least this size, so that short commands cost no further message. */
export const CREDIT_BYTES = WINDOW_BYTES / 2;

/** The receiver owns `bytes`. After `close` the sender neither sends nor takes anything. */
export type ToClient = { kind: 'bytes'; bytes: Uint8Array } | { kind: 'credit'; bytes: number } | { kind: 'close' };

/** `end` says that the client sends nothing more, but still reads. */
export type ToServer = ToClient | { kind: 'end' };

/** The way from a client to its server. */
export interface ServerLink {
  send(message: ToServer): void;
}

/** Opens a connection. `receive` must not be called from inside the server, or before this function has returned. */
export type OpenLink = (receive: (message: ToClient) => void) => ServerLink;

/** Returns a Buffer over the same memory. A Buffer arrives in another thread as a plain Uint8Array. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
