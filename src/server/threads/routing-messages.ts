/** Messages that move open connections between workers (src/server/main). */
import type { ClientStates } from '../../engine/api/session/client-state.ts';
import type { SslInTransit } from '../../env/ssl-connection.ts';

/** The destination that lets the acceptor choose the worker. */
export const ANY_WORKER = -1;

/** A connection that has run commands since the last report, and can move. */
export interface ConnectionLoad {
  readonly id: number;
  /** Its part of `LoadReport.busy`. */
  readonly load: number;
  /** The shard of most of its commands, or -1 if there is none. */
  readonly home: number;
}

/** What a worker has done since its last report. */
export interface LoadReport {
  /** The shares of the time, from 0 to 1, in which the worker's event loop was not idle, and in which it had a core. */
  readonly busy: number;
  readonly cpu: number;
  /** True if its commands have met busy latches, or were forwarded. */
  readonly isContended: boolean;
  /** The number of connections that have run commands, and how many of them have clients on this machine. */
  readonly active: number;
  readonly local: number;
  readonly movable: readonly ConnectionLoad[];
}

export interface MoveRequest {
  readonly id: number;
  readonly to: number;
}

/** A connection on its way to another worker. */
export interface MovingClient {
  /** Node's handle of the TCP socket. It must be in the transfer list of the message. */
  readonly handle: object;
  readonly session: PackedSession;
  /** Commands that were read and have not run. */
  readonly input: Uint8Array;
  readonly tls?: MovingTls;
}

/** The TLS of such a connection. The next worker must take it over, or it is never freed. */
export interface MovingTls {
  readonly ssl: SslInTransit;
  /** Bytes that were read and are not decrypted. They follow `input`. */
  readonly records: Uint8Array;
  /** See SslWriter.keyUpdateCredit. */
  readonly keyUpdateCredit: number;
}

export interface PackedSession {
  readonly id: number;
  readonly userNumber: number;
  /** The number of Session.certifiedUser, or null. */
  readonly certifiedNumber: number | null;
  /** See ClientTraffic. */
  readonly home: number;
  /** The plain fields of the Session. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The fields of each ClientState. */
  readonly states: { readonly [Name in keyof ClientStates]?: object };
}

export type RoutingToWorker =
  | { kind: 'move-clients'; orders: readonly MoveRequest[] }
  | { kind: 'move-all-clients'; to: number }
  | { kind: 'client-arrives'; client: MovingClient };

export type RoutingFromWorker =
  | { kind: 'load-report'; worker: number; report: LoadReport }
  /** Background work could keep this many workers busy. */
  | { kind: 'workers-wanted'; workers: number }
  | { kind: 'client-leaves'; from: number; to: number; client: MovingClient };
