/**
 * Synchronous input and output on a socket, for a thread that cannot return to its event loop. Node.js can read and
 * write a descriptor synchronously, but only poll(2) can wait for one with a timeout.
 */
import { readSync, writeSync } from 'node:fs';
import Denque from 'denque';
import { hasCode } from '../files.ts';
import { libc } from '../libc.ts';
import { isSystemError } from '../thrown.ts';

const [POLLIN, POLLOUT] = [1, 4];
const READ_BYTES = 64 * 1024;
/**
 * A wait polls this often before it sleeps, because waking a core takes longer than most answers. It yields in between,
 * because the peer may be waiting for the same core.
 */
const SPINS = 64;

/** Waits until one of `events` occurs on `fd`, or for `ms`. Returns the events that have occurred. */
type Poll = (fd: number, events: number, ms: number) => number;

let shared: { readonly poll: Poll; readonly yieldCore: () => void; readonly buffer: Buffer } | null | undefined;

function load(): typeof shared {
  const system = libc();
  if (system === null) return null;
  const call = system.foreign<number>('int32', 'poll', ['uint64', 'uint64', 'int32']);
  const words = new Int32Array(new SharedArrayBuffer(8));
  const address = system.addressOf(new Uint8Array(words.buffer));
  // The halves of the second word of struct pollfd are `events` and `revents`. A signal counts as a timeout.
  const poll: Poll = (fd, events, ms) => {
    words[0] = fd;
    words[1] = events;
    return call(address, 1n, ms) > 0 ? words[1] >>> 16 : 0;
  };
  return { poll, yieldCore: system.foreign('int32', 'sched_yield', []), buffer: Buffer.allocUnsafeSlow(READ_BYTES) };
}

/** Returns true if PolledSocket can be used, which requires Linux and `node:ffi`. */
export function canPollSockets(): boolean {
  if (shared === undefined) shared = load();
  return shared !== null;
}

/**
 * Works on the non-blocking descriptor of a `net.Socket`. The socket keeps owning the descriptor, so it must be open
 * during each call.
 */
export class PolledSocket {
  /** True once the peer has closed the connection and all its bytes have been delivered. */
  hasEnded = false;
  private readonly fd: number;
  private readonly onBytes: (buf: Buffer, start: number, end: number) => void;
  private readonly unsent = new Denque<Buffer>();

  /** The bytes that `onBytes` gets are valid only during its call. */
  constructor(fd: number, onBytes: PolledSocket['onBytes']) {
    this.fd = fd;
    this.onBytes = onBytes;
  }

  /** Writes as much as the kernel accepts, and leaves the rest to `poll`. `bytes` must not be modified afterwards. */
  send(bytes: Buffer): void {
    if (this.unsent.push(bytes) === 1) this.flush();
  }

  /** Removes and returns the bytes that the kernel has not accepted yet. */
  takeUnsent(): Buffer[] {
    return this.unsent.splice(0, this.unsent.length) ?? [];
  }

  /** Waits for at most `ms` until it can read or write something, and does so. Returns false if it could not. */
  poll(ms: number): boolean {
    const { poll, yieldCore } = shared!;
    const events = this.unsent.isEmpty() ? POLLIN : POLLIN | POLLOUT;
    let ready = 0;
    for (let left = ms > 0 ? SPINS : 0; ready === 0 && left > 0; left--) {
      yieldCore();
      ready = poll(this.fd, events, 0);
    }
    ready ||= poll(this.fd, events, Math.ceil(ms));
    if ((ready & POLLOUT) !== 0) this.flush();
    // The other events are input, a hang-up and an error, each of which a read reports.
    if ((ready & ~POLLOUT) !== 0) this.read();
    return ready !== 0;
  }

  private flush(): void {
    const { unsent } = this;
    try {
      while (!unsent.isEmpty()) {
        const bytes = unsent.peekFront()!;
        const written = writeSync(this.fd, bytes, 0, Math.min(bytes.length, 2 ** 30));
        unsent.shift();
        if (written < bytes.length) return void unsent.unshift(bytes.subarray(written));
      }
    } catch (error) {
      if (!isSystemError(error)) throw error;
      // After another error the peer has gone, which `read` finds after the peer's last bytes.
      if (!hasCode(error, 'EAGAIN')) unsent.clear();
    }
  }

  private read(): void {
    const { buffer } = shared!;
    let length = 0;
    try {
      length = readSync(this.fd, buffer, 0, buffer.length, null);
    } catch (error) {
      if (!isSystemError(error)) throw error;
      if (hasCode(error, 'EAGAIN')) return;
    }
    if (length === 0) this.hasEnded = true;
    else this.onBytes(buffer, 0, length);
  }
}
