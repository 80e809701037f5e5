/** The state that a cluster node keeps for a client that has sent ASKING or READONLY. */

import { ClientState } from '../../engine/api/session/client-state.ts';
import type { Session } from '../../engine/api/session/session.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    cluster?: ClusterClient;
  }
}

/** The command ASKING applies to no request, to the running one, or to the next one. */
export const ASKING = { no: 0, now: 1, next: 2 } as const;

/** Exists only once `clusterClient` was called for the connection. `reset` ends READONLY, but not ASKING. */
export class ClusterClient extends ClientState {
  /** One of the values of ASKING. */
  asking: number = ASKING.no;
  /** The client has sent READONLY. */
  readsReplica = false;

  override get isClean(): boolean {
    return this.asking !== ASKING.next && !this.readsReplica;
  }

  override reset(): void {
    this.readsReplica = false;
  }
}

/** Returns the state of a connection, and creates it on first use. */
export function clusterClient(session: Session): ClusterClient {
  return session.states.cluster ?? session.addState('cluster', new ClusterClient());
}

/** Returns true if the client's ASKING has not been used up. */
export function isAsking({ states: { cluster } }: Session): boolean {
  return cluster !== undefined && cluster.asking !== ASKING.no;
}

/** Returns true if a replica may answer the client's reads. */
export function readsReplica({ states: { cluster } }: Session): boolean {
  return cluster?.readsReplica === true;
}
