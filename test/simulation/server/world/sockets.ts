/** The sockets and servers of `node:net`, as far as Skein uses them, on the simulated network. */
import { EventEmitter } from 'node:events';
import type net from 'node:net';
import { Duplex } from 'node:stream';
import type { Network as HostNetwork } from '../../../../src/env/host.ts';
import { systemError } from './disk.ts';
import type { Endpoint, Network } from './network.ts';
import type { EventLoop } from './scheduler.ts';

const READ_BYTES = 64 * 1024;

interface SocketOptions {
  readonly allowHalfOpen?: boolean;
  readonly onread?: net.OnReadOpts;
  readonly pauseOnCreate?: boolean;
}

export class SimulatedSocket extends Duplex {
  /** The name is that of Node.js, because the server takes the handle out of a socket to move the connection. */
  _handle: Endpoint | null;
  connecting: boolean;
  bytesRead = 0;
  bytesWritten = 0;
  /** The thread that owns the socket. */
  loop: EventLoop;
  private readonly network: Network;
  private readonly onread: net.OnReadOpts | undefined;
  private isReading = false;
  private isPollDue = false;
  private cancelTimeout = (): void => {};
  private hasPushedEnd = false;
  /** Continues a write or a shutdown that waits for the connection or for the window. */
  private waitingWrite: (() => void) | null = null;

  constructor(network: Network, loop: EventLoop, handle: Endpoint, options: SocketOptions) {
    super({ allowHalfOpen: options.allowHalfOpen === true });
    this.network = network;
    this.loop = loop;
    this._handle = handle;
    this.onread = options.onread;
    this.connecting = !handle.isConnected;
    handle.onChange = this.pollSoon;
    if (options.pauseOnCreate) this.pause();
    else this.read(0);
  }

  get remoteAddress(): string | undefined {
    return this._handle?.remote.ip;
  }

  get remotePort(): number | undefined {
    return this._handle?.remote.port;
  }

  get localAddress(): string | undefined {
    return this._handle?.local.ip;
  }

  get localPort(): number | undefined {
    return this._handle?.local.port;
  }

  setKeepAlive(isOn: boolean, delayMs = 0): this {
    if (isOn && delayMs > 0) this._handle?.keepAlive(delayMs);
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  /** Calls `onIdle` once, when no byte has moved for between `ms` and twice as long. */
  setTimeout(ms: number, onIdle: () => void): this {
    const bytes = this.bytesRead + this.bytesWritten;
    this.cancelTimeout = this.loop.after(ms, () =>
      this.bytesRead + this.bytesWritten === bytes ? onIdle() : this.setTimeout(ms, onIdle),
    );
    return this;
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  resetAndDestroy(): this {
    this._handle?.close(true);
    return this.destroy();
  }

  override pause(): this {
    if (this.onread !== undefined) this.isReading = false;
    return super.pause();
  }

  override resume(): this {
    if (this.onread !== undefined) this._read();
    return super.resume();
  }

  override _read(): void {
    this.isReading = true;
    this.pollSoon();
  }

  override _write(bytes: Buffer, encoding: BufferEncoding, done: (error?: Error) => void): void {
    const handle = this._handle;
    if (this.connecting) return void (this.waitingWrite = () => this._write(bytes, encoding, done));
    if (handle === null || handle.error !== null) return done(systemError('EPIPE', 'write'));
    this.bytesWritten += bytes.length;
    handle.write(bytes);
    if (handle.hasWindow) done();
    else this.waitingWrite = () => done(handle.error ?? undefined);
  }

  override _writev(chunks: { chunk: Buffer }[], done: (error?: Error) => void): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), 'latin1', done);
  }

  override _final(done: () => void): void {
    if (this.connecting) return void (this.waitingWrite = () => this._final(done));
    this._handle?.shutDown();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.cancelTimeout();
    this._handle?.close();
    this._handle = null;
    this.connecting = false;
    // As in Node.js, `close` is emitted in a later phase of the event loop.
    if (error === null) this.loop.post(() => done(null));
    else done(error);
  }

  private readonly pollSoon = (): void => {
    if (this.isPollDue) return;
    this.isPollDue = true;
    const { loop } = this;
    loop.post(() => {
      this.isPollDue = false;
      if (this.loop === loop) this.poll();
      else this.pollSoon();
    });
  };

  private poll(): void {
    const handle = this._handle;
    if (handle === null) return;
    if (this.connecting) {
      if (handle.error !== null) return void this.destroy(handle.error);
      if (!handle.isConnected) return;
      this.connecting = false;
      this.emit('connect');
    }
    const { waitingWrite } = this;
    if (waitingWrite !== null && (handle.hasWindow || handle.error !== null)) {
      this.waitingWrite = null;
      waitingWrite();
    }
    if (this.isReading && this._handle === handle) this.receive(handle);
  }

  private receive(handle: Endpoint): void {
    if (handle.hasInput) {
      this.deliver(handle);
      return this.pollSoon();
    }
    if (handle.error === null && !handle.hasInputEnded) return;
    handle.sawDepartureMs = Math.min(handle.sawDepartureMs, this.network.scheduler.nowMs);
    handle.sawDepartureTask = Math.min(handle.sawDepartureTask, this.network.scheduler.task);
    if (this.hasPushedEnd) return;
    if (handle.error !== null) return void this.destroy(handle.error);
    this.hasPushedEnd = true;
    this.push(null);
    this.read(0);
  }

  private deliver(handle: Endpoint): void {
    const { onread } = this;
    const buffer = typeof onread?.buffer === 'function' ? onread.buffer() : onread?.buffer;
    const bytes = handle.read(buffer?.length ?? READ_BYTES);
    this.bytesRead += bytes.length;
    // The links of all threads read into one buffer, which a preempted thread may still be parsing.
    const overwritten = this.network.scheduler.isPreempted ? Buffer.from(buffer?.subarray(0, bytes.length) ?? []) : [];
    buffer?.set(bytes);
    if ((onread === undefined ? this.push(bytes) : onread.callback(bytes.length, buffer!)) === false)
      this.isReading = false;
    buffer?.set(overwritten);
  }
}

