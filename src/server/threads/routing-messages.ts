/** Messages that move open connections between workers (src/server/main). */
import type { ClientStates } from '../../engine/api/session/client-state.ts';
import type { SslInTransit } from '../../env/tls/ssl-connection.ts';

/** The destination that lets the acceptor choose the worker. */
export const ANY_WORKER = -1;

/** A connection that has run commands since the last report, and can move. */
export interface ConnectionLoad {
  readonly id: number;
  /** The connection's share of `LoadReport.busy`. */
  readonly load: number;
  /** The connection's home shard, which most of its commands access, or -1 if there is none. */
  readonly home: number;
}

/** A worker's load since its last report. */
export interface LoadReport {
  /** Fractions of the elapsed time, from 0 to 1: the worker's event loop utilization, and its CPU time. */
  readonly busy: number;
  readonly cpu: number;
  /** The fraction of the elapsed time that maintenance took. `busy` refers to the remaining time. */
  readonly maintenance: number;
  /** True if a significant share of the worker's commands encountered busy latches or went through a ring. */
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

/** A connection in transit to another worker. */
export interface MovingClient {
  /** Node's handle of the TCP socket. It must be in the transfer list of the message. */
  readonly handle: object;
  readonly session: PackedSession;
  /** Input that was read but not yet executed. */
  readonly input: Uint8Array;
  readonly tls?: MovingTls;
}

/** The TLS state of a connection in transit. The receiving worker must take ownership of it, or it leaks. */
export interface MovingTls {
  readonly ssl: SslInTransit;
  /** TLS records that were read but not yet decrypted. Their plaintext follows `MovingClient.input`. */
  readonly records: Uint8Array;
  /** See SslWriter.keyUpdateCredit. */
  readonly keyUpdateCredit: number;
}

export interface PackedSession {
  readonly id: number;
  readonly userNumber: number;
  /** The number of Session.certifiedUser, or null. */
  readonly certifiedNumber: number | null;
  /** The connection's home shard. See ClientTraffic. */
  readonly home: number;
  /** The primitive fields of the Session. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The primitive fields of each ClientState. */
  readonly states: { readonly [Name in keyof ClientStates]?: object };
}

export type RoutingToWorker =
  | { kind: 'move-clients'; orders: readonly MoveRequest[] }
  | { kind: 'move-all-clients'; to: number }
  | { kind: 'client-arrives'; client: MovingClient };

export type RoutingFromWorker =
  /** `report` is null after the first round in which the worker has run no command. No more reports follow then. */
  | { kind: 'load-report'; worker: number; report: LoadReport | null }
  /** Requests a total of `workers` workers, because background work could keep that many busy. */
  | { kind: 'workers-wanted'; workers: number }
  | { kind: 'client-leaves'; from: number; to: number; client: MovingClient };
