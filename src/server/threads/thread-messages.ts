/** Messages between acceptor and workers, sent with postMessage: start, connections, loading, shutdown. */

import type { Socket } from 'node:net';
import type { PortKind } from '../../config/listeners.ts';
import type { SettingsMemory } from '../../config/settings-store.ts';
import type { AclLogMemory } from '../../engine/acl/acl-log.ts';
import type { UsersMemory } from '../../engine/acl/users.ts';
import type { AcceptorRequest, CoreRequest, Requester } from '../../engine/api/session/acceptor-requests.ts';
import type { PubsubMemory } from '../../engine/pubsub/pubsub-memory.ts';
import type { ScriptStoreMemory } from '../../engine/scripting/script-store.ts';
import type { ClientRecordsMemory } from '../../engine/stats/client-records.ts';
import type { CommandStatsMemory } from '../../engine/stats/command-stats.ts';
import type { ErrorStatsMemory } from '../../engine/stats/error-stats.ts';
import type { HotKeysMemory } from '../../engine/stats/hot-keys-memory.ts';
import type { LatencyHistogramsMemory } from '../../engine/stats/latency-histograms.ts';
import type { LogLevel } from '../../engine/stats/log.ts';
import type { ServerSamplesMemory } from '../../engine/stats/server-samples.ts';
import type { ShardLoadsMemory } from '../../engine/stats/shard-loads.ts';
import type { SlowLogMemory } from '../../engine/stats/slow-log.ts';
import type { ReplicationMemory } from '../../storage/backlog/replication-memory.ts';
import type { SumShare } from '../../storage/files/rdb/rdb-input.ts';
import type { RdbLoaded } from '../../storage/files/rdb/rdb-load.ts';
import type { FileScanRequest } from '../../storage/files/recovery.ts';
import type { ScanResult } from '../../storage/files/scan.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { ShardRange } from '../../storage/shard/shard-range.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { RoutingFromWorker, RoutingToWorker } from './routing-messages.ts';

// Each feature extends these interfaces by declaration merging, adding its shared memory and its message unions under
// its own name.
// biome-ignore-start lint/suspicious/noEmptyInterface: features add the members
export interface FeatureMemory {}
export interface FeatureMessagesToWorker {}
export interface FeatureMessagesFromWorker {}
// biome-ignore-end lint/suspicious/noEmptyInterface: features add the members

export type ToWorker = CoreToWorker | FeatureMessagesToWorker[keyof FeatureMessagesToWorker];
export type FromWorker =
  CoreFromWorker | (AcceptorRequest & Requester) | FeatureMessagesFromWorker[keyof FeatureMessagesFromWorker];

/** The first message to every worker. */
export interface ThreadStart {
  /** The thread number. See src/storage/shard/shared-memory.ts. */
  thread: number;
  worker: number;
  /** The highest thread number in use. */
  threads: number;
  shared: SharedMemory;
  settings: SettingsMemory;
  journal: JournalMemory;
  clients: ClientRecordsMemory;
  counters: SharedArrayBuffer;
  commandStats: CommandStatsMemory;
  errorStats: ErrorStatsMemory;
  samples: ServerSamplesMemory;
  latencyHistograms: LatencyHistogramsMemory;
  latencyEvents: SharedArrayBuffer;
  slowLog: SlowLogMemory;
  aclLog: AclLogMemory;
  shardLoads: ShardLoadsMemory;
  slotLoads: SharedArrayBuffer;
  users: UsersMemory;
  /** The logs of COMMANDLOG. */
  largeRequests: SlowLogMemory;
  largeReplies: SlowLogMemory;
  hotKeys: HotKeysMemory;
  pubsub: PubsubMemory;
  scripts: ScriptStoreMemory;
  /** See net/tls/tls-store.ts. */
  tls: SharedArrayBuffer;
  /** See src/storage/shard/topology.ts. */
  topology: SharedArrayBuffer;
  features: FeatureMemory;
  /** See src/engine/stats/save-state.ts. */
  saves: SharedArrayBuffer;
  replication: ReplicationMemory;
  rings: Rings;
  /**
   * True if sockets read into a static buffer, false if they use `data` events, and null if the server started without
   * a port.
   */
  staticReader: boolean | null;
  /** True if the workers should use io_uring (the setting io-backend). */
  usesUring: boolean;
  /** True if open connections can move between workers. */
  movesConnections: boolean;
  identity: Identity;
}

/** The memory of the rings between workers, as rings[from][to]. It is null from a worker to itself. */
export type Rings = (SharedArrayBuffer | null)[][];

/** Constant facts about the process. */
export interface Identity {
  pid: number;
  runId: string;
  startedMs: number;
  executablePath: string;
  configFile: string;
}