/** Returns the network of a thread on the machine `ip`. `listening` collects the functions that close its ports. */
export function hostNetwork(network: Network, loop: EventLoop, ip: string, listening: (() => void)[]): HostNetwork {
  const socketOf = (handle: Endpoint, options: SocketOptions) =>
    new SimulatedSocket(network, loop, handle, options) as unknown as net.Socket;
  return {
    addresses: () => [ip],
    createSocket: (options) => socketOf(options.handle as unknown as Endpoint, options),
    connect(options, onConnect) {
      const { host, port } = options as net.TcpNetConnectOpts;
      const endpoint = network.connect(ip, { ip: host!, port });
      // The microtasks of a thread still run after its end, but must leave no socket behind.
      if (loop.hasEnded) endpoint.close();
      const socket = socketOf(endpoint, options);
      return onConnect === undefined ? socket : socket.once('connect', onConnect);
    },
    createServer(options, accept) {
      const server = new EventEmitter();
      let address: net.AddressInfo | null = null;
      let stop = (): void => {};
      const socketOptions = { allowHalfOpen: options.allowHalfOpen, pauseOnCreate: options.pauseOnConnect };
      const onEndpoint = (endpoint: Endpoint): void =>
        loop.post(() =>
          address === null ? endpoint.close(true) : server.emit('connection', socketOf(endpoint, socketOptions)),
        );
      const listen = ({ host = '0.0.0.0', port: wanted }: net.ListenOptions) => {
        if (loop.hasEnded) return server;
        try {
          if (host.includes(':')) throw systemError('EAFNOSUPPORT', 'listen');
          const port = wanted || network.freePort();
          listening.push((stop = network.listen(ip, port, onEndpoint)));
          address = { address: host, family: 'IPv4', port };
          process.nextTick(() => server.emit('listening'));
        } catch (error) {
          process.nextTick(() => server.emit('error', error));
        }
        return server;
      };
      const close = (done?: () => void) => {
        address = null;
        stop();
        if (done !== undefined) loop.post(done);
        return server;
      };
      if (accept !== undefined) server.on('connection', accept);
      return Object.assign(server, { listen, close, address: () => address, unref: () => server }) as net.Server;
    },
  };
}
