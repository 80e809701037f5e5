/** What a master keeps for the connection of a replica. */

import { ClientState } from '../../engine/api/session/client-state.ts';
import { REPLY_MODE } from '../../engine/api/session/reply-mode.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import { defaultReplicaOptions } from '../../storage/backlog/replica-options.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    replication?: ReplicaClient;
  }
}

/** What sends the replication stream to a replica (src/features/replication/master/replica-feed.ts). */
export interface ReplicaFeedLink {
  /** Sends more, after everything that was written before has left. */
  continue(): void;
  /**
   * Handles REPLCONF ACK. `synced` is the offset on the replica's disk, or -1 if it did not tell. `hasStopped` says it
   * cannot apply what follows.
   */
  acknowledge(offset: number, synced: number, hasStopped: boolean): void;
  /** Runs when the connection has closed. */
  end(): void;
}

/** Binds the connection to its worker. Once it has a feed, the idle timeout of clients no longer applies. */
export class ReplicaClient extends ClientState {
  /** What the replica has told about itself with REPLCONF. */
  readonly options = defaultReplicaOptions();
  /** It is null until the replica has asked for the stream. */
  feed: ReplicaFeedLink | null = null;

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

/** Returns the state of a connection, which counts as that of a replica from now on. */
export function replicaClient(session: Session): ReplicaClient {
  return session.states.replication ?? session.addState('replication', new ReplicaClient());
}

/** Lets `feed` send all further output of the connection. */
export function attachFeed(session: Session, feed: ReplicaFeedLink): void {
  replicaClient(session).feed = feed;
  session.readsStream = true;
  session.replyMode = REPLY_MODE.replica;
  session.server.clients.setFlag(session.record, CLIENT_FLAG.replica, true);
}
