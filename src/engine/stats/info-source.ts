/**
 * The data for INFO. ServerContext (src/engine/api/session/session.ts) provides it. All of it is read without waiting
 * for other threads.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { PagePool } from '../../../native-free-shm/memory/page-pool.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Machine } from '../../env/machine.ts';
import type { LinkState } from '../../storage/backlog/link-state.ts';
import type { ReplicaTable } from '../../storage/backlog/replica-table.ts';
import type { DiskWaits } from '../../storage/journal/disk-waits.ts';
import type { Policy } from '../../storage/journal/journal-memory.ts';
import type { CompressionCounts } from '../../storage/types/compression/compression-counts.ts';
import type { StringCompressor } from '../../storage/types/compression/string-compressor.ts';
import type { SizeLimits } from '../../storage/types/size-limits.ts';
import type { ClientRecords } from './client-records.ts';
import type { CommandStats } from './command-stats.ts';
import type { ErrorStats } from './error-stats.ts';
import type { HealthSource } from './health.ts';
import type { InfoSection } from './info.ts';
import type { LatencyHistograms } from './latency-histograms.ts';
import type { ServerCounters } from './server-counters.ts';
import type { ServerSamples } from './server-samples.ts';
import type { ShardLoads } from './shard-loads.ts';

/** The statistics of a shard. */
export interface InfoSpace {
  readonly arena: { liveBytes(): number; usedPageBytes(): number; readonly pool: PagePool };
  readonly index?: {
    readonly arena: InfoSpace['arena'];
    readonly pending: number;
    bytesOf(rule: number): number;
  } | null;
  /** The number of databases that exist, hidden ones included. */
  readonly rootCount: number;
  count(db: number): number;
  /** The numbers of keys and of keys with an expiry time, without internal keys (own-keys.ts). */
  visibleCount(db: number): number;
  visibleExpiries(db: number): number;
  /** The number of keys with an expiry time, and the bytes of their heap. */
  readonly expiries: { count(db: number): number; bytes(db: number): number };
  /** The number of hashes that have fields with an expiry time. */
  readonly fieldExpiries: { count(db: number): number };
  /** The number of keys by type and size. */
  readonly sizes: { addTo(totals: Float64Array, db: number): void };
  /** Counters of the large values that are freed incrementally (lazy free). */
  readonly values: {
    readonly objectsPending: number;
    readonly objectsFreed: number;
    readonly compressedNodes: CompressionCounts;
    readonly limits: SizeLimits;
  };
  readonly compressor: StringCompressor | null;
  readonly frameCounts: { readonly words: Float64Array } | null;
  /** Bytes of the keys of each memory rule. */
  readonly accounts: { bytesOf(rule: number): number };
  /** Returns the hash table of a database, or 0 if it has none. */
  root(db: number): Handle;
  readonly table: { bytes(root: Handle): number };
  /** The index by hash slot, if there is one. */
  readonly slots?: { readonly bytes: number } | null;
}

/** The policy, positions and sync statistics of a shard's journal. */
export interface InfoJournal {
  readonly enabled: boolean;
  readonly policy: Policy;
  head(): number;
  written(): number;
  filed(): number;
  durable(): number;
  fileBytes(): number;
  syncs(): number;
  syncMs(): number;
}

/**
 * The per-worker state of features that their commands can access. Each feature adds an optional member by declaration
 * merging, and sets it if the feature is enabled.
 */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureContext {}

export interface InfoSource {
  readonly machine: Machine;
  readonly settings: SettingsStore;
  readonly clients: ClientRecords;
  readonly commandStats: CommandStats;
  readonly errorStats: ErrorStats;
  readonly latencyHistograms: LatencyHistograms;
  readonly counters: ServerCounters;
  readonly samples: ServerSamples;
  readonly shardLoads: Pick<ShardLoads, 'busyMicros' | 'heldMicros' | 'utilization'>;
  readonly replication: InfoReplication;
  readonly infoSections: readonly InfoSection[];
  readonly health: HealthSource;
  readonly diskWaits: DiskWaits;
  readonly features: FeatureContext;
  /** Statistics of the links to other nodes. Set by Raft or cluster mode. */
  peerLinks?: { readonly linkCount: number; readonly unsentBytes: number };
  /** See src/engine/api/session/placement.ts. */
  readonly placement: { readonly splitsBySlot: boolean; readonly sendsRedirects: boolean } | null;
  readonly spaces: readonly InfoSpace[];
  readonly journals: readonly InfoJournal[];
  /** The snapshot and rewrite state, indexed by SAVE (save-state.ts). */
  readonly saves: Float64Array;

