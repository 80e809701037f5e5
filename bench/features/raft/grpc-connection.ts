/**
 * A minimal gRPC client on a raw socket, for small messages and one call at a time. With node:http2, each call would
 * cost the load generator about 100 µs and take that CPU time away from etcd.
 */
import { once } from 'node:events';
import net from 'node:net';

const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 };
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 };
const HEAD_BYTES = 9;
const MESSAGE_HEAD_BYTES = 5;
const FIRST_DYNAMIC_INDEX = 62;
const NOTHING = Buffer.alloc(0);

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + payload.length);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(payload, HEAD_BYTES);
  return bytes;
}

/** Prefixes a string of up to 126 bytes with its length in one byte, which is valid in both HPACK and protobuf. */
export const withLength = (text: string): string => String.fromCharCode(text.length) + text;

export class GrpcConnection {
  private readonly socket: net.Socket;
  /** The values in HPACK's dynamic table, newest first. */
  private readonly sentValues: string[] = [];
  private stream = -1;
  private unread: Buffer = NOTHING;
  private message: Buffer | null = null;
  private waiting: PromiseWithResolvers<Buffer> | null = null;

  private constructor(socket: net.Socket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => this.read(chunk));
    socket.on('error', () => {});
    socket.on('close', () => this.waiting?.reject(new Error('connection closed')));
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    socket.write(frame(FRAME.settings, 0, 0, NOTHING));
    socket.write(frame(FRAME.windowUpdate, 0, 0, Buffer.of(0x7f, 0, 0, 0)));
  }

  static async connect(port: number): Promise<GrpcConnection> {
    const socket = net.connect({ port, host: '127.0.0.1', noDelay: true });
    await once(socket, 'connect');
    return new GrpcConnection(socket);
  }

  /**
   * Makes a unary call and resolves with the response message. `message` is the encoded protobuf request as a latin1
   * string.
   */
  call(path: string, message: string): Promise<Buffer> {
    if (this.socket.destroyed) return Promise.reject(new Error('connection closed'));
    const postByHttp = '\x83\x86';
    const target = this.header(':path', path) + this.header(':authority', 'localhost');
    const headers =
      postByHttp + target + this.header('content-type', 'application/grpc') + this.header('te', 'trailers');
    this.stream += 2;
    this.message = null;
    this.waiting = Promise.withResolvers();
    this.socket.write(
      Buffer.concat([
        frame(FRAME.headers, FLAG.endHeaders, this.stream, Buffer.from(headers, 'latin1')),
        frame(FRAME.data, FLAG.endStream, this.stream, Buffer.from(`\0\0\0\0${withLength(message)}`, 'latin1')),
      ]),
    );
    return this.waiting.promise;
  }

  private header(name: string, value: string): string {
    const index = this.sentValues.indexOf(value);
    if (index >= 0) return String.fromCharCode(0x80 | (FIRST_DYNAMIC_INDEX + index));
    this.sentValues.unshift(value);
    return `\x40${withLength(name)}${withLength(value)}`;
  }

  private read(chunk: Buffer): void {
    let bytes = this.unread.length === 0 ? chunk : Buffer.concat([this.unread, chunk]);
    while (bytes.length >= HEAD_BYTES) {
      const end = HEAD_BYTES + bytes.readUIntBE(0, 3);
      if (end > bytes.length) break;
      this.onFrame(bytes[3], bytes[4], bytes.readUInt32BE(5), bytes.subarray(HEAD_BYTES, end));
      bytes = bytes.subarray(end);
    }
    this.unread = bytes;
  }

  private onFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    if ((type === FRAME.settings || type === FRAME.ping) && (flags & FLAG.ack) === 0)
      this.socket.write(frame(type, FLAG.ack, 0, type === FRAME.ping ? payload : NOTHING));
    if (stream !== this.stream) return;
    if (type === FRAME.data) this.message ??= payload.subarray(MESSAGE_HEAD_BYTES);
    else if (type === FRAME.reset || (type === FRAME.headers && (flags & FLAG.endStream) !== 0)) {
      // A failed call ends its stream without a response message.
      if (this.message === null) this.waiting?.reject(new Error('the gRPC call failed'));
      else this.waiting?.resolve(this.message);
    }
  }

  close(): void {
    this.socket.destroy();
  }
}
