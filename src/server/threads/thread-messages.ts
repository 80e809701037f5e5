/** Messages between acceptor and workers, sent with postMessage: start, connections, loading, shutdown. */

import type { Socket } from 'node:net';
import type { PipeMemory } from '../../../native-free-shm/broadcast-pipe.ts';
import type { SettingsMemory } from '../../config/settings-store.ts';
import type { AclLogMemory } from '../../engine/acl/acl-log.ts';
import type { UsersMemory } from '../../engine/acl/users.ts';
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
import type { BusOrder } from '../../features/cluster/bus-orders.ts';
import type { BusStatusMemory } from '../../features/cluster/bus-status.ts';
import type { ImportWork, MigrationRequest } from '../../features/cluster/slot-migration/migration-messages.ts';
import type { ShardRange } from '../../features/raft/core/raft-types.ts';
import type { RaftRequest } from '../../features/raft/raft-requests.ts';
import type { RegionToWorker } from '../../features/raft/region-messages.ts';
import type { LoadShare, SyncFromWorker, SyncToWorker } from '../../features/replication/sync-messages.ts';
import type { ReplicaOptions } from '../../storage/backlog/replica-options.ts';
import type { ReplicaPlace } from '../../storage/backlog/replica-table.ts';
import type { ReplicationMemory } from '../../storage/backlog/replication-memory.ts';
import type { SumShare } from '../../storage/files/rdb-input.ts';
import type { RdbLoaded } from '../../storage/files/rdb-load.ts';
import type { ScanOrder } from '../../storage/files/recovery.ts';
import type { ScanResult } from '../../storage/files/scan.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../storage/shard/topology.ts';
import type { RoutingFromWorker, RoutingToWorker } from './routing-messages.ts';

/** The first message to every worker. */
export interface ThreadStart {
  /** Thread number, see shard/shared-memory.ts. */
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
  /** COMMANDLOG. */
  largeRequests: SlowLogMemory;
  largeReplies: SlowLogMemory;
  hotKeys: HotKeysMemory;
  pubsub: PubsubMemory;
  scripts: ScriptStoreMemory;
  /** See net/tls-store.ts. */
  tls: SharedArrayBuffer;
  /** See cluster/topology.ts. */
  topology: SharedArrayBuffer;
  /** Null: cluster mode is off. */
  bus: BusStatusMemory | null;
  /** See admin/save-state.ts. */
  saves: SharedArrayBuffer;
  replication: ReplicationMemory;
  rings: Rings;
  /** True: sockets read into a static buffer; false: `data` events. */
  staticReader: boolean;
  /** Open connections can move between workers. */
  movesConnections: boolean;
  sockets: SocketSource;
  identity: Identity;
}

/** rings[from][to] between workers; null from a worker to itself. */
export type Rings = (SharedArrayBuffer | null)[][];

/** How accepted sockets get to a worker, see net/socket-passage.ts. */
export type SocketWay = 'transfer' | 'descriptor' | 'relay';
export interface SocketSource {
  way: SocketWay;
  /** Where the worker gets them; '' for `transfer`. */
  path: string;
}

/** Constant facts about the process. */
export interface Identity {
  pid: number;
  runId: string;
  startedMs: number;
  executablePath: string;
  configFile: string;
}

/** Options of SHUTDOWN; `save` null: as the save points say. */
export interface ShutdownRequest {
  save: boolean | null;
  now: boolean;
  force: boolean;
}

/** What is spoken on a listening socket. */
export type PortKind = 'tcp' | 'tls' | 'http';

/** Acceptor to worker. */
export type ToWorker =
  /** `nodePort`: see Session. */
  | { kind: 'client'; socket: Socket; port: PortKind; nodePort: number }
  /** Protected mode: tell the client why it is disconnected, after its TLS handshake. */
  | { kind: 'deny-tls'; socket: Socket; reply: string }
  | { kind: 'listen-unix'; path: string; mode: number }
  | { kind: 'scan'; order: ScanOrder }
  | ({ kind: 'replay' } & ReplayRequest)
  /** Load a share of the shards from an RDB file. */
  | { kind: 'load-rdb'; path: string; keepsExpired: boolean; share: LoadShare; sumShare: SumShare; shards: ShardRange }
  /** Load all shards from an append-only file of a Redis server. */
  | ({ kind: 'load-records' } & RecordsRequest)
  /** The reply for a waiting session: RESP in latin1. */
  | { kind: 'answer'; session: number; reply: string }
  /** No operation changes data any more: send outstanding messages to other workers, then answer `quiet`. */
  | { kind: 'quiesce' }
  /** Close subscribers whose users may not use their channels any more, then answer `subscriptions-checked`. */
  | { kind: 'check-subscriptions' }
  /** The role may have changed: worker 0 follows the setting replicaof. */
  | { kind: 'follow'; hasNewMaster: boolean }
  /** Delete the keys of slots that this node has lost, or all data. Answer: `slots-dropped`. */
  | { kind: 'drop-slots'; slots: SlotRange[] | 'all' }
  /** Answer: `import-worked`. */
  | { kind: 'import-work'; request: number; work: ImportWork }
  | SyncToWorker
  | RegionToWorker
  | RoutingToWorker
  /** The next step in the full synchronization of the replica whose connection has the id `client`. */
  | { kind: 'sync-step'; client: number; step: SyncStep }
  /** More workers will start. Answer: `rings-added`. */
  | { kind: 'add-rings'; rings: Rings }
  /** Has worker `to` read all messages of this one? Answer: `ring-checked`. */
  | { kind: 'check-ring'; to: number }
  /** End the thread if it has no work left. Answer: `retired`. */
  | { kind: 'retire' }
  /** May come twice; `now`: discard replies that wait for the disk. */
  | { kind: 'stop'; now: boolean };

