/**
 * A client as commands see it: its state, and through `server` the thread and the server.
 * It has no socket. The connection (src/server) sets `peer`, through which the session can act on it.
 */

import { HEAP_SHARE, HeapAccount, HeapBudget } from '../../../../native-free-shm/heap-budget.ts';
import type { SnapshotMemoryGauge } from '../../../../native-free-shm/snapshots/snapshot-memory-gauge.ts';
import type { DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Args } from '../../../resp/args.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { NO_SHARE, type NodeShare, type TopologyTable } from '../../../storage/shard/topology.ts';
import type { AclLog } from '../../acl/acl-log.ts';
import type { User } from '../../acl/user.ts';
import type { Users } from '../../acl/users.ts';
import type { PushHub } from '../../pubsub/push-hub.ts';
import type { Listener, PushPeer, Subscriptions } from '../../pubsub/push-listener.ts';
import type { Tracking } from '../../pubsub/tracking-clients.ts';
import type { ScriptRuntime } from '../../scripting/script-runtime.ts';
import type { InfoSource } from '../../stats/info-source.ts';
import type { LatencyEvents } from '../../stats/latency-events.ts';
import type { ShardLoads } from '../../stats/shard-loads.ts';
import type { SlotLoads } from '../../stats/slot-loads.ts';
import type { SlowLog } from '../../stats/slow-log.ts';
import type { CommandDirectory, CommandInfo } from '../spec/command-info.ts';
import type { ClientState, ClientStates } from './client-state.ts';
import { ClientTraffic } from './client-traffic.ts';
import type { HotKeys } from './hot-keys.ts';
import type { TransactionBody } from './open-transaction.ts';
import type { Placement } from './placement.ts';
import type { ReadView, ReadViewOpener } from './read-view.ts';
import { REPLY_MODE } from './reply-mode.ts';
import type { ServerControl } from './server-control.ts';
import type { SizeLogs } from './size-logs.ts';
import { endTransaction, newTransaction, type Transaction } from './transaction.ts';
import type { UserKeeper } from './user-keeper.ts';
import type { BlockedCommand, SplicedReply, WaitingClients, WatchedKey, WatchedKeys } from './waiting.ts';

/**
 * What commands can use of their thread and of the server. One object per thread. Everything that INFO shows is
 * declared by InfoSource.
 */
export interface ServerContext extends InfoSource {
  readonly commands: CommandDirectory;
  readonly control: ServerControl;
  readonly users: Users;
  /** A feature sets it if the server shares its users with others. */
  userKeeper?: UserKeeper;
  readonly aclLog: AclLog;
  /** This thread's own counters, by COUNTER. */
  readonly ownCounters: Float64Array;
  readonly latencyEvents: LatencyEvents;
  readonly shardLoads: ShardLoads;
  readonly slotLoads: SlotLoads;
  /** The latch of each shard, for the steps of `cleanup`. */
  readonly latches: readonly Latch[];
  readonly slowLog: SlowLog;
  readonly sizeLogs: SizeLogs;
  readonly hotKeys: HotKeys;
  /** The keyspace of each shard. Without a latch, only counts and sizes may be read. */
  readonly spaces: readonly Keyspace[];
  /** The shard number of each hash slot. */
  readonly shardOfSlot: Uint8Array;
  readonly journals: readonly Journal[];
  readonly scripting: ScriptRuntime;
  readonly snapshotMemory: SnapshotMemoryGauge;
  readonly watches: WatchedKeys;
  readonly readViews: ReadViewOpener;
  readonly blocked: WaitingClients;
  /** Pub/sub, client-side caching and MONITOR. */
  readonly pushes: PushHub;
  readonly cleanup: DeferredCleanup;
  readonly replication: StreamLog;
  readonly topology: TopologyTable;
  /** It is null on a server that has all its data alone. */
  placement: Placement | null;
  /**
   * Sends replicas a command without keys: `name`, and the arguments from `first` on. In EXEC and scripts it is part of
   * their transaction.
   */
  propagate(session: Session, name: string, args: Args, first: number): void;
  /** Number of this thread. */
  readonly thread: number;
  /** Returns the time of the monotonic clock, in ms. */
  uptimeMs(): number;
  /** Wakes a worker, so that it closes the clients that CLIENT KILL has marked. */
  wakeWorker(worker: number): void;
}

