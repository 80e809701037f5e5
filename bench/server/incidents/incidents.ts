/** Operational problems from public Redis and Valkey reports, scaled down so that they appear within seconds. */
import { ACCESS_INCIDENTS } from './access-incidents.ts';
import { APPLICATION_INCIDENTS } from './application-incidents.ts';
import { COMMAND_INCIDENTS } from './command-incidents.ts';
import { CONNECTION_INCIDENTS } from './connection-incidents.ts';
import { OPERATION_INCIDENTS } from './operation-incidents.ts';
import type { Incident } from './scenario.ts';
import { STORAGE_INCIDENTS } from './storage-incidents.ts';
import { TOPOLOGY_INCIDENTS } from './topology-incidents.ts';

export const INCIDENTS: readonly Incident[] = [
  ...COMMAND_INCIDENTS,
  ...CONNECTION_INCIDENTS,
  ...STORAGE_INCIDENTS,
  ...TOPOLOGY_INCIDENTS,
  ...ACCESS_INCIDENTS,
  ...APPLICATION_INCIDENTS,
  ...OPERATION_INCIDENTS,
];

/** The incidents that the diagnosis does not name, each with the reason. */
export const KNOWN_MISSES: Readonly<Record<string, string>> = {
  'idle-timeout': 'Closing idle connections is the purpose of the setting, and only the client sees the failure.',
  'lock-never-released': 'The standby instances of a healthy leader election also keep failing to get a lock.',
  'stream-consumer-dead': 'The diagnosis reads no keys, so it does not see consumer groups.',
  'replica-lagging': 'A lag is reported only once it exceeds the duration of the observation.',
};
