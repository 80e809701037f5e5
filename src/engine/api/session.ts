/**
 * A client as commands see it: its state, and by `server` the thread and the server.
 * It has no socket. The connection (src/server) sets `peer`, through which the session can act on it.
 */

import type { DeferredCleanup } from '../../../native-free-shm/deferred-cleanup.ts';
import { HEAP_SHARE, HeapAccount, HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import type { Latch } from '../../../native-free-shm/latch.ts';
import type { SnapshotMemoryGauge } from '../../../native-free-shm/snapshot-memory-gauge.ts';
import type { BusStatus } from '../../features/cluster/bus-status.ts';
import type { SlotView } from '../../features/cluster/redirects/slot-view.ts';
import type { KeyMover } from '../../features/migrate/key-move.ts';
import { type RaftWords, READ_MODE } from '../../features/raft/raft-memory.ts';
import { LINK_STATE, type Relayed } from '../../features/raft/relayed.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplicaOptions } from '../../storage/backlog/replica-options.ts';
import type { StreamLog } from '../../storage/backlog/stream-log.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { NO_SHARE, type NodeShare, type TopologyTable } from '../../storage/shard/topology.ts';
import type { AclLog } from '../acl/acl-log.ts';
import type { User } from '../acl/user.ts';
import type { Users } from '../acl/users.ts';
import type { PushHub } from '../pubsub/push-hub.ts';
import type { Listener, PushPeer, Subscriptions } from '../pubsub/push-listener.ts';
import type { Tracking } from '../pubsub/tracking-clients.ts';
import type { ScriptRuntime } from '../scripting/script-runtime.ts';
import type { InfoSource } from '../stats/info-source.ts';
import type { LatencyEvents } from '../stats/latency-events.ts';
import type { ShardLoads } from '../stats/shard-loads.ts';
import type { SlotLoads } from '../stats/slot-loads.ts';
import type { SlowLog } from '../stats/slow-log.ts';
import { ClientTraffic } from './client-traffic.ts';
import type { Command, CommandTable } from './command.ts';
import type { HotKeys } from './hot-keys.ts';
import type { Past, PastOpener } from './past.ts';
import { REPLY_MODE } from './reply-mode.ts';
import type { ServerControl } from './server-control.ts';
import type { SizeLogs } from './size-logs.ts';
import { endTransaction, newTransaction, type Transaction } from './transaction.ts';
import type { BlockedCommand, FeedClients, SplicedReply, WaitingClients, WatchedKey, WatchedKeys } from './waiting.ts';

/** What commands can use of their thread and of the server. One object per thread. Everything that INFO shows is declared by InfoSource. */
export interface ServerContext extends InfoSource {
  readonly commands: CommandTable;
  readonly control: ServerControl;
  readonly users: Users;
  readonly aclLog: AclLog;
  /** This thread's own counters, by COUNTER. */
  readonly ownCounters: Float64Array;
  readonly latencyEvents: LatencyEvents;
  readonly shardLoads: ShardLoads;
  readonly slotLoads: SlotLoads;
  /** By shard, for steps of `cleanup`. */
  readonly latches: readonly Latch[];
  readonly slowLog: SlowLog;
  readonly sizeLogs: SizeLogs;
  readonly hotKeys: HotKeys;
  /** By shard. Without a latch, only counts and sizes may be read. */
  readonly spaces: readonly Keyspace[];
  readonly journals: readonly Journal[];
  readonly scripting: ScriptRuntime;
  readonly snapshotMemory: SnapshotMemoryGauge;
  readonly watches: WatchedKeys;
  readonly pasts: PastOpener;
  readonly blocked: WaitingClients;
  readonly feedReaders: FeedClients;
  /** Absent where there are no sockets (tests). */
  readonly keyMover?: KeyMover;
  /** Pub/sub, client-side caching and MONITOR. */
  readonly pushes: PushHub;
  readonly cleanup: DeferredCleanup;
  /** Only in cluster mode. */
  readonly bus?: BusStatus | null;
  readonly replication: StreamLog;
  readonly topology: TopologyTable;
  /** Null: Raft is off. */
  readonly raft: RaftWords | null;
  /** Null: cluster mode is off. */
  readonly slots: SlotView | null;
  /** Sends replicas a command without keys: `name`, and the arguments from `first` on. In EXEC and scripts it is part of their transaction. */
  propagate(session: Session, name: string, args: Args, first: number): void;
  /** Number of this thread. */
  readonly thread: number;
  /** Monotonic clock, ms. */
  steadyMs(): number;
  /** Wakes a worker, so that it closes the clients that CLIENT KILL has marked. */
  ringWorker(worker: number): void;
}

/** What sends the replication stream to a replica (src/features/replication/master/replica-feed.ts). */
export interface ReplicaFeedLink {
  /** Everything that was written before has left. */
  continue(): void;
  /** REPLCONF ACK. `synced`: the offset that is on its disk; -1: it did not tell. `hasStopped`: it cannot apply what follows. */
  acknowledge(offset: number, synced: number, hasStopped: boolean): void;
  /** The connection has closed. */
  end(): void;
}

/** What a session can do with its connection. */
export interface Peer extends PushPeer {
  /** Sends the reply of a parked command and reads the next commands. */
  complete(replyBytes: Buffer): void;
  /** The parked command is blocked (BLPOP): the connection must notice if the client disconnects. */
  waits(): void;
  close(): void;
  /** Closes the connection when its output has left. */
  endAfterOutput(): void;
  /** Sends replies of the leader. Must not be called during a batch. */
  passOn(buf: Buffer, start: number, end: number): void;
  /** The connection owes less output than before. */
  onOutputSent(): void;
  /** Sends bytes that are no reply, to a replica. True: the buffer may be reused. */
  stream(buf: Buffer, start: number, end: number): boolean;
  /** Output that the system has not taken yet. */
  readonly unsentBytes: number;
  /** The bytes of output that may still be added before the connection is closed. */
  readonly outputRoom: number;
  /** Closes the connection because a reply does not fit into `outputRoom`. */
  closeOverOutput(): void;
}

/** As Session.onceNumber: CLIENT ONCE has failed, so the next request is refused. */
export const BAD_ONCE = -1;

/** The command ASKING applies to no request, to the running one, or to the next one. */
export const ASKING = { no: 0, now: 1, next: 2 } as const;

/** All servers on a thread share its heap, so they share this budget. */
const clientState = new HeapBudget(HEAP_SHARE.clientState);

export class Session implements Listener {
  readonly server: ServerContext;
  readonly id: number;
  /** Its index in ClientRecords, the shared memory that CLIENT LIST reads; -1 before it has one. */
  record = -1;
  db = 0;
  resp: 2 | 3 = 2;
  authenticated: boolean;
  user: User;
  name = '';
  libName = '';
  libVersion = '';
  addr = '';
  laddr = '';
  isUnixSocket = false;
  isTls = false;
  /** The node to whose port the client has connected (cluster-ports). It stays at that node's worker. -1: another port. */
  nodePort = -1;
  createdMs = 0;
  /** Monotonic ms when the batch began (Clock.monotonicMs). */
  nowMs = 0;
  /** Command.id of the last command, -1 before the first. */
  lastCommand = -1;
  /** A REPLY_MODE number. */
  replyMode: number = REPLY_MODE.on;
  noEvict = false;
  noTouch = false;
  closeAfterReply = false;
  /** An ASKING number. */
  asking: number = ASKING.no;
  /** READONLY in cluster mode. */
  readsReplica = false;
  /** A READ_MODE number. */
  readMode: number = READ_MODE.standard;
  /** With READ_MODE.stale: the greatest age of a follower's data. */
  staleMs = 0;
  /** With READ_MODE.after: a follower must have applied what this token names. */
  afterToken = '';
  /** With Raft: another node has run a command of this connection on the data. */
  hasUsedOtherNode = false;
  /** With Raft: the last write that ran on this node is committed when this shard is durable up to this position. -1: none. */
  lastWriteShard = -1;
  lastWritePosition = 0;
  /** With Raft: its commands at other members. Null: it has none. */
  relayed: Relayed | null = null;
  /** A LINK_STATE number, and the challenge of the link. */
  linkState: number = LINK_STATE.none;
  linkNonce = '';
  /** The rights that a link's client has at its own node, which calls inside scripts need too. Null: they are not limited. */
  linkRights: { readonly text: string; readonly user: User } | null = null;
  /** What a replica has told about itself (REPLCONF). */
  replicaOptions: ReplicaOptions | null = null;
  /** The client is a replica. Null: it is not. */
  feed: ReplicaFeedLink | null = null;
  /** The running command is answered later. Until then no other command of this client runs. */
  parked = false;
  subscriptions: Subscriptions | null = null;
  isSubscriber = false;
  isMonitor = false;
  /** CLIENT TRACKING; null: off. */
  tracking: Tracking | null = null;
  /** The running command replies by pushes (SUBSCRIBE), which CLIENT REPLY does not suppress. */
  answersByPush = false;
  peer: Peer | null = null;
  /** Commands queued since MULTI; null outside MULTI. */
  multi: Transaction | null = null;
  /** EXEC is running the queued commands. */
  isExecuting = false;
  /** What TIME answers in the running EXEC or script, in unix microseconds. It is 0 until the first TIME. */
  executionMicros = 0;
  /** The command that blocks this client (BLPOP …). */
  blocked: BlockedCommand | null = null;
  /** It waits for the reply of MIGRATE, outside EXEC. */
  isMovingKeys = false;
  /** The reply of EXEC while elements of it are still missing, because other threads produce them. */
  spliced: SplicedReply | null = null;
  /** Settings changed in the running EXEC. They are applied after it, because that may need all latches. */
  private changedSettings: { names: readonly string[]; undo: () => void }[] = [];
  /** Watched keys, and the ticket under which they are registered (src/engine/dispatch/watches.ts). */
  watched: WatchedKey[] = [];
  watchTicket = 0;
  /** What the watched keys have reserved of `heap`. */
  watchedBytes = 0;
  /** CLIENT ONCE: the session and the number of the next request. 0: it has none. */
  onceName = '';
  onceNumber = 0;
  /** CLIENT SNAPSHOT: what it reads. Null: the present. */
  past: Past | null = null;
  /** The heap memory of its subscriptions, prefixes, watched keys and queued commands. */
  readonly heap = new HeapAccount(clientState);
  readonly traffic = new ClientTraffic();

  constructor(server: ServerContext, id: number) {
    this.server = server;
    this.id = id;
    this.user = server.users.default;
    this.authenticated = server.users.isOpen;
  }

  /** The shards that its node reports. Null: it has connected to no node's port, and sees all. */
  get share(): NodeShare | null {
    return this.nodePort < 0 ? null : (this.server.topology.read()!.shares[this.nodePort] ?? NO_SHARE);
  }

  /** CLIENT TRACKING: keys that the next command reads must be remembered. */
  get tracks(): boolean {
    const { tracking } = this;
    if (tracking === null || tracking.broadcast) return false;
    return tracking.optIn ? tracking.caching === true : tracking.caching !== false;
  }

  /** It is blocked and no thread has served it yet, so pushes cannot overtake a reply. */
  get waitsUnserved(): boolean {
    const { blocked, server, record } = this;
    return blocked !== null && server.clients.claimTicket(record) === blocked.ticket;
  }

  /** Its requests run in src/engine/dispatch/modes. */
  get hasMode(): boolean {
    return this.onceNumber !== 0 || this.past !== null;
  }

  /** A command has its reply. CLIENT ONCE outlasts only what leads up to EXEC. */
  useUpOnce(command: Command | null): void {
    const duringMulti = command?.spec.duringMulti;
    if (this.multi === null && (duringMulti === undefined || duringMulti === 'ends')) this.onceNumber = 0;
  }

  closePast(): void {
    this.past?.close();
    this.past = null;
  }

  /** Its command blocks, here or at the leader. */
  get isBlocked(): boolean {
    return this.blocked !== null || this.relayed?.isBlocked === true;
  }

  /** The setting `timeout` applies. For a link, that of the client's own node does. */
  get mayTimeOut(): boolean {
    const waits = this.parked || this.isSubscriber || this.relayed?.isBusy === true;
    return !waits && this.feed === null && this.linkState === LINK_STATE.none;
  }

  /** It has state in its worker that usually lasts as long as the connection. */
  get isBoundToWorker(): boolean {
    const isReplica = this.feed !== null || this.replicaOptions !== null;
    return this.isSubscriber || this.isMonitor || this.past !== null || this.tracking !== null || isReplica;
  }

  /** Its worker keeps nothing for it, so it can move to another one (rule "move in a neutral state"). */
  get isNeutral(): boolean {
    const isInTransaction = this.multi !== null || this.watched.length > 0;
    return !this.parked && !isInTransaction && !this.isBoundToWorker && this.relayed?.isNeutral !== false;
  }

  park(): void {
    this.parked = true;
  }

  /** See Listener. */
  mayReadKey(key: Buffer): boolean {
    // A worker whose clients only listen runs no command, which would bring its users up to date.
    this.server.users.sync();
    return this.user.isUnrestricted || this.user.mayReadKey(key);
  }

  /** False: MULTI is already open. */
  beginMulti(): boolean {
    if (this.multi !== null) return false;
    this.multi = newTransaction();
    this.server.clients.setQueued(this.record, 0, 0);
    return true;
  }

  /** Drops the queued commands; watched keys stay. */
  endMulti(): void {
    const { multi } = this;
    if (multi === null) return;
    this.multi = null;
    this.heap.release(multi.reservedBytes);
    // EXEC still reads the queue if one of its commands ends the client (CLIENT KILL), so it must not be reused
    if (!this.isExecuting) endTransaction(multi);
    this.server.clients.setQueued(this.record, -1, 0);
  }

  /** CONFIG SET in EXEC calls this instead of ServerControl.settingsChanged. `undo` restores the old values if the new ones fail. */
  deferSettings(names: readonly string[], undo: () => void = () => {}): null {
    this.changedSettings.push({ names, undo });
    return null;
  }

  /** After EXEC has released its latches. Errors are logged, because CONFIG SET has already replied. */
  applyDeferredSettings(): void {
    if (this.changedSettings.length === 0) return;
    const { control } = this.server;
    for (const { names, undo } of this.changedSettings.splice(0)) {
      const error = control.settingsChanged(names);
      if (error === null) continue;
      undo();
      control.log(`CONFIG SET inside MULTI: ${error}`);
    }
  }

  /** The connection ends, or RESET: ends MULTI, watches and blocking. */
  leave(): void {
    this.endMulti();
    this.server.watches.end(this);
    this.server.blocked.leave(this);
  }

  /** RESET: back to the state of a new connection. */
  reset(): void {
    this.closePast();
    this.leave();
    this.relayed?.end();
    this.db = 0;
    this.resp = 2;
    this.name = '';
    this.user = this.server.users.default;
    this.authenticated = this.server.users.isOpen;
    this.replyMode = REPLY_MODE.on;
    this.noEvict = false;
    this.noTouch = false;
    this.readsReplica = false;
    this.readMode = READ_MODE.standard;
  }
}
