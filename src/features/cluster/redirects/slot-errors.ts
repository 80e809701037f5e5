/** The errors of the slot gate. Cluster clients parse them. */
import type { Session } from '../../../engine/api/session/session.ts';
import type { SlotNode } from './slot-table.ts';

export const SLOT_ERROR = {
  crossSlot: "CROSSSLOT Keys in request don't hash to the same slot",
  tryAgain: 'TRYAGAIN Multiple keys request during rehashing of slot',
  down: 'CLUSTERDOWN The cluster is down',
  onlyReads: 'CLUSTERDOWN The cluster is down and only accepts read commands',
  notServed: 'CLUSTERDOWN Hash slot not served',
  notInSnapshot: 'SNAPSHOT This node did not have the whole slot when the snapshot began',
} as const;

/**
 * Returns a redirection error without the leading `-`, such as `MOVED 12 host:6379`. A TLS client is given the TLS
 * port.
 */
export function redirection(kind: 'MOVED' | 'ASK', slot: number, node: SlotNode, { server, isTls }: Session): string {
  const type = server.settings.text('cluster-preferred-endpoint-type');
  const host = type === 'ip' ? node.ip : type === 'hostname' ? node.hostname || '?' : '';
  return `${kind} ${slot} ${host}:${isTls ? node.tlsPort || node.port : node.port || node.tlsPort}`;
}
