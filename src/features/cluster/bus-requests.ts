/** The requests that client commands send to the cluster thread. */
import type { BusCommand } from './bus/bus-types.ts';

/** The requests of DEBUG CLUSTERLINK KILL and DEBUG DROP-CLUSTER-PACKET-FILTER. */
export type LinkRequest =
  { name: 'kill-link'; node: string; direction: string } | { name: 'drop-packets'; type: number };

/** Workers omit `hasKeys`. The acceptor fills it in, because the value must remain true until the command completes. */
type WithoutKeys<T> = T extends unknown ? Omit<T, 'hasKeys'> : never;

export type BusRequest = (WithoutKeys<BusCommand> | LinkRequest) & {
  /** The TIMEOUT of CLUSTER SETSLOT: how long the acceptor first waits for the replicas. 0 means no limit. */
  ackTimeoutMs?: number;
};

/**
 * The cluster bus port is the client port plus this offset, unless a setting or CLUSTER MEET specifies the bus port.
 */
export const BUS_PORT_OFFSET = 10_000;

/**
 * The highest epoch that a command may specify. Epochs are stored as doubles, so the limit leaves room for later
 * increments.
 */
export const MAX_EPOCH = 2 ** 52;
