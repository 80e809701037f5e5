/**
 * One connection of the bus: cuts its input into packets, and sends the packets of one turn of the event loop together.
 */
import type { Socket } from 'node:net';
import { isGranted } from '../../../../native-free-shm/system-room.ts';
import { ReceivedBytes } from '../../../resp/received-bytes.ts';
import { PREFIX_BYTES, packetLength, SENDER_END, senderOf } from '../bus/packet-codec.ts';

/** Limits the packets of an unknown node, and the answers that it has not read. Heartbeats are shorter. */
export const STRANGER_BYTES = 1 << 20;

interface PacketSink {
  onPacket(bytes: Buffer): void;
  onEnd(reason: string): void;
  knows(node: string): boolean;
}

/** Starts to read at once. The sink gets views of the input, not copies, and may get `onEnd` more than once. */
export class PacketSocket {
  readonly socket: Socket;
  readonly createdMs = Date.now();
  isUp = false;
  private readonly sink: PacketSink;
  private readonly input = new ReceivedBytes();

  constructor(socket: Socket, sink: PacketSink) {
    this.socket = socket;
    this.sink = sink;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('error', (error) => sink.onEnd(error.message));
    for (const event of ['end', 'close']) socket.on(event, () => sink.onEnd('the connection was closed'));
    socket.resume();
  }

  send(bytes: Buffer): void {
    const { socket } = this;
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    socket.write(bytes);
  }

  close(): void {
    this.socket.uncork();
    this.socket.destroy();
  }

  /**
   * Collects input and passes on whole packets. Memory grows with the bytes that have come, not with the length that a
   * packet claims.
   */
  private receive(chunk: Buffer): void {
    const { input } = this;
    if (!isGranted(() => input.add(chunk)))
      return void this.socket.destroy(new Error('the system has no memory for a packet'));
    while (!this.socket.destroyed) {
      const rest = input.buf.subarray(input.start);
      const bytes = this.bytesToAwait(rest);
      if (bytes < 0) return void this.socket.destroy(new Error('bad length or signature of a packet'));
      if (bytes > rest.length) return;
      input.skip(bytes);
      this.sink.onPacket(rest.subarray(0, bytes));
    }
  }

  /**
   * Returns the length of the next packet, or of the part that decides about it. Returns -1 if the packet is refused.
   */
  private bytesToAwait(bytes: Buffer): number {
    if (bytes.length < PREFIX_BYTES) return PREFIX_BYTES;
    const length = packetLength(bytes);
    if (length <= STRANGER_BYTES) return length;
    if (bytes.length < SENDER_END) return SENDER_END;
    return this.sink.knows(senderOf(bytes)) ? length : -1;
  }
}
