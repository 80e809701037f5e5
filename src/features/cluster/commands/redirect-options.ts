/**
 * Implements ASKING, READONLY and READWRITE in cluster mode. The slot gate (src/features/cluster/redirects) reads the
 * client state that they set.
 */

import type { Session } from '../../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../../engine/stats/client-records.ts';
import { ASKING, clusterClient } from '../cluster-client.ts';

/** Makes ASKING apply to the client's next request or, inside EXEC, to the running one. */
export function askNext(session: Session): void {
  clusterClient(session).asking = session.isExecuting ? ASKING.now : ASKING.next;
}

/**
 * Returns the action of READONLY if `isOn`, else that of READWRITE. It also updates the flag in the client's record.
 */
export function replicaReads(isOn: boolean): (session: Session) => void {
  return (session) => {
    clusterClient(session).readsReplica = isOn;
    session.server.clients.setFlag(session.record, CLIENT_FLAG.readsReplica, isOn);
  };
}
