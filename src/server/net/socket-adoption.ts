/**
 * Receives the input of a socket. Accepted sockets read into the worker's single read buffer, which saves a buffer
 * allocation and an event per read.
 *
 * Node.js supports this (`onread`) only for outgoing sockets, so the native handle is wrapped in a new socket.
 * `readerWorks` probes at startup whether the runtime allows that; if not, `data` events are used.
 */
import { once } from 'node:events';
import { readSync } from 'node:fs';
import type net from 'node:net';
import type { Host, Network } from '../../env/host.ts';
import { IS_NODE } from '../../env/runtime.ts';
import { socketFd, socketOf, takeHandle } from './node-internals/handles.ts';
import { decryptInto, decryptNow } from './node-internals/tls-reading.ts';

export interface ByteSink {
  /**
   * Processes buf[start, end), and may overwrite buf[freeFrom, start). Returns false to pause reading until `resume`;
   * bytes that were already received may still be delivered.
   */
  onBytes(buf: Buffer, start: number, end: number, freeFrom?: number): boolean;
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
 * Reads available bytes synchronously, bypassing the event loop. Returns their number. Also returns 0 on an error or
 * EOF, which the event loop reports later.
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

function wrap(
  network: Network,
  handle: object,
  buffer: Buffer,
  callback: (bytes: number, buf: Uint8Array) => boolean,
): net.Socket {
  return socketOf(network, handle, { onread: { buffer, callback }, allowHalfOpen: true });
}

/**
 * Starts reading from a new, paused socket. `makeSink` receives the socket to write to, and returns the receiver of the
 * input. If `readBuffer` is null, `data` events are used.
 */
export function adoptSocket(
  host: Pick<Host, 'guard' | 'network'>,
  socket: net.Socket,
  readBuffer: ReadBuffer | null,
  makeSink: (socket: net.Socket) => ByteSink,
): void {
  let sink: ByteSink | null = null;
  let adopted = socket;
  const onRead = host.guard((bytes: number) => sink!.onBytes(readBuffer!.whole, LEAD_BYTES, LEAD_BYTES + bytes), false);
  if (readBuffer !== null && !isEncrypted(socket))
    adopted = wrap(host.network, takeHandle(socket), readBuffer.capacity, onRead);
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

/** Calls `sink.onClose` when the socket has closed or failed, possibly twice. */
export function watchForClose(host: Pick<Host, 'guard'>, socket: net.Socket, sink: ByteSink): void {
  const onClose = host.guard(() => sink.onClose(), undefined);
  socket.on('close', onClose);
  // Socket errors are connection resets and broken pipes. The 'close' event follows only at the end of the event loop
  // iteration, and until then a blocked client could still be served an element.
  socket.on('error', () => {
    socket.destroy();
    onClose();
  });
}

const TRIAL_TIMEOUT_MS = 10_000;
const outcomes = new WeakMap<Network, boolean>();

/**
 * Probes over the loopback interface whether a wrapped handle reads into a static buffer. The probe takes a few
 * milliseconds, and its result is cached for each network.
 */
export async function readerWorks(host: Host): Promise<boolean> {
  // Skip the probe on Bun and Deno, which only emulate Node's handles: they accept a wrapped handle, but may never read
  // from it.
  const outcome = outcomes.get(host.network) ?? (IS_NODE && (await tryReader(host)));
  outcomes.set(host.network, outcome);
  return outcome;
}

/**
 * Runs the probe with a timeout, because a sandbox may have no loopback interface, and a firewall may drop its packets.
 */
async function tryReader(host: Host): Promise<boolean> {
  const { network } = host;
  const server = network.createServer({ pauseOnConnect: true });
  const sockets: net.Socket[] = [];
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const watch = (socket: net.Socket): net.Socket => {
    sockets.push(socket);
    return socket.on('error', () => resolve(false));
  };
  const timeout = host.after(TRIAL_TIMEOUT_MS, () => resolve(false));
  try {
    await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
    const { port } = server.address() as net.AddressInfo;
    watch(network.connect({ host: '127.0.0.1', port })).write('ping');
    const arrived = await Promise.race([once(server, 'connection'), promise]);
    if (typeof arrived === 'boolean') return arrived;
    const buffer = Buffer.alloc(64);
    const wrapped = wrap(network, takeHandle(arrived[0]), buffer, (bytes, buf) => {
      resolve(buf === buffer && buffer.toString('latin1', 0, bytes) === 'ping');
      return false;
    });
    watch(wrapped).on('close', () => resolve(false));
    wrapped.resume();
    return await promise;
  } catch {
    return false;
  } finally {
    timeout.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  }
}
