/**
 * The IPC protocol between the owner of a directory and joining processes. Messages are lines of JSON, until a
 * connection switches to RESP. The first message selects the connection type:
 *
 *   join           joiner: join ──► owner: prove, with its secret ──► joiner creates the requested proof file, and sends
 *                  proved, with its settings ──► owner, once it is serving and has applied them: warnings, welcome.
 *                  The connection stays open for ping and pong, and for a new welcome whenever its content changes.
 *                  When it closes, the joiner knows that the owner has exited. `leaving` announces a clean exit.
 *                  A background owner also sends its log there, and closes its server at the message `replace`.
 *   tool           the same up to `proved` ──► owner: admitted. Then RESP2, with all permissions
 *   db             joiner: db, with the token ──► owner: `+<owner id>`. Then RESP3, with all permissions
 *   transactions   joiner: transactions, with the token ──► owner: gateway, once the gateway listens (gateway-thread.ts).
 *                  The joiner sends the same message to the gateway, followed by the messages of transaction-messages.ts
 *   polled         joiner: polled, with the token. Then the messages of transaction-messages.ts, without a gateway
 *   client         joiner: client, with the token. Then RESP, as on a TCP port
 *   own-client     the same for `server.connect()`, which needs no generated password
 */

import type net from 'node:net';
import { performance } from 'node:perf_hooks';
import { threadId } from 'node:worker_threads';
import { LF } from '../../resp/ascii.ts';
import type { SizeLimits } from '../db/request-size.ts';
import type { JoinHost } from './join-host.ts';
import type { RuntimeChanges } from './runtime-changes.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/** The protocol version. Processes with different package versions can join each other if this number is equal. */
export const PROTOCOL = 2;

/**
 * The last message on a `db` connection when the owner shuts down. It guarantees that an unanswered request was not
 * executed.
 */
export const GOAWAY = Buffer.from('>1\r\n+leaving\r\n');

/**
 * Uniquely identifies this thread. It includes the start time, because processes in different containers can have the
 * same PID. `performance` is imported, because jsdom and fake timers replace the global object of that name.
 */
export const THIS_THREAD = `${process.pid}:${threadId}:${performance.timeOrigin}`;

const MAX_MESSAGE_BYTES = 1024 * 1024;
/** The limit for the messages that contain RuntimeChanges. It is the capacity of the log of ACL users. */
export const MAX_CHANGES_BYTES = 256 * 1024 * 1024;

/** What the owner needs to choose its successor. */
export interface Candidacy {
  /** The joiner's package version. */
  readonly version: string;
  /** When the joiner started, as Unix time in ms. */
  readonly startedMs: number;
}

export interface Proved {
  readonly kind: 'proved';
  /** THIS_THREAD of the joining application. */
  readonly thread: string;
  readonly settings: ExplicitSettings;
  /** Set if the joiner has been welcomed before. `settings` are then those of that welcome. */
  readonly previous?: Pick<Welcome, 'token' | 'changes'>;
  /** Absent for a tool, for the owner itself, and for a joiner that may not write the AOF. */
  readonly candidacy?: Candidacy;
  /** For a background owner: the joiner's `idleTimeout`, and whether it has the option `log`. */
  readonly idleTimeoutMs?: number;
  readonly wantsLog?: boolean;
}

/** The connections that the application's thread opens itself: for calls, and for transactions. */
export const DIRECT_KINDS = ['db', 'polled'] as const;
export type DirectKind = (typeof DIRECT_KINDS)[number];

export type ToOwner =
  | { kind: 'join'; protocol: number }
  | Proved
  | { kind: 'tool' | 'ping' | 'replace' }
  | { kind: DirectKind | 'client' | 'own-client' | 'transactions'; token: string };

/** The process in which the server runs: an application, a background process, or the `skein` program. */
export type OwnerKind = 'application' | 'background' | 'program';

export interface Welcome {
  readonly kind: 'welcome';
  /** Authenticates further connections to this owner. */
  readonly token: string;
  /** The settings and the changes that the next owner inherits. */
  readonly settings: ExplicitSettings;
  readonly changes: RuntimeChanges;
  /**
   * True for the candidate with the newest package, which would replace any other's background server. Among equals it
   * is the most recently started one, because a rolling reload replaces that last, if at all.
   */
  readonly isSuccessor: boolean;
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly limits: SizeLimits;
  readonly owner: OwnerKind;
  /** The owner's package version. */
  readonly version: string;
  /** The result of `networkNamespace` in the owner. */
  readonly network: string;
  /** True if the owner serves `polled` connections. */
  readonly pollsSockets: boolean;
}

export type FromOwner =
  | Welcome
  | { kind: 'prove'; nonce: string; secret: string }
  | { kind: 'pong' | 'gateway' | 'admitted' | 'loading' | 'leaving' }
  /** From `skein cli`, instead of a welcome: it closes its server if the joiner answers with `replace`. */
  | { kind: 'offer' }
  | { kind: 'warning' | 'log'; text: string }
  | { kind: 'refusal'; text: string };

/** The owner's socket address and token, with which a joined process opens further connections. */
export interface Endpoint {
  readonly address: string;
  readonly token: string;
}

/**
 * Asks the link thread, on a new channel, where to open a direct connection. The answer is an Endpoint, or null if the
 * link thread must relay such connections. `silentToken` names an owner that has not answered on the last connection.
 */
export interface Lookup {
  readonly kind: DirectKind;
  readonly silentToken?: string;
}

/** Encodes a message as a line of JSON. */
export function lineOf(message: object | null): string {
  return `${JSON.stringify(message)}\n`;
}

/** Writes one message. A failure is emitted as an 'error' event of the socket. */
export function sendMessage(socket: net.Socket, message: ToOwner | FromOwner): void {
  socket.write(lineOf(message));
}

/** Opens a connection to the owner. The caller must handle the event 'error'. */
export function connectToOwner(
  { network }: JoinHost,
  { address, token }: Endpoint,
  kind: 'db' | 'transactions',
): net.Socket {
  const socket = network.connect({ path: address });
  sendMessage(socket, { kind, token });
  return socket;
}

/**
 * Resolves with the next message, or with null if the connection closes or the line is too long or no JSON object.
 * Leaves the socket paused, with any bytes after the message still unread.
 */
export function nextMessage<Message extends { kind: string }>(
  socket: net.Socket,
  maxBytes = MAX_MESSAGE_BYTES,
): Promise<Message | null> {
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
    if ((bytes += end < 0 ? chunk.length : end) > maxBytes) return finish(null);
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
    const message: unknown = JSON.parse(line.toString());
    return typeof message === 'object' ? message : null;
  } catch {
    // Invalid JSON needs no error response. The caller closes the connection.
    return null;
  }
}
