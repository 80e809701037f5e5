/**
 * How accepted sockets get from the acceptor to the workers, each with a message.
 *
 *   transfer    Node.js moves them with the message: 24.21, 26.6 and later
 *   descriptor  older versions: a local connection to each worker carries file descriptors, as between the processes of
 *               node:cluster
 *   relay       older versions on Windows: the acceptor copies bytes between the client and a local connection to the
 *               worker
 *
 * socket-arrivals.ts is the worker's end of the last two. It answers each message with a byte.
 */

import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import Denque from 'denque';
import { randomHex } from '../../../env/random.ts';
import type { WorkerLink } from '../../threads/supervisor.ts';
import type { SocketMessage, SocketSource, SocketWay } from '../../threads/thread-messages.ts';
import { type DescriptorLine, descriptorLine } from '../node-internals/descriptor-line.ts';

/**
 * Returns the best way that this system and this version of Node.js offer. Tests can name another one in
 * `SKEIN_SOCKETS`.
 */
export function socketWay(): SocketWay {
  const wanted = process.env['SKEIN_SOCKETS'];
  if (wanted === 'transfer' || wanted === 'descriptor' || wanted === 'relay') return wanted;
  if (canTransfer()) return 'transfer';
  return process.platform === 'win32' ? 'relay' : 'descriptor';
}

/** The log line for each way. */
export const NOTICES: Readonly<Record<SocketWay, string>> = {
  transfer: '',
  descriptor: 'Connections reach the workers as file descriptors (Node.js 24.21 and later move them faster)',
  relay: 'The main thread copies the bytes of all connections: Node.js 24.21 or later would make the server faster',
};

/**
 * Tries to transfer a socket that has no connection. Versions that can transfer connected ones refuse it with a
 * specific error.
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

/** Creates a private directory, because nobody else may connect to the workers. */
function ownDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'skein-')) + sep;
}

/** Returns the prefix of an address that needs no file: a named pipe or, for tests on Linux, an abstract socket. */
function uniqueName(): string {
  return `${process.platform === 'win32' ? '\\\\.\\pipe\\' : '\0'}skein-${randomHex(8)}-`;
}

/** Sends accepted sockets to the workers in one of the three ways. It runs on the acceptor. */
export class SocketPassage {
  readonly way: SocketWay;
  /** The source of each worker, indexed by worker. */
  private readonly sources: SocketSource[] = [];
  private readonly lines: DescriptorQueue[] = [];

  constructor(way: SocketWay) {
    this.way = way;
  }

  /**
   * False if worker threads must not end. Two handles of a worker share the descriptor of its line
   * (descriptor-line.ts). The end of the thread would close it twice, and another thread may open a file with that
   * number in between.
   */
  get letsThreadsEnd(): boolean {
    return this.way !== 'descriptor';
  }

  /** Returns what a worker needs to get its sockets. */
  prepare(worker: number): SocketSource {
    const { way } = this;
    const beginning = way === 'transfer' ? '' : way === 'descriptor' ? ownDirectory() : uniqueName();
    return (this.sources[worker] = { way, path: `${beginning}${worker}` });
  }

  /** Connects to a worker's source if the way needs that. Call it once the worker listens, before the first `send`. */
  async open(worker: number): Promise<void> {
    if (this.way !== 'descriptor') return;
    const { path } = this.sources[worker];
    const local = net.connect(path).pause();
    await once(local, 'connect');
    this.lines[worker] = new DescriptorQueue(descriptorLine(local));
    rmSync(dirname(path), { recursive: true, force: true });
  }

  send(thread: WorkerLink, worker: number, message: SocketMessage): void {
    if (this.way === 'descriptor') this.lines[worker].add(message);
    else if (this.way === 'relay') relay(message, this.sources[worker].path);
    // Sockets can be transferred, but @types/node does not allow it.
    else thread.postMessage(message, [message.socket as unknown as ArrayBuffer]);
  }
}

/**
 * Messages for one worker. Each waits for the answer to the one before: then the worker has the descriptor, and this
 * thread closes its own.
 */
class DescriptorQueue {
  private readonly line: DescriptorLine;
  private readonly queue = new Denque<SocketMessage>();

  constructor(line: DescriptorLine) {
    this.line = line;
    line.socket.on('data', () => {
      this.queue.shift()?.socket.destroy();
      this.sendFirst();
    });
  }

  add(message: SocketMessage): void {
    if (this.queue.push(message) === 1) this.sendFirst();
  }

  private sendFirst(): void {
    const first = this.queue.peekFront();
    if (first !== undefined) this.line.send(JSON.stringify({ ...first, socket: null }), first.socket);
  }
}

/**
 * Connects a client with a worker. The worker learns the addresses of the client, which its own connection does not
 * have.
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
  // The worker never closes only its side.
  local.on('end', () => client.end(() => client.destroy()));
  local.on('error', () => client.destroy());
  client.on('error', () => local.destroy());
}
