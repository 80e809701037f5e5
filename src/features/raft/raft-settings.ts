/** The settings of Raft, which docs/guide/raft.md explains. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, integer, LONG_MAX, size, text, yesNo } from '../../config/setting.ts';
import type { SettingsStore } from '../../config/settings-store.ts';

const AT_START = { atStart: true, implemented: true };
const ANY_TIME = { implemented: true };

/** Splits `host:port` or `[address]:port`. Returns null if it has another form. */
export function splitAddress(address: string): { host: string; port: number } | null {
  const match = /^(?:\[([^\s\]]+)\]|([^\s:]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  return match === null || port < 1 || port > 65535 ? null : { host: match[1] ?? match[2], port };
}

/** These settings must keep their defaults on a member. */
export const EXCLUDED_BY_RAFT = ['replicaof', 'cluster-ports', 'cross-shard', 'min-replicas-to-write'] as const;
/**
 * CONFIG SET rejects these settings on a member: the Raft log replaces the AOF, and the durability rules were fixed
 * when the group was created. The Raft log cannot move with `dir`, so after CONFIG REWRITE the member would restart in
 * an empty directory, without its log and its vote.
 */
export const FIXED_WITH_RAFT: readonly string[] = [
  ...EXCLUDED_BY_RAFT,
  'dir',
  'appendonly',
  'appendfsync',
  'shard-appendfsync',
  'durability-rule',
  'tls-cluster',
];

function checkMember(value: string): string | null {
  return value === '' || splitAddress(value) !== null ? null : 'argument must be host:port';
}

/**
 * Splits the value of `raft-peers` into addresses. `port` is the default for entries without a port. A malformed entry
 * yields null.
 */
export function splitPeers(list: string, port: number): ReturnType<typeof splitAddress>[] {
  return list === '' ? [] : list.split(',').map((entry) => splitAddress(entry) ?? splitAddress(`${entry}:${port}`));
}

const MAX_PEERS = 35;

function checkPeers(value: string): string | null {
  const peers = splitPeers(value, 1);
  if (peers.includes(null)) return 'argument must be host or host:port, separated by commas';
  if (new Set(value.split(',')).size < peers.length) return 'argument names a peer twice';
  return peers.length > MAX_PEERS ? `argument names more than ${MAX_PEERS} peers` : null;
}

/** Returns true if the group presents itself as a Redis Cluster. */
export function redirectsByMoved(settings: SettingsStore): boolean {
  return settings.flag('raft') && settings.text('raft-redirect') === 'moved';
}

/**
 * Returns true if a follower reports the role `master`. A follower that replies with MOVED never does, because it
 * accepts no writes.
 */
export function followerReportsMaster(settings: SettingsStore): boolean {
  return settings.text('raft-follower-role') === 'master' && !redirectsByMoved(settings);
}

export const RAFT_SETTINGS = [
  yesNo(
    'raft',
    'no',
    'Run as a member of a Raft group. The first start without raft-peers or raft-join creates a new group.',
    { ...AT_START, listedBefore: 'cluster-announce-ip' },
  ),
  text(
    'raft-peers',
    '',
    'Client addresses of all members (host or host:port), separated by commas. Use the same list on every member. Turns raft on.',
    {
      ...AT_START,
      check: checkPeers,
      turnsOn: 'raft',
    },
  ),
  text('raft-join', '', 'Client address (host:port) of any member. The first start joins its group. Turns raft on.', {
    ...AT_START,
    check: checkMember,
    turnsOn: 'raft',
  }),
  text(
    'raft-rescue',
    '',
    'The id of a group that has permanently lost its majority. This member creates a new group from its own data.',
    AT_START,
  ),
  integer('raft-port', 0, 0, 65535, 'TCP port for Raft traffic between members. 0 = port + 10000.', AT_START),
  integer(
    'raft-regions',
    1,
    1,
    64,
    'Number of regions, each with its own log and leader. Regions split up to this number and never merge. Setting it on one voter is enough.',
    ANY_TIME,
  ),
  choice(
    'raft-redirect',
    ['proxy', 'moved'],
    'proxy',
    'Whether a follower forwards commands to the leader (proxy) or replies with MOVED (moved).',
    ANY_TIME,
  ),
  choice(
    'raft-follower-role',
    ['replica', 'master'],
    'replica',
    'The role that a forwarding follower reports in INFO and ROLE. Use master for clients that refuse a replica, such as Valkey GLIDE.',
    ANY_TIME,
  ),
  integer(
    'raft-wait',
    -1,
    -1,
    3_600_000,
    'Milliseconds that a command waits for a leader before it fails with CLUSTERDOWN. -1 = no limit, except 3000 for cluster and HTTP clients.',
    ANY_TIME,
  ),
  integer(
    'raft-max-staleness',
    1000,
    0,
    3_600_000,
    'Maximum staleness, in milliseconds, of the data that a follower serves after READONLY.',
    ANY_TIME,
  ),
  text('raft-name', 'mymaster', 'The master name that Sentinel clients ask for.', ANY_TIME),
  integer(
    'raft-election-timeout',
    600,
    50,
    60_000,
    'Minimum milliseconds without a leader before an election starts. If not set, the value with which the group was created applies.',
    ANY_TIME,
  ),
  size(
    'raft-snapshot-after',
    '64mb',
    1024,
    LONG_MAX,
    'A region takes a snapshot when its log has grown by this size, and at least by the size of its last snapshot.',
    ANY_TIME,
  ),
  size(
    'raft-log-keep',
    '64mb',
    0,
    LONG_MAX,
    'Amount of log kept after a snapshot has covered it, so that lagging members can catch up without the snapshot.',
    ANY_TIME,
  ),
  size(
    'raft-reserve',
    '8mb',
    0,
    LONG_MAX,
    'Disk space reserved for the Raft log in case the disk fills up. Space for the next snapshot is reserved in addition. 0 = no reserve.',
    ANY_TIME,
  ),
  choice(
    'raft-reads',
    ['log', 'index', 'lease'],
    'index',
    'How the leader confirms reads: by a log entry, a heartbeat round (index) or its lease. CLIENT CONSISTENCY overrides it.',
    ANY_TIME,
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof RAFT_SETTINGS> {}
}
