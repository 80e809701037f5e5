/** What the HTTP port needs of its worker: connections on which commands run as for any other client. */
import type { Socket } from 'node:net';
import type { ServerContext, Session } from '../../engine/api/session.ts';

export interface ReplyTaker {
  /** Takes buf[start, end), which are whole replies. True: it does not need the bytes any more. False: it keeps them until `taken`. */
  onReplies(buf: Buffer, start: number, end: number): boolean;
  /** The server has closed the connection: no reply comes any more. */
  onClosed(): void;
}

export interface CommandConnection {
  readonly session: Session;
  /** Runs the commands of buf[start, end), which are whole frames. Their replies may come at once, or later. */
  run(buf: Buffer, start: number, end: number): void;
  /** The taker has used `bytes` of the bytes that it kept. */
  taken(bytes: number): void;
  close(): void;
}

export interface HttpWorker {
  readonly server: ServerContext;
  /** `socket`: the one of which the commands come, for CLIENT LIST. Null: there are too many clients. */
  open(socket: Socket, taker: ReplyTaker): CommandConnection | null;
}
