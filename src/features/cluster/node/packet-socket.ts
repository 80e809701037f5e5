/** One connection of the bus: cuts its input into packets, and sends the packets of one turn of the event loop together. */
import type { Socket } from 'node:net';
import { PREFIX_BYTES, packetLength, SENDER_END, senderOf } from '../bus/packet-codec.ts';

/** Limits the packets of an unknown node, and the answers that it has not read. Heartbeats are shorter. */
export const STRANGER_BYTES = 1 << 20;

/** A packet that arrives in tiny pieces must not cost an object for each, so they are joined when their average falls below this. */
const MIN_AVERAGE_CHUNK_BYTES = 4096;
const FREE_CHUNKS = 64;

interface PacketSink {
  onPacket(bytes: Buffer): void;
  onEnd(reason: string): void;
  knows(node: string): boolean;
}

export class PacketSocket {
  readonly socket: Socket;
  readonly createdMs = Date.now();
  isUp = false;
  private readonly sink: PacketSink;
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private neededBytes: number = PREFIX_BYTES;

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

  /** Collects input and passes on whole packets. Memory grows with the bytes that have come, not with the length that a packet claims. */
  private receive(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
    if (this.chunks.length > FREE_CHUNKS + this.chunkBytes / MIN_AVERAGE_CHUNK_BYTES)
      this.chunks = [Buffer.concat(this.chunks)];
    if (this.chunkBytes < this.neededBytes) return;
    let rest = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks);
    while (!this.socket.destroyed) {
      this.neededBytes = this.bytesToAwait(rest);
      if (this.neededBytes < 0) return void this.socket.destroy(new Error('bad length or signature of a packet'));
      if (this.neededBytes > rest.length) break;
      this.sink.onPacket(rest.subarray(0, this.neededBytes));
      rest = rest.subarray(this.neededBytes);
    }
    this.chunkBytes = rest.length;
    this.chunks = rest.length === 0 ? [] : [rest];
  }

  /** Returns the length of the next packet, or of the part that decides about it. Returns -1 if the packet is refused. */
  private bytesToAwait(bytes: Buffer): number {
    if (bytes.length < PREFIX_BYTES) return PREFIX_BYTES;
    const length = packetLength(bytes);
    if (length <= STRANGER_BYTES) return length;
    if (bytes.length < SENDER_END) return SENDER_END;
    return this.sink.knows(senderOf(bytes)) ? length : -1;
  }
}
