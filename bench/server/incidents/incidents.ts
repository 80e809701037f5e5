/** Operational problems from public Redis and Valkey reports, scaled down so that they appear within seconds. */
import { COMMAND_INCIDENTS } from './command-incidents.ts';
import { CONNECTION_INCIDENTS } from './connection-incidents.ts';
import type { Incident } from './scenario.ts';
import { STORAGE_INCIDENTS } from './storage-incidents.ts';
import { TOPOLOGY_INCIDENTS } from './topology-incidents.ts';

export const INCIDENTS: readonly Incident[] = [
  ...COMMAND_INCIDENTS,
  ...CONNECTION_INCIDENTS,
  ...STORAGE_INCIDENTS,
  ...TOPOLOGY_INCIDENTS,
];
