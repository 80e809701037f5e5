/** The state of a replication link's client: on a master for each replica, and on a replica for its master. */

import { ClientState } from '../../engine/api/session/client-state.ts';
import { REPLY_MODE } from '../../engine/api/session/reply-mode.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import { defaultReplicaOptions } from './replica-options.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    replication?: ReplicaClient;
  }
}

/** The object that sends the replication stream to a replica (src/features/replication/master/replica-feed.ts). */
export interface ReplicaFeedLink {
  /** Sends more data. Called when all earlier output has been written to the socket. */
  continue(): void;
  /**
   * Handles REPLCONF ACK. `synced` is the offset that the replica has fsynced (FACK), or -1 if it reported none.
   * `hasStopped` is true if the replica has stopped on an apply error.
   */
  acknowledge(offset: number, synced: number, hasStopped: boolean): void;
  /** Runs when the connection has closed. */
  end(): void;
}

/** Pins the connection to its worker. Once `feed` is set, the client idle timeout no longer applies. */
export class ReplicaClient extends ClientState {
  /** The options that the replica has announced with REPLCONF. */
  readonly options = defaultReplicaOptions();
  /** Null until the replica has sent PSYNC or SYNC. */
  feed: ReplicaFeedLink | null = null;
  /** Handles REPLCONF GETACK. Null unless the client is this server's master. */
  onGetAck: (() => void) | null = null;

  override get mayTimeOut(): boolean {
    return this.feed === null;
  }

  override get isBoundToWorker(): boolean {
    return true;
  }

  override onOutputSent(): void {
    this.feed?.continue();
  }

  override close(): void {
    this.feed?.end();
  }
}

/** Returns the replica state of a connection, and creates it on first use. */
export function replicaClient(session: Session): ReplicaClient {
  return session.states.replication ?? session.addState('replication', new ReplicaClient());
}

/** Marks the connection as a replica. From now on, `feed` produces all its output. */
export function attachFeed(session: Session, feed: ReplicaFeedLink): void {
  replicaClient(session).feed = feed;
  session.readsStream = true;
  session.replyMode = REPLY_MODE.replica;
  session.server.clients.setFlag(session.record, CLIENT_FLAG.replica, true);
}
