/**
 * The protocol of the console's WebSocket, shared by the page and the server. Each console line has its own WebSocket,
 * because a browser opens only six HTTP/1.1 connections to a host, and a blocked command would occupy one of them.
 *
 *   handshake   The subprotocols are PROTOCOL, and the Basic credentials in base64url without padding. A page cannot
 *               set the Authorization header of a handshake, and a URL would appear in the logs of proxies.
 *   page        The first message contains the commands, as for `/pipeline`. A second one cancels a blocked command.
 *   server      A binary message contains complete RESP2 replies, and a text message the reason why the commands are
 *               refused. After a cancellation, the server sends the replies of the commands that have run, and closes
 *               the WebSocket.
 */

export const CONSOLE_PATH = '/console';
export const PROTOCOL = 'skein-console';
/** The maximum size of the first message. */
export const MAX_MESSAGE_BYTES = 60_000;
