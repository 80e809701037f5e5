import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';

/** A socket without a network. It records what is written, and the test decides how the input is chunked. */
export class FakeSocket {
  readonly written: Buffer[] = [];
  readonly socket = Object.assign(
    new Duplex({
      read() {},
      write: (chunk, _encoding, done) => {
        this.written.push(chunk);
        done();
      },
    }),
    { setNoDelay() {} },
  ) as unknown as Socket;

  /** Emits `bytes` synchronously, as `data` events of `chunkBytes` each. */
  receive(bytes: Buffer, chunkBytes: number): void {
    for (let at = 0; at < bytes.length; at += chunkBytes)
      this.socket.emit('data', Buffer.from(bytes.subarray(at, at + chunkBytes)));
  }
}
