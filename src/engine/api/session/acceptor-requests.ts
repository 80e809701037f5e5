/** What commands ask of the main thread. */

/** Each feature adds the union of its requests here, under its own name, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureRequests {}

export type AcceptorRequest = CoreRequest | FeatureRequests[keyof FeatureRequests];

/** The client that waits for the reply to a request. */
export interface Asker {
  worker: number;
  session: number;
}

/** Stands for the session in a request whose reply nobody awaits. */
export const NO_SESSION = 0;

/**
 * What commands ask the acceptor with `ServerControl.ask`. The client waits for the reply of the handler
 * (src/server/main/acceptor-messages.ts).
 */
export type CoreRequest =
  /** Runs DEBUG RELOAD, or DEBUG LOADAOF if `loadsAof` is true. */
  | { kind: 'reload'; loadsAof: boolean }
  /** Runs DEBUG SHUFFLE-CLIENTS. */
  | { kind: 'shuffle-clients' }
  | { kind: 'save'; how: SaveHow }
  /** CONFIG SET has changed port, tls-port or bind. */
  | { kind: 'listen' }
  /** CONFIG SET has changed `workers`, and perhaps what `listen` follows. */
  | { kind: 'resize' }
  /** Runs DEBUG MOVE-SHARD. */
  | { kind: 'move-shard'; shard: number; to: number }
  /** Shuts the server down. It gets a reply only if the shutdown is refused. */
  | { kind: 'shutdown'; request: ShutdownRequest }
  /**
   * Runs CLIENT PAUSE until monotonic ms `endMs`; 0 ends the pause. It gets its reply when the change is in force on
   * all threads.
   */
  | { kind: 'pause'; endMs: number; all: boolean }
  | { kind: 'abort-shutdown' }
  /** ACL SETUSER has changed a user. The reply comes when no client receives messages that its user may not have. */
  | { kind: 'users-changed' };

/** The options of SHUTDOWN. If `save` is null, the save points decide. */
export interface ShutdownRequest {
  save: boolean | null;
  now: boolean;
  force: boolean;
}

/** The command that asks: SAVE, BGSAVE, BGSAVE SCHEDULE, BGSAVE CANCEL or BGREWRITEAOF. */
export type SaveHow = 'save' | 'bgsave' | 'schedule' | 'cancel' | 'rewrite';
