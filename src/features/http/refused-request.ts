/**
 * Responds to the first request on a connection that the server rejects. This runs on the acceptor, without node:http.
 */
import type { Socket } from 'node:net';
import { closeWith, TOO_MANY } from '../../server/net/refused-connections.ts';

const MAX_HEAD_BYTES = 16 * 1024;
const LIVENESS = /^(GET|HEAD) \/healthz[ /?]/;

/**
 * Implements FeaturePort.refuse. Reads all headers before responding, because closing a socket with unread data resets
 * the connection.
 */
export function refuseHttp(socket: Socket, reply: string): void {
  let head = '';
  const read = (chunk: Buffer): void => {
    head += chunk.toString('latin1');
    if (head.length < MAX_HEAD_BYTES && !head.includes('\r\n\r\n', head.length - chunk.length - 3)) return;
    socket.off('data', read).pause();
    closeWith(socket, responseTo(head, reply));
  };
  socket.on('data', read);
  socket.on('end', () => socket.destroySoon());
  socket.on('error', () => socket.destroy());
  socket.resume();
}

/**
 * Returns a 503 response, except for a liveness probe rejected by `maxclients`, which gets 200: the server is alive,
 * and a restart would only disconnect all clients.
 */
function responseTo(head: string, reply: string): string {
  const [status, type, body] =
    reply === TOO_MANY && LIVENESS.test(head)
      ? ['200 OK', 'text/plain', 'ok\n']
      : ['503 Service Unavailable', 'application/json', JSON.stringify({ error: reply.slice(1, -2) })];
  const lines = [`HTTP/1.1 ${status}`, `Content-Type: ${type}`, 'Connection: close', `Content-Length: ${body.length}`];
  return `${lines.join('\r\n')}\r\n\r\n${head.startsWith('HEAD ') ? '' : body}`;
}
