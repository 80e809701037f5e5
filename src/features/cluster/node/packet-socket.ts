/**
 * One cluster bus connection: splits its input into packets, and corks the socket so that the packets of one event loop
 * turn are sent together.
 */
import type { Socket } from 'node:net';
import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { ReceivedBytes } from '../../../resp/received-bytes.ts';
import { PREFIX_BYTES, packetLength, SENDER_END, senderOf } from '../bus/packet-codec.ts';

/**
 * Limit on the packet size of an unknown node, and on the replies that such a node leaves unread. Heartbeats are always
 * smaller.
 */
export const MAX_UNIDENTIFIED_BYTES = 1 << 20;

interface PacketSink {
  onPacket(bytes: Buffer): void;
  onEnd(reason: string): void;
  knows(node: string): boolean;
}

/**
 * Starts reading immediately. The sink receives views of the input buffer, not copies, and its `onEnd` may be called
 * more than once.
 */
export class PacketSocket {
  readonly socket: Socket;
  /** In Unix ms. */
  readonly createdMs: number;
  isUp = false;
  private readonly sink: PacketSink;
  private readonly input = new ReceivedBytes();

  constructor(socket: Socket, createdMs: number, sink: PacketSink) {
    this.createdMs = createdMs;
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
   * Buffers input and passes complete packets to the sink. The buffer grows with the bytes actually received, not with
   * the length that a packet declares.
   */
  private receive(chunk: Buffer): void {
    const { input } = this;
    if (!tryAllocate(() => input.add(chunk)))
      return void this.socket.destroy(new Error('out of memory while receiving a packet'));
    while (!this.socket.destroyed) {
      const rest = input.buf.subarray(input.start);
      const bytes = this.bytesToAwait(rest);
      if (bytes < 0) return void this.socket.destroy(new Error('invalid packet length or signature'));
      if (bytes > rest.length) return;
      input.skip(bytes);
      this.sink.onPacket(rest.subarray(0, bytes));
    }
  }

  /**
   * Returns the length of the next packet or, if too few bytes have arrived to validate that length, the number of
   * bytes needed to do so. Returns -1 if the packet is rejected.
   */
  private bytesToAwait(bytes: Buffer): number {
    if (bytes.length < PREFIX_BYTES) return PREFIX_BYTES;
    const length = packetLength(bytes);
    if (length <= MAX_UNIDENTIFIED_BYTES) return length;
    if (bytes.length < SENDER_END) return SENDER_END;
    return this.sink.knows(senderOf(bytes)) ? length : -1;
  }
}