/** What a session can do with its connection. */
export interface Peer extends PushPeer {
  /** Sends the reply of a parked command and reads the next commands. */
  complete(replyBytes: Buffer): void;
  /** Reports that the parked command is blocked (BLPOP), so the connection must notice if the client disconnects. */
  waits(): void;
  close(): void;
  /** Closes the connection when its output has left. */
  endAfterOutput(): void;
  /** Sends replies of another node. Must not be called during a batch. */
  passOn(buf: Buffer, start: number, end: number): void;
  /** Reports that the connection owes less output than before. */
  onOutputSent(): void;
  /** Sends bytes that are not a reply, to a replica. Returns true if the buffer may be reused. */
  stream(buf: Buffer, start: number, end: number): boolean;
  /** Output that the system has not taken yet. */
  readonly unsentBytes: number;
  /** The bytes of output that may still be added before the connection is closed. */
  readonly outputCapacity: number;
  /** Closes the connection because a reply does not fit into `outputCapacity`. */
  closeOverOutput(): void;
}

/** The value of Session.onceNumber after CLIENT ONCE has failed. The next request is then refused. */
export const BAD_ONCE = -1;

const NO_STATES: readonly ClientState[] = [];

/** All servers on a thread share its heap, so they share this budget. */
const clientState = new HeapBudget(HEAP_SHARE.clientState);

