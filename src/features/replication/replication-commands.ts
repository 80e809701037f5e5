/** Commands of replication. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  deprecated,
  integer,
  oneOf,
  option,
  optionalToken,
  sessionCommandFamily,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { psync, replconf, sync } from './replica-link.ts';
import { failover, replicaof, role } from './replication.ts';
import { wait, waitaof } from './wait.ts';

const command = sessionCommandFamily('server');
const waiter = commandFamily('generic', 'connection');

const ADMIN: FlagName[] = ['admin', 'noscript'];
const BECOMES: FlagName[] = [...ADMIN, 'stale', 'no_async_loading'];
const ANY_STATE: FlagName[] = ['noscript', 'loading', 'stale', 'fast'];
const REPORTS: FlagName[] = [...ADMIN, 'loading', 'stale', 'allow_busy'];
const LINK: FlagName[] = [...ADMIN, 'no_async_loading', 'no_multi'];

const HOST_AND_PORT: CommandDocArgument[] = [text('host'), integer('port')];
const MASTER = oneOf('args', block('host-port', ...HOST_AND_PORT), block('no-one', token('NO'), token('ONE')));

export const REPLICATION_COMMANDS: CommandSpec[] = [
  command('replicaof', '5.0.0', 3, BECOMES, 'Makes the server a replica, or a master.', replicaof, {
    arguments: [MASTER],
  }),
  command('slaveof', '1.0.0', 3, BECOMES, 'Makes the server a replica, or a master.', replicaof, {
    arguments: [MASTER],
    ...deprecated('5.0.0', '`REPLICAOF`'),
  }),
  command('role', '2.8.12', 1, ANY_STATE, 'Returns the replication role of the server.', role, {
    acl: ['admin', 'dangerous'],
  }),
  command('failover', '6.2.0', -1, [...ADMIN, 'stale'], 'Makes a replica the new master.', failover, {
    arguments: [
      option('TO', block('target', ...HOST_AND_PORT, optionalToken('FORCE'))),
      optionalToken('ABORT'),
      option('TIMEOUT', integer('milliseconds')),
    ],
  }),
  command('psync', '2.8.0', -3, LINK, 'Starts replication; sent by replicas.', psync, {
    arguments: [text('replicationid'), integer('offset')],
  }),
  command('sync', '1.0.0', 1, LINK, 'Starts replication; sent by old replicas.', sync),
  command('replconf', '3.0.0', -1, REPORTS, 'Configures the replication link; sent by replicas.', replconf, {
    forStreamReaders: true,
    docFlags: ['syscmd'],
  }),
  waiter('wait', '3.0.0', 3, ['blocking'], [], {
    summary: 'Waits until replicas have acknowledged the writes of this connection.',
    complexity: 'O(1)',
    arguments: [integer('numreplicas'), integer('timeout')],
    tips: ['request_policy:all_shards', 'response_policy:agg_min'],
    timeout: { unitMs: 1, find: () => 2 },
    session: wait,
  }),
  waiter('waitaof', '7.2.0', 4, ['blocking'], [], {
    summary: 'Waits until the writes of this connection are fsynced to the AOF, locally and on replicas.',
    complexity: 'O(1)',
    arguments: [integer('numlocal'), integer('numreplicas'), integer('timeout')],
    tips: ['request_policy:all_shards', 'response_policy:agg_min'],
    timeout: { unitMs: 1, find: () => 3 },
    session: waitaof,
  }),
];
