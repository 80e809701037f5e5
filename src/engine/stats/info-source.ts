/** The data for INFO. ServerContext (src/engine/api/session.ts) provides it. All of it is read without waiting for other threads. */

import type { SettingsStore } from '../../config/settings-store.ts';
import type { LinkState } from '../../storage/backlog/link-state.ts';
import type { ReplicaTable } from '../../storage/backlog/replica-table.ts';
import type { ClientRecords } from './client-records.ts';
import type { CommandStats } from './command-stats.ts';
import type { ErrorStats } from './error-stats.ts';
import type { InfoSection } from './info.ts';
import type { LatencyHistograms } from './latency-histograms.ts';
import type { ServerCounters } from './server-counters.ts';
import type { ServerSamples } from './server-samples.ts';
import type { ShardLoads } from './shard-loads.ts';

/** Figures of a shard. */
export interface InfoSpace {
  readonly arena: { liveBytes(): number; usedPageBytes(): number; committedBytes(): number };
  /** Databases that exist, hidden ones included. */
  readonly rootCount: number;
  count(db: number): number;
  /** Keys with a deadline, and bytes of their heap. */
  readonly expiries: { count(db: number): number; bytes(db: number): number };
  /** Hashes that have fields with a deadline. */
  readonly fieldExpiries: { count(db: number): number };
  /** Large values are freed in steps. */
  readonly values: { readonly objectsPending: number; readonly objectsFreed: number };
  /** Bytes of the keys of each memory rule. */
  readonly accounts: { bytesOf(rule: number): number };
  /** Hash table of a database. 0: the database has none. */
  root(db: number): number;
  readonly table: { bytes(root: number): number };
  /** The index by hash slot, in cluster mode. */
  readonly slots?: { readonly bytes: number } | null;
}

/** Positions in a shard's journal. */
export interface InfoJournal {
  readonly enabled: boolean;
  head(): number;
  written(): number;
  durable(): number;
  fileBytes(): number;
}

/** What the commands of features see of their worker. Each feature adds an optional member by declaration merging, and sets it if it is on. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureContext {}

export interface InfoSource {
  readonly settings: SettingsStore;
  readonly clients: ClientRecords;
  readonly commandStats: CommandStats;
  readonly errorStats: ErrorStats;
  readonly latencyHistograms: LatencyHistograms;
  readonly counters: ServerCounters;
  readonly samples: ServerSamples;
  readonly shardLoads: Pick<ShardLoads, 'busyMicros'>;
  readonly replication: InfoReplication;
  readonly infoSections: readonly InfoSection[];
  readonly features: FeatureContext;
  /** The links to other nodes. A feature that has some sets it. */
  peerLinks?: { readonly linkCount: number; readonly unsentBytes: number };
  readonly spaces: readonly InfoSpace[];
  readonly journals: readonly InfoJournal[];
  /** See save-state.ts. */
  readonly saves: Float64Array;

  /** Snapshots of connections. */
  readonly pasts: { readonly count: number; readonly keptBytes: number };
  readonly snapshotMemory: { boundBytes(): number; timesFull(): number };
  readonly scripting: InfoScripts;
  readonly pushes: InfoPushes;
  readonly blocked: InfoBlocked;
  readonly watches: { keyCount(): number };
  readonly shards: number;
  /** See src/storage/shard/shard-owners.ts. */
  readonly owners: { ofShard: Int32Array; inService: number; moves: number; running(): number[] };
  readonly databases: number;
  /** Monotonic ms. */
  readonly startedMs: number;
  readonly runId: string;
  readonly executablePath: string;
  readonly configFile: string;
  readonly pid: number;
  readonly loading: boolean;
  /** A replica serves its old data while it loads a snapshot. */
  readonly asyncLoading: boolean;
  /** `beganMs`: monotonic time. */
  loadProgress(): { beganMs: number; totalBytes: number; loadedBytes: number };
  /** Estimated average time to live of keys with an expiry time, in ms. */
  averageTtl(db: number): number;
  /** The bytes that maxmemory counts. */
  usedBytes(): number;
  diskBroken(): boolean;
  /** How often commands have waited for a shard. */
  latchWaits(shard: number): number;
  /** Number of fsyncs that took longer than 2 s. */
  delayedSyncs(): number;
  /** CLIENT PAUSE. `endMs`: monotonic time, 0: no pause. `all`: pauses all commands, not only writes. */
  pauseState(): { endMs: number; all: boolean };
  clockMicros(): number;
  nowMs(): number;
  /** See Clock.monotonicMs. */
  monotonicMs(): number;
  uptimeMs(): number;
}

/** The replication stream, and the replicas that get it. */
export interface InfoReplication {
  readonly id: string;
  readonly secondId: string;
  /** Changes are recorded. */
  readonly isOpen: boolean;
  /** This server is a replica. */
  readonly follows: boolean;
  /** A FAILOVER (src/storage/backlog/replication-memory.ts). */
  readonly failover: number;
  readonly link: Pick<LinkState, 'state' | 'stats'>;
  readonly applyError: { readonly text: string };
  readonly replicas: Pick<ReplicaTable, 'all' | 'countGood'>;
  readonly holdsWrites: boolean;
  readonly shutdownMs: number;
  keptBytes(): { backlog: number; replicas: number };
  stats(): { head: number; first: number; secondOffset: number };
}

export interface InfoScripts {
  stats(): { scripts: number; scriptBytes: number; libraries: number; libraryBytes: number; functions: number };
}

/** Figures of pub/sub and client-side caching. */
export interface InfoPushes {
  channelCount(): number;
  patternCount(): number;
  shardChannelCount(): number;
  trackedKeys(): number;
  trackedItems(): number;
  trackedPrefixes(): number;
  trackingClients(): number;
}

/** Numbers of keys for which clients are blocked. */
export interface InfoBlocked {
  keyCount(): number;
  /** Keys whose deletion also unblocks (XREADGROUP). */
  endCount(): number;
}

/** A line of commandstats: its name, and the ids of the commands that it includes. */
export interface InfoCommand {
  name: string;
  ids: readonly number[];
}

/** Returns the unix ms that the system clock, as it is set now, gives a monotonic time. Rounding makes two calls agree. */
export function unixMsOf(source: Pick<InfoSource, 'nowMs' | 'monotonicMs'>, monotonicMs: number): number {
  return monotonicMs + Math.round((source.nowMs() - source.monotonicMs()) / 100) * 100;
}
