/**
 * Makes accepted sockets read into the worker's one read buffer, which saves a buffer and an event per read.
 *
 * Node.js offers this (`onread`) only for sockets that it connects itself, so the handle is wrapped in a new socket.
 * `readerWorks` tests at start whether this version allows that; if not, plain `data` events are used.
 */
import { once } from 'node:events';
import { readSync } from 'node:fs';
import net from 'node:net';
import type { Host } from '../../env/host.ts';
import { clearTimeout, setTimeout } from '../../env/real-time.ts';
import { IS_NODE } from '../../env/runtime.ts';
import { socketFd, socketOf, takeHandle } from './node-internals/handles.ts';
import { decryptInto, decryptNow } from './node-internals/tls-reading.ts';

export interface ByteSink {
  /**
   * Handles buf[start, end), and may write to buf[freeFrom, start). Returns false to stop reading until `resume`; bytes
   * that are already received may still come. `mayWait` promises that the turn will run (Transport.turn).
   */
  onBytes(buf: Buffer, start: number, end: number, freeFrom?: number, mayWait?: boolean): boolean;
  onEnd(): void;
  onClose(): void;
}

/** The maximum size of one read. */
const READ_BYTES = 512 * 1024;
/** The free space at the start of the buffer, for a partial frame from an earlier read. */
const LEAD_BYTES = 64 * 1024;

/** The buffer that all connections of a thread read into. */
export class ReadBuffer {
  private static ofThread: ReadBuffer | null = null;
  readonly whole = Buffer.allocUnsafeSlow(LEAD_BYTES + READ_BYTES);
  readonly capacity = this.whole.subarray(LEAD_BYTES);

  static get(): ReadBuffer {
    return (ReadBuffer.ofThread ??= new ReadBuffer());
  }
}

/** Returns true for a TLS socket. */
export function isEncrypted(socket: net.Socket): boolean {
  return (socket as { encrypted?: boolean }).encrypted === true;
}

/**
 * Reads the bytes that have arrived, without the event loop. Returns their number; 0 also for errors and the end, which
 * the event loop reports.
 */
export function readNow(socket: net.Socket, buf: Buffer): number {
  if (isEncrypted(socket)) return decryptNow(socket, buf);
  const fd = socketFd(socket);
  if (fd < 0) return 0;
  try {
    return readSync(fd, buf, 0, buf.length, null);
  } catch {
    // The usual error is EAGAIN: nothing has arrived.
    return 0;
  }
}

function wrap(handle: object, buffer: Buffer, callback: (bytes: number, buf: Uint8Array) => boolean): net.Socket {
  return socketOf(handle, { onread: { buffer, callback }, allowHalfOpen: true });
}

/**
 * Starts to read a new, paused socket. `makeSink` gets the socket to write to, and returns the receiver of the bytes.
 * If `readBuffer` is null, plain `data` events are used.
 */
export function adoptSocket(
  host: Pick<Host, 'guard'>,
  socket: net.Socket,
  readBuffer: ReadBuffer | null,
  makeSink: (socket: net.Socket) => ByteSink,
): void {
  let sink: ByteSink | null = null;
  let adopted = socket;
  const onRead = host.guard((bytes: number) => sink!.onBytes(readBuffer!.whole, LEAD_BYTES, LEAD_BYTES + bytes), false);
  if (readBuffer !== null && !isEncrypted(socket)) adopted = wrap(takeHandle(socket), readBuffer.capacity, onRead);
  else if (readBuffer === null || !decryptInto(socket, readBuffer.capacity, onRead)) {
    socket.allowHalfOpen = true;
    const onData = host.guard((chunk: Buffer) => sink!.onBytes(chunk, 0, chunk.length), false);
    socket.on('data', (chunk: Buffer) => {
      if (!onData(chunk)) socket.pause();
    });
  }
  sink = makeSink(adopted);
  const target = sink;
  adopted.on(
    'end',
    host.guard(() => target.onEnd(), undefined),
  );
  watchForClose(host, adopted, target);
  adopted.resume();
}

/** Tells `sink` when the socket has closed, also after an error. */
export function watchForClose(host: Pick<Host, 'guard'>, socket: net.Socket, sink: ByteSink): void {
  socket.on(
    'close',
    host.guard(() => sink.onClose(), undefined),
  );
  // These are resets and broken pipes. A 'close' event follows.
  socket.on('error', () => socket.destroy());
}

const TRIAL_TIMEOUT_MS = 10_000;
let outcome: Promise<boolean> | null = null;

/**
 * Tests over the loopback interface whether wrapped handles read into a static buffer; takes a few milliseconds, once.
 */
export function readerWorks(): Promise<boolean> {
  // Bun and Deno imitate Node's handles. They accept a wrapped one, and may then never read from it.
  return (outcome ??= IS_NODE ? tryReader() : Promise.resolve(false));
}

/** Never waits for long: a sandbox may have no loopback interface, and a firewall may drop its packets. */
async function tryReader(): Promise<boolean> {
  const server = net.createServer({ pauseOnConnect: true });
  const sockets: net.Socket[] = [];
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const watch = (socket: net.Socket): net.Socket => {
    sockets.push(socket);
    return socket.on('error', () => resolve(false));
  };
  const timeout = setTimeout(() => resolve(false), TRIAL_TIMEOUT_MS);
  try {
    await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
    const { port } = server.address() as net.AddressInfo;
    watch(net.connect(port, '127.0.0.1')).write('ping');
    const arrived = await Promise.race([once(server, 'connection'), promise]);
    if (typeof arrived === 'boolean') return arrived;
    const buffer = Buffer.alloc(64);
    const wrapped = wrap(takeHandle(arrived[0]), buffer, (bytes, buf) => {
      resolve(buf === buffer && buffer.toString('latin1', 0, bytes) === 'ping');
      return false;
    });
    watch(wrapped).on('close', () => resolve(false));
    wrapped.resume();
    return await promise;
  } catch {
    return false;
  } finally {
    clearTimeout(timeout);
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}
