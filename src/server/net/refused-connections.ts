/** Sends an error to a rejected connection and closes it. */
import type net from 'node:net';

export const TOO_MANY = '-ERR max number of clients reached\r\n';

/**
 * Writes `text` and closes the socket. Does not wait for the client to close its side, because that would tie up a file
 * descriptor.
 */
export function closeWith(socket: net.Socket, text: string | Buffer): void {
  socket.on('error', () => socket.destroy());
  socket.write(text, () => socket.destroy());
}

/** Rejects a connection that exceeds maxclients. */
export function refuseTooMany(socket: net.Socket): void {
  closeWith(socket, TOO_MANY);
}
