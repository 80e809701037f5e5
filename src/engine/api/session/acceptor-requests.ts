/** The requests that commands send to the acceptor (the main thread). */

import type { FilesRequest } from '../../../config/settings-config.ts';

/** Each feature adds the union of its requests here, under its own name, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureRequests {}

export type AcceptorRequest = CoreRequest | FeatureRequests[keyof FeatureRequests];

/** The client that waits for the reply to a request. */
export interface Requester {
  worker: number;
  session: number;
}

/** The session id used in a request when no client waits for the reply. */
export const NO_SESSION = 0;

/**
 * The core's requests to the acceptor, sent with `ServerControl.ask`. The client waits for the reply from the request's
 * handler (src/server/main/acceptor-messages.ts).
 */
export type CoreRequest =
  /** Runs DEBUG RELOAD, or DEBUG LOADAOF if `loadsAof` is true. */
  | { kind: 'reload'; loadsAof: boolean }
  /** Runs DEBUG SHUFFLE-CLIENTS. */
  | { kind: 'shuffle-clients' }
  | { kind: 'save'; how: SaveMode }
  /** CONFIG SET has changed port, tls-port or bind. */
  | { kind: 'listen' }
  /** CONFIG SET has changed the number of workers, and possibly also the settings that `listen` covers. */
  | { kind: 'resize' }
  /** CONFIG SET has named appendonly or durability-rule. */
  | FilesRequest
  /** Runs DEBUG MOVE-SHARD. */
  | { kind: 'move-shard'; shard: number; to: number }
  /** Shuts the server down. A reply is sent only if the shutdown fails. */
  | { kind: 'shutdown'; request: ShutdownRequest }
  /**
   * Runs CLIENT PAUSE until monotonic time `endMs`; 0 ends the pause. The reply is sent once the change has taken
   * effect in all threads.
   */
  | { kind: 'pause'; endMs: number; all: boolean }
  | { kind: 'abort-shutdown' }
  /**
   * ACL SETUSER has changed a user. The reply is sent once no client can still receive messages that its user is not
   * permitted to see.
   */
  | { kind: 'users-changed' };

/** The options of SHUTDOWN. If `save` is null, the save points decide. */
export interface ShutdownRequest {
  save: boolean | null;
  now: boolean;
  force: boolean;
  safe?: boolean;
  failover?: boolean;
}

/** The command that made the request: SAVE, BGSAVE, BGSAVE SCHEDULE, BGSAVE CANCEL or BGREWRITEAOF. */
export type SaveMode = 'save' | 'bgsave' | 'schedule' | 'cancel' | 'rewrite';
