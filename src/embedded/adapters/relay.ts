import type { Duplex } from 'node:stream';

/** Pipes data in both directions between a client's socket and a server connection, until either side closes. */
export function relay(client: Duplex, server: Duplex): void {
  client.on('error', () => client.destroy()).on('close', () => server.destroy());
  // A destroyed connection emits no 'end'. Send the client its queued replies, and discard its further input.
  server.on('error', () => server.destroy()).on('close', () => client.unpipe().resume().end());
  client.pipe(server).pipe(client);
  client.on('finish', () => client.destroy());
}
