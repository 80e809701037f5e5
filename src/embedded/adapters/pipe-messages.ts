/**
 * The messages between the two ends of an in-process connection. On one thread they are passed by function calls; with
 * `ownThread` they are sent over a MessagePort.
 *
 *   application ── ConnectionStream ── ToServer ──► PipeSocket ── Connection
 *                                    ◄── ToClient ──
 *
 * Flow control is credit-based: each end may have WINDOW_BYTES in flight, and receives credit for the bytes that the
 * other end has consumed. The window plays the role of a socket's kernel buffers: once it is full, backpressure and the
 * client's buffer limits apply.
 */

export const WINDOW_BYTES = 256 * 1024;
/** Credit is returned in amounts of at least this size, so that short commands need no extra message. */
export const CREDIT_BYTES = WINDOW_BYTES / 2;

/** The receiver takes ownership of `bytes`. After `close`, the sender neither sends nor accepts any message. */
export type ToClient = { kind: 'bytes'; bytes: Uint8Array } | { kind: 'credit'; bytes: number } | { kind: 'close' };

/**
 * `end` is a half-close: the client sends nothing more, but still reads. After `close`, the commands that were sent
 * still run, as for a socket. `cancel` closes the connection and discards them.
 */
export type ToServer = ToClient | { kind: 'end' } | { kind: 'cancel' };

/** The client's handle for sending messages to the server. */
export interface ServerLink {
  send(message: ToServer): void;
}

/**
 * Opens a connection. `receive` must not be called on the server's call stack, or before this function has returned.
 */
export type OpenLink = (receive: (message: ToClient) => void) => ServerLink;

/**
 * Returns a Buffer view of the same memory. A Buffer that is posted to another thread arrives as a plain Uint8Array.
 */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
