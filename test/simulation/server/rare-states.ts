/** What the fixed seeds must reach, because an oracle or an operation would otherwise be tested by nothing. */

import { referenceServer } from '../../support/server-command.ts';
import type { Catalog, SeedReport } from './seed-process.ts';
import { COMPRESSION_STATES } from './workload/compression.ts';

const TOPOLOGIES = ['single', 'replicas', 'raft', 'cluster'];
/** The entries of `History.states` that are not in the catalog. */
const RARE_STATES = [
  ...['CLIENT KILL', 'CLIENT PAUSE', 'CONFIG SET appendonly no', 'CONFIG SET appendonly yes'].map(
    (operation) => `${operation} succeeds`,
  ),
  ...[
    'before an acquisition',
    'after a release',
    'between the runs of a batch',
    'before the last stage of a batch',
    'between the commands of a batch',
    'between the commands of a transaction',
    'between the commands of a script',
  ].map((point) => `workers overlap ${point}`),
  'a command waits for a latch in an overlap',
  'a script finds a latch busy in an overlap',
  'a batch queues for a ticket in an overlap',
  'a worker waits until the batch before it has ended in an overlap',
  'a restart loads an AOF that was turned on at run time',
  'a saved file has the data of its instant',
  'an index finds the same keys as a new one',
  'OOM because of a memory limit',
  'OOM because of refused memory',
  'a server survives refused buffers',
  'a server exits for lack of memory',
  'MISCONF because of a disk error',
  'CLUSTERDOWN because of an event in a group',
  'TRYAGAIN because of an event in a group',
  'UNBLOCKED because of an event in a group',
  'LOADING because of an event',
  'READONLY because of a replica',
  'CROSSSLOT because of several slot owners',
  'NOSCRIPT because of a script by its hash',
  'NOPERM because of a user with rules',
  'aborted EXEC because of a write',
  'a watched transaction runs',
  'the model of time series checks TS.ADD',
  ...(referenceServer('redis-8.8') === null ? [] : ['Redis agrees with a request']),
  'WAIT counts a replica with a write',
  'WAITAOF confirms a local write',
  'WAITAOF confirms a write on the disk of a replica',
  'WAIT confirms a write on the disk of a follower',
  'a replica lacks an acknowledged write',
  'a promoted replica uses a key that it has shown',
  'the recovery of a promoted replica is checked',
  'a snapshot shows the old value of a changed key',
  'a write meets a snapshot',
  ...Object.values(COMPRESSION_STATES),
  'a command meets an expiry time',
  ...['a snapshot', 'a defragmentation', 'the expansion of a list node', 'a conversion of lists'].map(
    (work) => `a burst is sent during ${work}`,
  ),
  'a blocked request is denied',
  'the feed is compared with a checkpoint',
  'a backup is compared with the history',
  'a restore to a time is compared with the history',
  ...['keyspace events', 'invalidations', 'MONITOR'].map((kind) => `an observer gets all ${kind}`),
];

export function requiredStates({ features, events, logStates, operations }: Catalog): string[] {
  const drawn = [...TOPOLOGIES, ...features, ...events.map(({ name }) => name)];
  return [...drawn, ...logStates, ...operations.map(({ success }) => success), ...RARE_STATES];
}

export function reachedStates({ topology, features, events, states }: SeedReport): Set<string> {
  return new Set([topology, ...features, ...Object.keys({ ...events, ...states })]);
}

/** Returns a few cheap seeds that reach all required states that any of the seeds reaches (a greedy set cover). */
export function coveringSeeds(reports: readonly SeedReport[], catalog: Catalog): number[] {
  const required = new Set(requiredStates(catalog));
  const candidates = reports.map((report) => ({ ...report, gain: reachedStates(report).intersection(required) }));
  const seeds: number[] = [];
  for (;;) {
    const worth = ({ gain, cpuSeconds }: (typeof candidates)[number]): number => gain.size / (1 + cpuSeconds);
    const { seed, gain } = candidates.reduce((best, one) => (worth(one) > worth(best) ? one : best));
    if (gain.size === 0) return seeds.sort((a, b) => a - b);
    seeds.push(seed);
    for (const candidate of candidates) candidate.gain = candidate.gain.difference(gain);
  }
}