/** Messages that bring an accepted socket. Their other fields may travel as JSON (net/socket-passage.ts). */
export type SocketMessage = Extract<ToWorker, { socket: Socket }>;

/** Worker to acceptor. */
export type FromWorker =
  | { kind: 'ready' }
  | { kind: 'scanned'; result: ScanResult }
  | { kind: 'replayed'; shard: number; commands: number }
  | { kind: 'rdb-loaded'; loaded: RdbLoaded }
  | { kind: 'records-loaded'; loaded: RecordsLoaded }
  /** The data is damaged: the process must end. */
  | { kind: 'load-failed'; message: string }
  | { kind: 'listening' }
  | { kind: 'listen-failed'; message: string }
  | (AcceptorRequest & { worker: number; session: number })
  | { kind: 'quiet' }
  | { kind: 'slots-dropped' }
  | { kind: 'region-stepped' }
  | { kind: 'full-sync'; replica: WaitingReplica }
  /** A replica is online, or has gone. */
  | { kind: 'replicas-changed' }
  | { kind: 'import-worked'; request: number; problem: string | null }
  | SyncFromWorker
  | RoutingFromWorker
  /** During a failover: the new master has accepted this server as its replica, or `problem` says why not. */
  | { kind: 'handed-over'; problem: string }
  | { kind: 'subscriptions-checked' }
  | { kind: 'rings-added' }
  | { kind: 'ring-checked'; isEmpty: boolean }
  | { kind: 'retired'; ends: boolean }
  | { kind: 'stopped' }
  | { kind: 'log'; level: LogLevel; text: string };

/** The acceptor as a worker sees it: the port of a thread, or the other end of src/embedded/local-worker.ts. */
export interface AcceptorLink {
  postMessage(message: FromWorker, transfer?: ArrayBuffer[]): void;
  on(event: 'message', listener: (message: ToWorker) => void): unknown;
}

/** What commands ask the acceptor with `ServerControl.ask`. The client waits for the reply of the handler (src/server/main/acceptor-messages.ts). */
export type AcceptorRequest =
  /** DEBUG RELOAD; `loadsAof`: DEBUG LOADAOF. */
  | { kind: 'reload'; loadsAof: boolean }
  /** DEBUG SHUFFLE-CLIENTS. */
  | { kind: 'shuffle-clients' }
  | { kind: 'save'; how: SaveHow }
  /** CONFIG SET has changed port, tls-port or bind. */
  | { kind: 'listen' }
  /** CONFIG SET has changed `workers`, and perhaps what `listen` follows. */
  | { kind: 'resize' }
  /** DEBUG MOVE-SHARD. */
  | { kind: 'move-shard'; shard: number; to: number }
  /** Gets a reply only if the shutdown is refused. */
  | { kind: 'shutdown'; request: ShutdownRequest }
  /** CLIENT PAUSE until monotonic ms `endMs`; 0 ends the pause. Gets its reply when the change is in force on all threads. */
  | { kind: 'pause'; endMs: number; all: boolean }
  | { kind: 'abort-shutdown' }
  | { kind: 'slot-migration'; request: MigrationRequest }
  | { kind: 'raft'; request: RaftRequest }
  /** Each order gets a reply. Those of one EXEC come together. */
  | { kind: 'cluster'; orders: BusOrder[] }
  /** FAILOVER; null: FAILOVER ABORT. */
  | { kind: 'failover'; order: FailoverOrder | null }
  /** The settings replicaof or replica-read-only have changed. */
  | { kind: 'replicate' }
  /** ACL SETUSER: gets its reply when no client receives messages that its user may not have. */
  | { kind: 'users-changed' };

/** A replica that needs a snapshot. */
export interface WaitingReplica extends ReplicaPlace {
  readonly worker: number;
  readonly options: ReplicaOptions;
}

/** `cut`, then `file` or `pipe`. `failed` can come at any time. */
export type SyncStep =
  | { kind: 'cut'; id: string; offset: number; historyName: string }
  /** The worker closes the file. */
  | { kind: 'file'; fd: number; bytes: number }
  | { kind: 'pipe'; pipe: PipeMemory; reader: number }
  | { kind: 'failed'; problem: string };

export interface FailoverOrder {
  /** Replicas that may become the master: the ids of their connections, and their addresses as in the setting replicaof. */
  readonly candidates: readonly { client: number; address: string }[];
  /** 0: for ever. */
  readonly timeoutMs: number;
  /** After the timeout the first candidate becomes the master, even if it lacks changes. */
  readonly force: boolean;
}

/** SAVE, BGSAVE, BGSAVE SCHEDULE, BGREWRITEAOF. */
export type SaveHow = 'save' | 'bgsave' | 'schedule' | 'rewrite';

/** The journal of a shard, to be replayed: files in order, each up to byte `end`. */
export interface ReplayRequest {
  shard: number;
  files: { path: string; end: number }[];
}

/** A file with records of a Redis server, from byte `from` on. */
export interface RecordsRequest {
  path: string;
  from: number;
  /** The last file may end in an incomplete record. */
  mayBeTorn: boolean;
  /** Setting aof-load-truncated: ignore an incomplete end. */
  loadTruncated: boolean;
  /** Setting propagation-error-behavior: a failing record stops the start. */
  failureStops: boolean;
}

export interface RecordsLoaded {
  records: number;
  /** Length of the file, and of the part that was loaded: the rest is an incomplete record. */
  size: number;
  loadedTo: number;
  /** Names of the commands whose records were skipped. */
  leftOut: string[];
  /** Number of records that failed. */
  failed: number;
}
