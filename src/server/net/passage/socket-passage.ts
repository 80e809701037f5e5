/**
 * Passes accepted sockets from the acceptor to the workers, each together with a message, in one of three modes:
 *
 *   transfer    Node.js transfers the socket with the message: 24.21, 26.6 and later
 *   descriptor  older versions: a local connection to each worker carries file descriptors, as between the processes of
 *               node:cluster
 *   relay       older versions on Windows: the acceptor copies bytes between the client and a local connection to the
 *               worker
 *
 * socket-arrivals.ts is the worker's side of the last two modes. It acknowledges each message with one byte.
 */

import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import Denque from 'denque';
import { randomHex } from '../../../env/random.ts';
import type { WorkerLink } from '../../threads/supervisor.ts';
import type { SocketMessage, SocketPassingMode, SocketSource } from '../../threads/thread-messages.ts';
import { type DescriptorChannel, descriptorChannel } from '../node-internals/descriptor-channel.ts';

/**
 * Returns the best mode that this OS and Node.js version support. Tests can override it with the environment variable
 * `SKEIN_SOCKETS`.
 */
export function socketPassingMode(): SocketPassingMode {
  const wanted = process.env['SKEIN_SOCKETS'];
  if (wanted === 'transfer' || wanted === 'descriptor' || wanted === 'relay') return wanted;
  if (canTransfer()) return 'transfer';
  return process.platform === 'win32' ? 'relay' : 'descriptor';
}

/** The startup log line for each mode, or '' for none. */
export const NOTICES: Readonly<Record<SocketPassingMode, string>> = {
  transfer: '',
  descriptor:
    'Connections are passed to worker threads as file descriptors (Node.js 24.21 or later transfers them faster)',
  relay:
    'The main thread relays the traffic of all connections: upgrade to Node.js 24.21 or later for better performance',
};

/**
 * Detects support for socket transfer by trying to transfer an unconnected socket. Versions that can transfer connected
 * sockets fail with ERR_WORKER_HANDLE_NOT_TRANSFERABLE.
 */
function canTransfer(): boolean {
  const socket = new net.Socket();
  try {
    structuredClone(socket, { transfer: [socket as unknown as ArrayBuffer] });
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_WORKER_HANDLE_NOT_TRANSFERABLE';
  }
}

/** Creates a private temporary directory for the socket files, so that other users cannot connect to the workers. */
function ownDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'skein-')) + sep;
}

/** Returns the prefix of an address that needs no file: a named pipe or, for tests on Linux, an abstract socket. */
function uniqueName(): string {
  return `${process.platform === 'win32' ? '\\\\.\\pipe\\' : '\0'}skein-${randomHex(8)}-`;
}

/** Sends accepted sockets to the workers in one of the three modes. Runs on the acceptor. */
export class SocketPassage {
  readonly mode: SocketPassingMode;
  /** The address at which each worker receives sockets, indexed by worker. */
  private readonly sources: SocketSource[] = [];
  private readonly channels: DescriptorQueue[] = [];

  constructor(mode: SocketPassingMode) {
    this.mode = mode;
  }

  /**
   * False if worker threads must not exit. In `descriptor` mode, two handles of a worker share the descriptor of its
   * channel (descriptor-channel.ts). Thread exit would close that descriptor twice, and another thread may have opened
   * a file with the same number in between.
   */
  get letsThreadsEnd(): boolean {
    return this.mode !== 'descriptor';
  }

  /** Chooses and returns the mode and local address by which `worker` will receive its sockets. */
  prepare(worker: number): SocketSource {
    const { mode } = this;
    const beginning = mode === 'transfer' ? '' : mode === 'descriptor' ? ownDirectory() : uniqueName();
    return (this.sources[worker] = { mode, path: `${beginning}${worker}` });
  }

  /**
   * In `descriptor` mode, connects to the worker's local address. Call it once the worker listens, before the first
   * `send`.
   */
  async open(worker: number): Promise<void> {
    if (this.mode !== 'descriptor') return;
    const { path } = this.sources[worker];
    const local = net.connect(path).pause();
    await once(local, 'connect');
    this.channels[worker] = new DescriptorQueue(descriptorChannel(local));
    rmSync(dirname(path), { recursive: true, force: true });
  }

  send(thread: WorkerLink, worker: number, message: SocketMessage): void {
    if (this.mode === 'descriptor') this.channels[worker].add(message);
    else if (this.mode === 'relay') relay(message, this.sources[worker].path);
    // The cast is needed because @types/node does not declare sockets as transferable.
    else thread.postMessage(message, [message.socket as unknown as ArrayBuffer]);
  }
}

/**
 * Sends socket messages to one worker, one at a time. Each message waits for the acknowledgement of the previous one,
 * after which the worker has that descriptor and this thread closes its own copy.
 */
class DescriptorQueue {
  private readonly channel: DescriptorChannel;
  private readonly queue = new Denque<SocketMessage>();

  constructor(channel: DescriptorChannel) {
    this.channel = channel;
    channel.socket.on('data', () => {
      this.queue.shift()?.socket.destroy();
      this.sendFirst();
    });
  }

  add(message: SocketMessage): void {
    if (this.queue.push(message) === 1) this.sendFirst();
  }

  private sendFirst(): void {
    const first = this.queue.peekFront();
    if (first !== undefined) this.channel.send(JSON.stringify({ ...first, socket: null }), first.socket);
  }
}

/**
 * Proxies a client connection to a worker over a local connection. The first message carries the client's addresses,
 * which the worker cannot obtain from the local connection.
 */
function relay({ socket: client, ...message }: SocketMessage, path: string): void {
  const { remoteAddress, remotePort, localAddress, localPort } = client;
  const local = net.connect({ path, allowHalfOpen: true });
  const remote = { address: remoteAddress, port: remotePort };
  const own = { address: localAddress, port: localPort };
  local.write(JSON.stringify({ ...message, remote, own }));
  local.once('data', () => {
    client.pipe(local);
    local.pipe(client, { end: false });
  });
  // The worker never half-closes, so its EOF closes the client connection completely.
  local.on('end', () => client.end(() => client.destroy()));
  local.on('error', () => client.destroy());
  client.on('error', () => local.destroy());
}
