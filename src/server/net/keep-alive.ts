/** TCP keepalive, which detects a peer whose machine or network has gone without closing the connection. */
import type { Socket } from 'node:net';

const PROBES = 3;
/** Linux rejects a longer time. */
const MAX_IDLE_SECONDS = 32_767;

/** The idle time of the links that Skein opens to other servers. redis-cli uses the same. */
export const LINK_IDLE_SECONDS = 15;

/**
 * Probes the peer after `seconds` without traffic and, as Redis does, closes the connection if it answers no probe for
 * as long again. 0 leaves keepalive off.
 */
export function keepAlive(socket: Socket, seconds: number): void {
  if (seconds === 0) return;
  const idle = Math.min(seconds, MAX_IDLE_SECONDS);
  socket.setKeepAlive(true, idle * 1000, Math.max(Math.floor(idle / PROBES), 1) * 1000, PROBES);
}
