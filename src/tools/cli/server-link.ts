/** A connection of the client program: sends commands, and reads replies and pushed messages in their order. */

import { readFileSync } from 'node:fs';
import net from 'node:net';
import type { Network } from '../../env/host.ts';
import { type Reply, ReplyDecoder } from '../../resp/reply-decoder.ts';
import { frameText } from '../../resp/request-frame.ts';
import { keepAlive, LINK_IDLE_SECONDS } from '../../server/net/keep-alive.ts';
import { listCaDirectory, readCaBundle, readPem } from '../../server/net/tls/pem-files.ts';
import type { CliOptions, TlsOptions } from './cli-options.ts';
import { systemReason } from './option-values.ts';

export type Address = Pick<CliOptions, 'host' | 'port' | 'socket' | 'isDirectory' | 'tls'>;

/** Returns the directory, the socket, or the host and port, for a message. */
export function describeAddress({ host, port, socket }: Address): string {
  return socket || `${host}:${port}`;
}

const HIGH_WATER_REPLIES = 1000;

/** The connection could not be opened, or has closed. */
export class LinkError extends Error {}

function linkError(error: Error): LinkError {
  // An AggregateError means that several addresses of one name were tried.
  const first = error instanceof AggregateError ? (error.errors[0] as Error) : error;
  return new LinkError(systemReason(first), { cause: first });
}

/** Connects, and completes the TLS handshake. Rejects with the error of the socket. */
export async function openSocket(
  { host, port, socket, isDirectory, tls }: Address,
  network: Pick<Network, 'connect'>,
): Promise<net.Socket> {
  if (isDirectory && socket !== '')
    return (await import('../../embedded/join/tool-connection.ts')).connectToDirectory(socket);
  const target = socket === '' ? { host, port } : { path: socket };
  const opened =
    tls === null
      ? network.connect(target)
      : (await import('node:tls')).connect({ ...target, ...tlsSettings(tls, host) });
  return new Promise((resolve, reject) => {
    opened.once('error', reject);
    opened.once(tls === null ? 'connect' : 'secureConnect', () => {
      opened.off('error', reject);
      resolve(opened);
    });
  });
}

function tlsSettings(options: TlsOptions, host: string): import('node:tls').ConnectionOptions {
  const { cacert, cacertdir, cert, key, sni, ciphers, ciphersuites, insecure } = options;
  const directory = cacertdir === undefined ? [] : listCaDirectory(cacertdir).map(readPem);
  const ca = [...(cacert === undefined ? [] : readCaBundle(cacert)), ...directory];
  const names = [ciphersuites, ciphers].filter((one) => one !== undefined);
  return {
    // Pass `ca` even if it is empty, so that an empty CA directory does not fall back to the public CAs.
    ...(cacert === undefined && cacertdir === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert: readFileSync(cert) }),
    ...(key === undefined ? {} : { key: readFileSync(key) }),
    ...(sni === undefined ? (net.isIP(host) === 0 ? { servername: host } : {}) : { servername: sni }),
    ...(names.length > 0 ? { ciphers: names.join(':') } : {}),
    rejectUnauthorized: insecure !== true,
    // As in redis-cli, the certificate must be trusted, but its host name is not verified unless `checksHost` is set.
    ...(options.checksHost ? {} : { checkServerIdentity: () => undefined }),
  };
}

/** A connection to a server, created with `open`. Replies are queued until `next` or `take` reads them. */
export class ServerLink {
  private readonly socket: net.Socket;
  private readonly decoder = new ReplyDecoder();
  private readonly replies: Reply[] = [];
  private taken = 0;
  private ended: LinkError | null = null;
  private wake: () => void = () => {};

  private constructor(socket: net.Socket) {
    this.socket = socket;
    socket.setNoDelay(true);
    keepAlive(socket, LINK_IDLE_SECONDS);
    socket.on('data', (chunk: Buffer) => this.read(chunk)).resume();
    socket.on('error', (error) => this.end(linkError(error)));
    socket.on('close', () => this.end(new LinkError('Server closed the connection')));
  }

  /** Connects to the server. Throws LinkError. */
  static async open(address: Address, network: Pick<Network, 'connect'> = net): Promise<ServerLink> {
    try {
      return new ServerLink(await openSocket(address, network));
    } catch (error) {
      throw linkError(error as Error);
    }
  }

  /** Sends a command. `words` are byte strings. */
  send(words: readonly string[]): void {
    this.sendAll([words]);
  }

  /** Sends several commands in one write. */
  sendAll(commands: readonly (readonly string[])[]): void {
    this.write(Buffer.from(commands.map(frameText).join(''), 'latin1'));
  }

  /** Writes raw bytes. Returns false if the caller should wait for `drained` before the next write. */
  write(bytes: Uint8Array): boolean {
    return this.socket.write(bytes);
  }

  drained(): Promise<void> {
    return new Promise((resolve) => {
      this.socket.once('drain', resolve);
      this.socket.once('close', () => resolve());
    });
  }

  /** Returns the next reply or pushed message. Throws LinkError when the connection has ended. */
  async next(): Promise<Reply> {
    for (;;) {
      const reply = this.take();
      if (reply !== null) return reply;
      if (this.ended !== null) throw this.ended;
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
  }

  /** Returns the next reply if it has already arrived, otherwise null. */
  take(): Reply | null {
    if (this.taken === this.replies.length) return null;
    const reply = this.replies[this.taken++];
    if (this.taken === this.replies.length) {
      this.replies.length = this.taken = 0;
      this.socket.resume();
    }
    return reply;
  }

  /** The IP address of the server, or '' for a Unix socket. */
  get remoteAddress(): string {
    return this.socket.remoteAddress ?? '';
  }

  get hasEnded(): boolean {
    return this.ended !== null;
  }

  /** Resolves when a reply is available or the connection has closed. */
  async arrival(): Promise<void> {
    if (this.taken < this.replies.length || this.ended !== null) return;
    await new Promise<void>((resolve) => {
      this.wake = resolve;
    });
  }

  close(): void {
    this.end(new LinkError('Server closed the connection'));
    this.socket.destroy();
  }

  private read(chunk: Buffer): void {
    this.decoder.push(chunk);
    try {
      for (let reply = this.decoder.next(); reply !== null; reply = this.decoder.next()) this.replies.push(reply);
    } catch (error) {
      this.end(new LinkError((error as Error).message));
      this.socket.destroy();
    }
    if (this.replies.length > HIGH_WATER_REPLIES) this.socket.pause();
    this.wake();
  }

  private end(error: LinkError): void {
    this.ended ??= error;
    this.wake();
  }
}
