/** The state that a cluster node keeps for a client that has sent ASKING or READONLY. */

import { ClientState } from '../../engine/api/session/client-state.ts';
import type { Session } from '../../engine/api/session/session.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    cluster?: ClusterClient;
  }
}

/** The request to which a client's ASKING applies: none, the current request, or the next request. */
export const ASKING = { no: 0, now: 1, next: 2 } as const;

/** Per-connection cluster state, created on demand by `clusterClient`. `reset` clears READONLY, but not ASKING. */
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

/** Returns true if the client's ASKING applies to the current or the next request. */
export function isAsking({ states: { cluster } }: Session): boolean {
  return cluster !== undefined && cluster.asking !== ASKING.no;
}

/** Returns true if the client has sent READONLY, so a replica may serve its reads. */
export function readsReplica({ states: { cluster } }: Session): boolean {
  return cluster?.readsReplica === true;
}
