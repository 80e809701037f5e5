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

export const RAFT_SETTINGS = [
  yesNo(
    'raft',
    'no',
    'Be a member of a Raft group. The first start without raft-peers or raft-join makes a new group.',
    { ...AT_START, listedBefore: 'cluster-announce-ip' },
  ),
  text(
    'raft-peers',
    '',
    'All members, as host or host:port for clients, separated by commas. Give all the same list. Turns raft on.',
    {
      ...AT_START,
      check: checkPeers,
      turnsOn: 'raft',
    },
  ),
  text('raft-join', '', 'host:port where any member serves clients. The first start joins its group. Turns raft on.', {
    ...AT_START,
    check: checkMember,
    turnsOn: 'raft',
  }),
  text(
    'raft-rescue',
    '',
    'The id of a group that has lost its majority for good. This member makes a new group with its data.',
    AT_START,
  ),
  integer('raft-port', 0, 0, 65535, 'TCP port for the other members. 0 = port + 10000.', AT_START),
  integer(
    'raft-regions',
    1,
    1,
    64,
    'Regions split until there are this many, and never merge. One voter with this setting is enough.',
    { ...ANY_TIME, isOnlyChecked: true },
  ),
  choice(
    'raft-redirect',
    ['proxy', 'moved'],
    'proxy',
    'A follower passes commands on to the leader, or answers MOVED.',
    ANY_TIME,
  ),
  integer(
    'raft-wait',
    3000,
    0,
    3_600_000,
    'Milliseconds that a command waits for a leader before CLUSTERDOWN.',
    ANY_TIME,
  ),
  integer(
    'raft-max-staleness',
    1000,
    0,
    3_600_000,
    'Greatest age in milliseconds of what a follower shows after READONLY.',
    ANY_TIME,
  ),
  text('raft-name', 'mymaster', 'The name of the master for Sentinel clients.', ANY_TIME),
  integer(
    'raft-election-timeout',
    600,
    50,
    60_000,
    'Milliseconds without a leader, at least, before an election. If it is not given, that of the founding counts.',
    ANY_TIME,
  ),
  size(
    'raft-snapshot-after',
    '64mb',
    1024,
    LONG_MAX,
    'A region takes a snapshot when its log has grown by this, and by the size of its last snapshot.',
    ANY_TIME,
  ),
  size(
    'raft-log-keep',
    '64mb',
    0,
    LONG_MAX,
    'Log that stays before a snapshot, for members that are behind.',
    ANY_TIME,
  ),
  size(
    'raft-reserve',
    '8mb',
    0,
    LONG_MAX,
    'Disk space held back for the log of a full disk. Space for the next snapshot is held back, too. 0 = neither.',
    ANY_TIME,
  ),
  choice(
    'raft-reads',
    ['log', 'index', 'lease'],
    'index',
    'How the leader confirms reads, unless CLIENT CONSISTENCY says otherwise.',
    ANY_TIME,
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof RAFT_SETTINGS> {}
}
