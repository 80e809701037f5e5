/** One connection of the bus: cuts its input into packets, and sends the packets of one turn of the event loop together. */
import type { Socket } from 'node:net';
import { PREFIX_BYTES, packetLength } from '../../cluster/bus/packet-codec.ts';

export class PacketSocket {
  readonly socket: Socket;
  readonly createdMs = Date.now();
  isUp = false;
  private readonly onPacket: (bytes: Buffer) => void;
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private neededBytes: number = PREFIX_BYTES;

  constructor(socket: Socket, onPacket: (bytes: Buffer) => void, onEnd: (reason: string) => void) {
    this.socket = socket;
    this.onPacket = onPacket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('error', (error) => onEnd(error.message));
    for (const event of ['end', 'close']) socket.on(event, () => onEnd('the connection was closed'));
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

  /** Memory grows with the bytes that have come, not with the length that a packet claims. */
  private receive(chunk: Buffer): void {
    this.chunks.push(chunk);
    if ((this.chunkBytes += chunk.length) < this.neededBytes) return;
    let rest = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks);
    while (!this.socket.destroyed) {
      this.neededBytes = rest.length < PREFIX_BYTES ? PREFIX_BYTES : packetLength(rest);
      if (this.neededBytes < 0) return void this.socket.destroy(new Error('bad length or signature of a packet'));
      if (this.neededBytes > rest.length) break;
      this.onPacket(rest.subarray(0, this.neededBytes));
      rest = rest.subarray(this.neededBytes);
    }
    this.chunkBytes = rest.length;
    this.chunks = rest.length === 0 ? [] : [rest];
  }
}
