/** The orders that clients' commands give to the cluster thread. */
import type { BusCommand } from './bus/bus-types.ts';

/** The orders of DEBUG CLUSTERLINK KILL and DEBUG DROP-CLUSTER-PACKET-FILTER. */
export type LinkRequest =
  | { name: 'kill-link'; node: string; direction: string }
  | { name: 'drop-packets'; type: number };

/** The acceptor adds `hasKeys`, because the answer must hold until the command is done. */
type WithoutKeys<T> = T extends unknown ? Omit<T, 'hasKeys'> : never;

export type BusRequest = WithoutKeys<BusCommand> | LinkRequest;

/** The bus port is the port for clients plus this, unless a setting or CLUSTER MEET names another. */
export const BUS_PORT_DISTANCE = 10_000;

/** The highest epoch that a command may name. Epochs are doubles, and must be able to rise. */
export const MAX_EPOCH = 2 ** 52;
