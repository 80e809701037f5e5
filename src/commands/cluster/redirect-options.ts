/** ASKING, READONLY and READWRITE in cluster mode. The slot gate (src/dispatch/slots) reads what they set. */
import { CLIENT_FLAG } from '../../admin/client-records.ts';
import { ASKING, type Session } from '../../command-api/session.ts';

export function askNext(session: Session): void {
  session.asking = session.isExecuting ? ASKING.now : ASKING.next;
}

export function replicaReads(isOn: boolean): (session: Session) => void {
  return (session) => {
    session.readsReplica = isOn;
    session.server.clients.setFlag(session.record, CLIENT_FLAG.readsReplica, isOn);
  };
}