  /** The number and retained memory of the open CLIENT SNAPSHOT views. */
  readonly readViews: { readonly count: number; readonly keptBytes: number };
  readonly snapshotMemory: { boundBytes(): number; timesFull(): number };
  readonly scripting: InfoScripts;
  readonly pushes: InfoPushes;
  readonly blocked: InfoBlocked;
  readonly watches: { keyCount(): number };
  readonly shards: number;
  /** The workers that own the shards; see src/storage/shard/shard-owners.ts. */
  readonly owners: { ofShard: Int32Array; inService: number; moves: number; running(): number[] };
  readonly databases: number;
  /** The start of the server, in monotonic ms. */
  readonly startedMs: number;
  readonly runId: string;
  readonly executablePath: string;
  readonly configFile: string;
  /** The name of this thread's transport. */
  readonly ioBackend: string;
  /**
   * Returns the TLS implementation used for new connections on tls-port: `openssl`, `node`, or `none` if that port is
   * disabled.
   */
  tlsBackend(): string;
  /** Returns the seconds until the server's certificate expires, negative afterwards, or null without TLS. */
  certificateSeconds(): number | null;
  /** The names of the slower fallback paths that this thread uses because an internal Node.js API is unavailable. */
  readonly nodeFallbacks: ReadonlySet<string>;
  readonly pid: number;
  readonly loading: boolean;
  /** True while a replica serves its old data and loads a snapshot. */
  readonly asyncLoading: boolean;
  /** Returns the progress of loading the dataset. `beganMs` is a monotonic time. */
  loadProgress(): { beganMs: number; totalBytes: number; loadedBytes: number };
  /** Returns the estimated average time to live of keys with an expiry time, in ms. */
  averageTtl(db: number): number;
  /** Returns the bytes that maxmemory counts. */
  usedBytes(): number;
  diskBroken(): boolean;
  /** Returns how often commands have waited for a shard. */
  latchWaits(shard: number): number;
  /**
   * Returns a group commit statistic: the number of fsyncs (`syncs`), the number of group commits that synced
   * (`commits`), or their total time (`syncMs`).
   */
  syncStatistic(name: 'syncs' | 'commits' | 'syncMs'): number;
  /**
   * Returns the state of CLIENT PAUSE. `endMs` is a monotonic time, or 0 if there is no pause. `all` is true if reads
   * are also paused.
   */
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
  readonly dialect: { readonly name: string };
  readonly refusalEndMs: number;
  /** True if changes are recorded. */
  readonly isOpen: boolean;
  /** True if this server is a replica. */
  readonly follows: boolean;
  /** The state of a FAILOVER (src/storage/backlog/replication-memory.ts). */
  readonly failover: number;
  readonly link: Pick<LinkState, 'state' | 'stats' | 'isDataDropped'>;
  readonly applyError: { readonly text: string };
  readonly replicas: Pick<ReplicaTable, 'all' | 'candidates' | 'countGood'>;
  readonly holdsWrites: boolean;
  readonly shutdownMs: number;
  keptBytes(): { backlog: number; replicas: number };
  stats(): { head: number; first: number; secondOffset: number };
}

export interface InfoScripts {
  stats(): { scripts: number; scriptBytes: number; libraries: number; libraryBytes: number; functions: number };
}

/** The statistics of pub/sub and client-side caching. */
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
  /** Returns the number of keys whose deletion also unblocks a client (XREADGROUP). */
  endCount(): number;
}

/** A line of commandstats: its name, and the ids of the commands that it includes. */
export interface InfoCommand {
  name: string;
  ids: readonly number[];
}

/**
 * Converts a monotonic time to Unix ms according to the current system clock. The offset is rounded to 100 ms so that
 * repeated calls return the same result.
 */
export function unixMsOf(source: Pick<InfoSource, 'nowMs' | 'monotonicMs'>, monotonicMs: number): number {
  return monotonicMs + Math.round((source.nowMs() - source.monotonicMs()) / 100) * 100;
}

/**
 * Returns the server mode that INFO and HELLO report. `isNodePort` is true for a client that connected to the port of a
 * per-worker node.
 */
export function modeName({ placement }: InfoSource, isNodePort: boolean): string {
  return isNodePort || placement?.sendsRedirects ? 'cluster' : 'standalone';
}
