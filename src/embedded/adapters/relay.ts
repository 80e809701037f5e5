import type { Duplex } from 'node:stream';

/** Passes the bytes of a client's socket to a connection with the server, and back, until one of them ends. */
export function relay(client: Duplex, server: Duplex): void {
  client.on('error', () => client.destroy()).on('close', () => server.destroy());
  server.on('error', () => client.destroy());
  client.pipe(server).pipe(client);
  client.on('finish', () => client.destroy());
}