/** The messages from the acceptor to a worker. */
export type CoreToWorker =
  /** Take over a new connection. See Session for `nodePort`. */
  | { kind: 'client'; socket: Socket; port: PortKind; nodePort: number }
  | { kind: 'listen-unix'; path: string; mode: number; group: string }
  | { kind: 'scan'; order: FileScanRequest }
  | ({ kind: 'replay' } & ReplayRequest)
  /** Load this worker's share of the shards from an RDB file. */
  | { kind: 'load-rdb'; path: string; keepsExpired: boolean; share: LoadShare; sumShare: SumShare; shards: ShardRange }
  /** Load all shards from an append-only file of a Redis server. */
  | ({ kind: 'load-records' } & RecordsRequest)
  /** The reply for a waiting session: RESP in latin1. With `isLast` the connection closes after it. */
  | { kind: 'answer'; session: number; reply: string; isLast?: boolean }
  /** Writes have stopped: send outstanding messages to other workers, then respond with `quiet`. */
  | { kind: 'quiesce' }
  /** Close subscribers whose users may not use their channels any more, then answer `subscriptions-checked`. */
  | { kind: 'check-subscriptions' }
  | RoutingToWorker
  /** Open the rings to the workers that are about to start, then answer `rings-added`. */
  | { kind: 'add-rings'; rings: Rings }
  /** Respond with `ring-checked`, which reports whether worker `to` has read all ring messages from this worker. */
  | { kind: 'check-ring'; to: number }
  /** Exit the thread if it has no work left. Respond with `retired` in either case. */
  | { kind: 'retire' }
  /**
   * Close all connections, then respond with `stopped`. May be sent twice. If `now` is set, discard replies that wait
   * for the disk.
   */
  | { kind: 'stop'; now: boolean };

/** The messages from a worker to the acceptor. */
export type CoreFromWorker =
  | { kind: 'ready' }
  | { kind: 'scanned'; result: ScanResult }
  | { kind: 'replayed'; shard: number; commands: number }
  | { kind: 'rdb-loaded'; loaded: RdbLoaded }
  | { kind: 'records-loaded'; loaded: RecordsLoaded }
  /** The data files are corrupt, so the process must exit. */
  | { kind: 'load-failed'; message: string }
  /** The worker cannot continue without memory, so the process must exit. `line` comes from `outOfMemoryLine`. */
  | { kind: 'out-of-memory'; line: string }
  | { kind: 'listening' }
  | { kind: 'listen-failed'; message: string }
  | (CoreRequest & Requester)
  | ClaimRequest
  | { kind: 'quiet' }
  | RoutingFromWorker
  | { kind: 'subscriptions-checked' }
  | { kind: 'rings-added' }
  | { kind: 'ring-checked'; isEmpty: boolean }
  | { kind: 'retired'; ends: boolean }
  | { kind: 'stopped' }
  | { kind: 'log'; level: LogLevel; text: string };

/**
 * A worker's request that the acceptor claim (lock) a file or directory (src/server/persistence/directory-claim.ts).
 * The acceptor responds in `answer`: the first 32-bit word becomes 1 plus the length of the error message that follows
 * it.
 */
export interface ClaimRequest {
  kind: 'claim';
  purpose: string;
  parent: string;
  name: string;
  answer: SharedArrayBuffer;
}

/** A worker's channel to the acceptor: the thread's message port, or the other end of src/embedded/local-worker.ts. */
export interface AcceptorLink {
  postMessage(message: FromWorker, transfer: ArrayBuffer[]): void;
  on(event: 'message', listener: (message: ToWorker) => void): unknown;
}

/**
 * Identifies a worker's share of a parallel load: index `part` among `of` loading workers
 * (src/server/persistence/loading/load-shares.ts).
 */
export interface LoadShare {
  part: number;
  of: number;
}

/** The journal of a shard, to be replayed: files in order, each up to byte `end`. */
export interface ReplayRequest {
  shard: number;
  files: { path: string; end: number }[];
}

/** An AOF of a Redis server, to be loaded from byte offset `from`. */
export interface RecordsRequest {
  path: string;
  from: number;
  /** True for the last file, which may end in an incomplete record. */
  mayBeTorn: boolean;
  /** The setting aof-load-truncated. If true, an incomplete end is ignored. */
  loadTruncated: boolean;
  /** True if a failing record aborts startup (the setting propagation-error-behavior). */
  failureStops: boolean;
  /** The major version of the Redis that wrote the RDB data before the records, or 0. */
  redisVersion: number;
}

export interface RecordsLoaded {
  records: number;
  /** The length of the file, and of the part that was loaded. The rest is an incomplete record. */
  size: number;
  loadedTo: number;
  /** The names of the commands whose records were skipped. */
  leftOut: string[];
  /** The number of records that failed. */
  failed: number;
}