/** The state of one client connection. It belongs to the worker that serves the connection. */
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
  /** The user that the client's certificate has named (tls-auth-clients-user). */
  certifiedUser: User | null = null;
  /**
   * The node to whose port the client has connected (NodePorts). It stays at that node's worker. It is -1 for other
   * ports.
   */
  nodePort = -1;
  createdMs = 0;
  /** Monotonic ms when the batch began (Clock.monotonicMs). */
  nowMs = 0;
  /** Command.id of the last command, -1 before the first. */
  lastCommand = -1;
  /** The commands that have begun since `takeNewCommands`. */
  newCommands = 0;
  /** A REPLY_MODE number. */
  replyMode: number = REPLY_MODE.on;
  noEvict = false;
  noTouch = false;
  closeAfterReply = false;
  /**
   * Rights that the calls inside its scripts need besides those of `user`. It is null if there are no further limits.
   */
  scriptUser: User | null = null;
  /**
   * The connection carries the stream of changes. It has no output limit of its own, and its commands pass in every
   * state.
   */
  readsStream = false;
  /** What features keep for this client, by name and as a list. */
  readonly states: ClientStates = {};
  stateList = NO_STATES;
  /** The running command is answered later. Until then no other command of this client runs. */
  parked = false;
  subscriptions: Subscriptions | null = null;
  isSubscriber = false;
  isMonitor = false;
  /** The state of CLIENT TRACKING, or null if it is off. */
  tracking: Tracking | null = null;
  /** The running command replies by pushes (SUBSCRIBE), which CLIENT REPLY does not suppress. */
  answersByPush = false;
  peer: Peer | null = null;
  /** Commands queued since MULTI; null outside MULTI. */
  multi: Transaction | null = null;
  /** If it is set before MULTI, EXEC runs this function instead of queued commands. */
  transactionBody: TransactionBody | null = null;
  /** EXEC is running the queued commands. */
  isExecuting = false;
  /** What TIME answers in the running EXEC or script, in unix microseconds. It is 0 until the first TIME. */
  executionMicros = 0;
  /** The command that blocks this client (BLPOP …). */
  blocked: BlockedCommand | null = null;
  /** Its data command has run outside EXEC, and left the reply to later work of this thread. */
  isDeferred = false;
  /** The reply of EXEC while elements of it are still missing, because other threads produce them. */
  spliced: SplicedReply | null = null;
  /** Settings changed in the running EXEC. They are applied after it, because that may need all latches. */
  private changedSettings: { names: readonly string[]; undo: () => void }[] = [];
  /** Watched keys, and the ticket under which they are registered (src/engine/dispatch/atomic/watches.ts). */
  watched: WatchedKey[] = [];
  watchTicket = 0;
  /** What the watched keys have reserved of `heap`. */
  watchedBytes = 0;
  /** The session name and the number of the next request, set by CLIENT ONCE. The number is 0 if there is none. */
  onceName = '';
  onceNumber = 0;
  /** The past state that the client reads (CLIENT SNAPSHOT), or null if it reads the present. */
  readView: ReadView | null = null;
  /** The heap memory of its subscriptions, prefixes, watched keys and queued commands. */
  readonly heap = new HeapAccount(clientState);
  readonly traffic = new ClientTraffic();

  constructor(server: ServerContext, id: number) {
    this.server = server;
    this.id = id;
    this.user = server.users.default;
    this.authenticated = server.users.isOpen;
  }

  /** The shards that its node reports, or null if it has not connected to a node's port and so sees all. */
  get share(): NodeShare | null {
    return this.nodePort < 0 ? null : (this.server.topology.read()!.shares[this.nodePort] ?? NO_SHARE);
  }

  /** True if the keys that the next command reads must be remembered (CLIENT TRACKING). */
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
    return this.onceNumber !== 0 || this.readView !== null;
  }

  /** Uses up CLIENT ONCE when a command has its reply, unless the command only leads up to EXEC. */
  useUpOnce(command: CommandInfo | null): void {
    const duringMulti = command?.spec.duringMulti;
    if (this.multi === null && (duringMulti === undefined || duringMulti === 'ends')) this.onceNumber = 0;
  }

  closeView(): void {
    this.readView?.close();
    this.readView = null;
  }

  /** Keeps a feature's state until the connection ends, and returns it. */
  addState<Name extends keyof ClientStates, State extends ClientStates[Name] & ClientState>(
    name: Name,
    state: State,
  ): State {
    this.states[name] = state;
    this.stateList = [...this.stateList, state];
    return state;
  }

  /** See ClientState. */
  get isProxied(): boolean {
    return this.stateList.length > 0 && this.stateList.some((state) => state.isProxied);
  }

  /** The state that still owes the client replies of another node, if there is one. */
  get busyState(): ClientState | undefined {
    return this.stateList.length === 0 ? undefined : this.stateList.find((state) => state.isBusy);
  }

  /** Its command blocks, here or at another node. */
  get isBlocked(): boolean {
    return this.blocked !== null || (this.stateList.length > 0 && this.stateList.some((state) => state.isBlocked));
  }

  /** The setting `timeout` applies. */
  get mayTimeOut(): boolean {
    // The server's own clients, such as the program around an embedded server, never leave a dead connection behind.
    if (this.user === this.server.users.server) return false;
    return !this.parked && !this.isSubscriber && this.stateList.every((state) => state.mayTimeOut);
  }

  /** It has state in its worker that usually lasts as long as the connection. */
  get isBoundToWorker(): boolean {
    const isListening = this.isSubscriber || this.isMonitor || this.tracking !== null;
    return isListening || this.readView !== null || this.stateList.some((state) => state.isBoundToWorker);
  }

  /** Its worker keeps nothing for it, so it can move to another one (rule "move in a neutral state"). */
  get isNeutral(): boolean {
    const isInTransaction = this.multi !== null || this.watched.length > 0;
    return !this.parked && !isInTransaction && !this.isBoundToWorker && this.stateList.every((state) => state.canMove);
  }

  /** Returns the number of commands since the last call. CLIENT LIST gets them once per batch. */
  takeNewCommands(): number {
    const commands = this.newCommands;
    this.newCommands = 0;
    return commands;
  }

  park(): void {
    this.parked = true;
  }

  /** See Listener. */
  mayReadKey(key: Buffer, db: number): boolean {
    // A worker whose clients only listen runs no command, that would bring its users up to date.
    this.server.users.sync();
    return this.user.isUnrestricted || this.user.mayReadKey(key, db);
  }

  /** Opens a transaction. Returns false if MULTI is already open. */
  beginMulti(): boolean {
    if (this.multi !== null) return false;
    this.multi = newTransaction();
    if (this.transactionBody !== null) this.multi.expectAnyCommand(this.server.spaces.length);
    this.server.clients.setQueued(this.record, 0, 0);
    return true;
  }

  /** Drops the queued commands; watched keys stay. */
  endMulti(): void {
    const { multi } = this;
    if (multi === null) return;
    this.multi = null;
    this.heap.release(multi.reservedBytes);
    // EXEC still reads the queue if one of its commands ends the client (CLIENT KILL), so the queue must not be reused.
    if (!this.isExecuting) endTransaction(multi);
    this.server.clients.setQueued(this.record, -1, 0);
  }

  /**
   * CONFIG SET in EXEC calls this instead of ServerControl.settingsChanged. `undo` restores the old values if the new
   * ones fail.
   */
  deferSettings(names: readonly string[], undo: () => void = () => {}): null {
    this.changedSettings.push({ names, undo });
    return null;
  }

  /**
   * Applies the deferred settings, after EXEC has released its latches. Errors are logged, because CONFIG SET has
   * already replied.
   */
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

  /** Ends MULTI, watches and blocking, on RESET or when the connection ends. */
  leave(): void {
    this.endMulti();
    this.server.watches.end(this);
    this.server.blocked.leave(this);
  }

  /** Goes back to the state of a new connection (RESET). */
  reset(): void {
    this.closeView();
    this.leave();
    for (const state of this.stateList) state.reset();
    this.db = 0;
    this.resp = 2;
    this.name = '';
    this.user = this.server.users.default;
    this.authenticated = this.server.users.isOpen;
    this.replyMode = REPLY_MODE.on;
    this.noEvict = false;
    this.noTouch = false;
  }
}
