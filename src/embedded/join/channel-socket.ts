import type net from 'node:net';
import type { Channel, Channels } from '../attach/channels.ts';

/** Relays bytes between a channel and a socket, in both directions, until either closes. */
export function relayChannel(channels: Channels, channel: Channel, socket: net.Socket): void {
  let isSending = false;
  channel.listener = {
    onBytes: (buf, start, end) => socket.write(Buffer.from(buf.subarray(start, end))),
    onSent() {
      isSending = false;
      if (socket.closed) channels.close(channel);
      else socket.resume();
    },
    onHalfClosed: () => socket.end(),
    onClosed: () => socket.destroy(),
  };
  socket.on('data', (bytes: Buffer) => {
    isSending = !channels.send(channel, bytes, 0, bytes.length);
    if (isSending) socket.pause();
  });
  // Ignore socket errors. 'close' follows and closes the channel, and the channel's other end handles the disconnect.
  socket.on('error', () => {});
  socket.on('close', () => {
    if (!isSending) channels.close(channel);
  });
}
