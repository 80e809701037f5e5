/**
 * What is said at the door of a directory's owner: lines of JSON, until a connection turns to RESP.
 *
 *   join     joiner: join ──► owner: prove, with the secret of its door ──► joiner creates the file that is asked for:
 *            proved, with its settings ──► owner, once it serves and has applied them: warnings, welcome
 *            The connection stays, for ping and pong, and for a new welcome whenever its content changes. Its end
 *            tells the joiner that the owner is gone.
 *   db       joiner: db, with the token ──► owner: `+<its id>`. Then RESP3, with all rights
 *   transactions   joiner: transactions, with the token ──► owner: gateway, once that listens (gateway-thread.ts). The
 *            joiner sends the same message there, followed by those of transaction-messages.ts
 *   client   joiner: client, with the token. Then RESP, as on a port
 */
import net from 'node:net';
import { threadId } from 'node:worker_threads';
import type { SizeLimits } from '../db/request-size.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** Processes with different versions of the package can join each other as long as this number is the same. */
export const PROTOCOL = 1;

/** The last bytes on a `db` connection if the owner ends, and has not run the request that lacks its reply. */
export const FAREWELL = Buffer.from('>1\r\n+leaving\r\n');

/** A name for this thread. Processes in different containers can have the same id, but not the same start. */
export const THIS_THREAD = `${process.pid}:${threadId}:${performance.timeOrigin}`;

const MAX_MESSAGE_BYTES = 1024 * 1024;
const LF = 10;

export interface Proved {
  readonly kind: 'proved';
  /** THIS_THREAD of the program that joins. */
  readonly thread: string;
  readonly settings: ExplicitSettings;
  /** True if the joiner has joined an earlier owner, and `settings` are the settings of that owner. */
  readonly isRejoin: boolean;
  /** When the joiner started, as Unix time in ms. It is 0 for the owner's own link thread. */
  readonly startedMs: number;
}

export type ToOwner =
  | { kind: 'join'; protocol: number }
  | Proved
  | { kind: 'ping' }
  | { kind: 'db' | 'client' | 'transactions'; token: string };

export interface Welcome {
  readonly kind: 'welcome';
  /** It opens further connections. */
  readonly token: string;
  /** The next owner inherits these. */
  readonly settings: ExplicitSettings;
  /** True for the youngest joiner, which should be the next owner: a rolling reload replaces it last, if at all. */
  readonly isSuccessor: boolean;
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly limits: SizeLimits;
}

export type FromOwner =
  | Welcome
  | { kind: 'prove'; nonce: string; secret: string }
  | { kind: 'pong' | 'gateway' }
  | { kind: 'warning'; text: string }
  | { kind: 'refusal'; text: string };

/** What a process that has joined needs for further connections. */
export interface Entrance {
  readonly address: string;
  readonly token: string;
}

/** Writes one message. A failure is an event of the socket. */
export function sendMessage(socket: net.Socket, message: ToOwner | FromOwner): void {
  socket.write(`${JSON.stringify(message)}\n`);
}

/** Opens a connection to the owner. The caller must handle the event 'error'. */
export function enter({ address, token }: Entrance, kind: 'db' | 'client' | 'transactions'): net.Socket {
  const socket = net.connect(address);
  sendMessage(socket, { kind, token });
  return socket;
}

/**
 * Resolves with the next message, or with null if the connection ends or carries something else. It leaves the socket
 * paused, with the bytes that follow the message.
 */
export function nextMessage<Message extends ToOwner | FromOwner>(socket: net.Socket): Promise<Message | null> {
  if (socket.destroyed || socket.readableEnded) return Promise.resolve(null);
  const { promise, resolve } = Promise.withResolvers<Message | null>();
  const parts: Buffer[] = [];
  let bytes = 0;
  const finish = (message: Message | null): void => {
    socket.pause().off('data', onData).off('end', onEnd).off('close', onEnd);
    resolve(message);
  };
  const onEnd = (): void => finish(null);
  const onData = (chunk: Buffer): void => {
    const end = chunk.indexOf(LF);
    if ((bytes += end < 0 ? chunk.length : end) > MAX_MESSAGE_BYTES) return finish(null);
    parts.push(end < 0 ? chunk : chunk.subarray(0, end));
    if (end < 0) return;
    finish(parsed(Buffer.concat(parts)) as Message | null);
    if (end + 1 < chunk.length) socket.unshift(chunk.subarray(end + 1));
  };
  socket.on('data', onData).on('end', onEnd).on('close', onEnd).resume();
  return promise;
}

function parsed(line: Buffer): unknown {
  try {
    return JSON.parse(line.toString());
  } catch {
    // The caller closes the connection, which is all that a stranger needs to know.
    return null;
  }
}
