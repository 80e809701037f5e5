/**
 * A client as seen by commands: its state and, through `server`, its thread and the server. A session has no socket.
 * The connection (src/server) sets `peer`, through which the session controls the connection.
 */

import { HEAP_SHARE, HeapAccount, HeapBudget } from '../../../../native-free-shm/heap-budget.ts';
import type { SnapshotMemoryGauge } from '../../../../native-free-shm/snapshots/snapshot-memory-gauge.ts';
import type { DeferredCleanup } from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Random } from '../../../env/random.ts';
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
import { DeferredSettings, type SettingsChange } from './deferred-settings.ts';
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
 * The services of the thread and the server that commands can use. There is one instance per thread. InfoSource
 * declares everything that INFO reports.
 */
export interface ServerContext extends InfoSource {
  readonly random: Random;
  readonly commands: CommandDirectory;
  readonly control: ServerControl;
  readonly users: Users;
  /** Set by a feature if the server shares its ACL users with other servers. */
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
  /** Null on a standalone server. */
  placement: Placement | null;
  readonly propagator: Propagator;
  /** Number of this thread. */
  readonly thread: number;
  /** Returns the time of the monotonic clock, in ms. */
  uptimeMs(): number;
  /** Returns the value of `durability-rule` that is in effect. The setting is ahead of it while CONFIG SET runs. */
  durabilityRules(): string;
  /** Wakes a worker, so that it closes the clients that CLIENT KILL has marked. */
  wakeWorker(worker: number): void;
  /** Makes all threads check the commands that have not started yet again (`ShardAccess.renewGeneration`). */
  renewGeneration(): void;
}

/** Propagates commands without keys to replicas. In EXEC and scripts they become part of the transaction. */
export interface Propagator {
  /** Reserves the memory that `send` needs for these arguments. Returns false if the system refuses it. */
  reserve(session: Session, args: Args): boolean;
  /** Sends the command that consists of `name` and the arguments from index `first` onwards. */
  send(session: Session, name: string, args: Args, first: number): void;
}

/** What a session can do with its connection. */
export interface Peer extends PushPeer {
  /** True once a network client has closed its sending side. */
  readonly inputEnded?: boolean;
  /** True for a connection without a socket of its own: a client of a feature's port, or of the host program. */
  readonly isLocal?: boolean;
  /** Sends the reply of a parked command and reads the next commands. */
  complete(replyBytes: Buffer): void;
  /** Works like `complete` without a copy, for the reply from offset `start` of the thread's reply buffer. */
  completeInPlace?(start: number): void;
  /**
   * Signals that the parked command is blocked (`Session.isBlocked`), so the connection must keep detecting a client
   * disconnect.
   */
  waits(): void;
  close(): void;
  /** Closes the connection after its pending output has been sent. */
  endAfterOutput(): void;
  /** Forwards replies from another node to the client. Must not be called during a quantum. */
  passOn(buf: Buffer, start: number, end: number): void;
  /** Signals that the connection's pending output has decreased. */
  onOutputSent(): void;
  /** Sends bytes that are not a reply, to a replica. Returns true if the buffer may be reused. */
  stream(buf: Buffer, start: number, end: number): boolean;
  /** The number of output bytes that the kernel has not accepted yet. */
  readonly unsentBytes: number;
  /** The bytes of output that may still be added before the connection is closed. */
  readonly outputCapacity: number;
  /** Closes the connection because a reply does not fit into `outputCapacity`. */
  closeOverOutput(): void;
}

/** The value of Session.onceNumber after CLIENT ONCE has failed. The next request is then rejected. */
export const BAD_ONCE = -1;

const NO_STATES: readonly ClientState[] = [];

/** The heap budget for client state. All servers on a thread share it, because they share the thread's heap. */
const clientState = new HeapBudget(HEAP_SHARE.clientState);

/** The state of one client connection. It belongs to the worker that serves the connection. */
export class Session implements Listener {
  readonly server: ServerContext;
  readonly id: number;
  /**
   * The session's index in ClientRecords, the shared memory that CLIENT LIST reads. It is -1 until a record is
   * assigned.
   */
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
  /** See `vouchFor`. */
  private isVouchedFor = false;
  /** The user named by the client's TLS certificate (tls-auth-clients-user), or null. */
  certifiedUser: User | null = null;
  /**
   * The index of the per-worker node whose port the client connected to (NodePorts), or -1 for other ports. Such a
   * connection stays on that node's worker.
   */
  nodePort = -1;
  createdMs = 0;
  /** Monotonic ms when the quantum began (Clock.monotonicMs). */
  nowMs = 0;
  /** Command.id of the last command, -1 before the first. */
  lastCommand = -1;
  /** The number of commands started since the last call of `takeNewCommands`. */
  newCommands = 0;
  /** A REPLY_MODE number. */
  replyMode: number = REPLY_MODE.on;
  noEvict = false;
  noTouch = false;
  /** True if the last pipeline batch had long replies. The next one then keeps program order, so it can stop early. */
  hasLongReplies = false;
  closeAfterReply = false;
  /**
   * A user whose permissions the commands called by this client's scripts must satisfy in addition to those of `user`.
   * Null if there is no such restriction.
   */
  scriptUser: User | null = null;
  /**
   * True if the connection carries the stream of changes. It then has no output limit of its own, and its commands are
   * admitted in every server state.
   */
  readsStream = false;
  /** The per-client state of features, by name (`states`) and as a list (`stateList`). */
  readonly states: ClientStates = {};
  stateList = NO_STATES;
  /** True while the reply to the current command is pending. No other command of this client runs until then. */
  parked = false;
  /** The argument of the last call of `park`. */
  private wasPostponed = false;
  subscriptions: Subscriptions | null = null;
  isSubscriber = false;
  isMonitor = false;
  /** The state of CLIENT TRACKING, or null if it is off. */
  tracking: Tracking | null = null;
  /** True if the running command replies with push messages (SUBSCRIBE), which CLIENT REPLY does not suppress. */
  answersByPush = false;
  peer: Peer | null = null;
  /** Commands queued since MULTI; null outside MULTI. */
  multi: Transaction | null = null;
  /** If it is set before MULTI, EXEC runs this function instead of queued commands. */
  transactionBody: TransactionBody | null = null;
  /** True while EXEC is running the queued commands. */
  isExecuting = false;
  /**
   * The time that TIME returns within the running EXEC or script, in Unix microseconds. It is 0 until TIME is first
   * called.
   */
  executionMicros = 0;
  /** The command that blocks this client (BLPOP …). */
  blocked: BlockedCommand | null = null;
  /** True if the client's data command has run outside EXEC and has deferred its reply to later work on this thread. */
  isDeferred = false;
  /** The incomplete reply of EXEC, while other threads are still producing some of its elements. */
  spliced: SplicedReply | null = null;
  /** The settings that the running EXEC or script has changed, or null if there are none. */
  deferredSettings: DeferredSettings | null = null;
  /** Watched keys, and the ticket under which they are registered (src/engine/dispatch/atomic/watches.ts). */
  watched: WatchedKey[] = [];
  watchTicket = 0;
  /** The number of bytes reserved in `heap` for the watched keys. */
  watchedBytes = 0;
  /** The session name and the number of the next request, set by CLIENT ONCE. The number is 0 if there is none. */
  onceName = '';
  onceNumber = 0;
  /** The point-in-time view that the client reads (CLIENT SNAPSHOT), or null if it reads the current data. */
  readView: ReadView | null = null;
  /**
   * Accounts for the heap memory of the client's subscriptions, tracking prefixes, watched keys and queued commands.
   */
  readonly heap = new HeapAccount(clientState);
  readonly traffic = new ClientTraffic();

  constructor(server: ServerContext, id: number) {
    this.server = server;
    this.id = id;
    this.user = server.users.default;
    this.authenticated = server.users.isOpen;
  }

  /**
   * Exempts the client from the password that an embedded server has generated for its ports. Call it for a client of
   * the application itself, or one that file permissions or a certificate have admitted.
   */
  vouchFor(): void {
    this.isVouchedFor = true;
    this.authenticated ||= this.server.users.hasOnlyGeneratedPasswords;
  }

  /**
   * The shards that the client's node reports, or null if the client did not connect to a node port and therefore sees
   * all shards.
   */
  get share(): NodeShare | null {
    return this.nodePort < 0 ? null : (this.server.topology.read()!.shares[this.nodePort] ?? NO_SHARE);
  }

  /** True if the keys that the next command reads must be remembered (CLIENT TRACKING). */
  get tracks(): boolean {
    const { tracking } = this;
    if (tracking === null || tracking.broadcast) return false;
    return tracking.optIn ? tracking.caching === true : tracking.caching !== false;
  }

  /**
   * True if the client is blocked and no thread has claimed it to serve it yet. No reply is in flight then, so a push
   * cannot overtake one.
   */
  get waitsUnserved(): boolean {
    const { blocked, server, record } = this;
    return blocked !== null && server.clients.claimTicket(record) === blocked.ticket;
  }

  /**
   * True if CLIENT ONCE or CLIENT SNAPSHOT is active, so the client's requests are run by src/engine/dispatch/modes.
   */
  get hasMode(): boolean {
    return this.onceNumber !== 0 || this.readView !== null;
  }

  /**
   * Clears the CLIENT ONCE state after a command has replied, unless the command only prepares a transaction that EXEC
   * will run.
   */
  consumeOnce(command: CommandInfo | null): void {
    const duringMulti = command?.spec.duringMulti;
    if (this.multi === null && (duringMulti === undefined || duringMulti === 'ends')) this.onceNumber = 0;
  }

  closeView(): void {
    this.readView?.close();
    this.readView = null;
  }

  /** Attaches a feature's state to the session for the lifetime of the connection, and returns the state. */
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

  /** The feature state that has outstanding replies from another node, if any. */
  get busyState(): ClientState | undefined {
    return this.stateList.length === 0 ? undefined : this.stateList.find((state) => state.isBusy);
  }

  /** See `park`. */
  get isPostponed(): boolean {
    return this.parked && this.wasPostponed;
  }

  /**
   * True if the client's command is blocked or postponed, on this node or on another node. Such a command is discarded
   * if the client disconnects (rule "a disconnect cancels only blocked commands").
   */
  get isBlocked(): boolean {
    return this.isPostponed || this.isInBlockingCommand;
  }

  /**
   * True if CLIENT KILL has marked the connection, which its worker has not closed yet. Read it after the server's
   * state, because CLIENT KILL changes the state last (rule "decide under the latch").
   */
  get isKilled(): boolean {
    return this.peer !== null && this.server.clients.killWanted(this.record);
  }

  /** True if a command such as BLPOP or WAIT has blocked the client, on this node or on another node. */
  get isInBlockingCommand(): boolean {
    if (this.blocked !== null) return true;
    return this.stateList.length > 0 && this.stateList.some((state) => state.isBlocked);
  }

  /** True if the `timeout` setting may close this connection when it is idle. */
  get mayTimeOut(): boolean {
    // Internal clients, such as the host program of an embedded server, are exempt: they never leave a dead connection
    // behind.
    if (this.user === this.server.users.server) return false;
    return !this.parked && !this.isSubscriber && !this.isMonitor && this.stateList.every((state) => state.mayTimeOut);
  }

  /** True if the worker holds state for this client that usually lasts as long as the connection. */
  get isBoundToWorker(): boolean {
    const isListening = this.isSubscriber || this.isMonitor || this.tracking !== null;
    return isListening || this.readView !== null || this.stateList.some((state) => state.isBoundToWorker);
  }

  /**
   * True if the worker holds no state for this client, so the connection can move to another worker
   * (rule "move in a neutral state").
   */
  get isNeutral(): boolean {
    const isInTransaction = this.multi !== null || this.watched.length > 0;
    return !this.parked && !isInTransaction && !this.isBoundToWorker && this.stateList.every((state) => state.canMove);
  }

  /**
   * Returns and resets the number of commands started since the last call. The count for CLIENT LIST is updated this
   * way once per quantum.
   */
  takeNewCommands(): number {
    const commands = this.newCommands;
    this.newCommands = 0;
    return commands;
  }

  /** Marks the reply as pending. A postponed command (see `isPostponed` in gate.ts) counts as blocked. */
  park(isPostponed = false): void {
    this.parked = true;
    this.wasPostponed = isPostponed;
  }

  /** See Listener. */
  mayReadKey(key: Buffer, db: number): boolean {
    // Sync the users first: a worker whose clients only receive pushes runs no commands, so its users may be stale.
    this.server.users.sync();
    return this.user.isUnrestricted || this.user.mayReadKey(key, db);
  }

  /** Opens a transaction. Returns false if MULTI is already open. */
  beginMulti(): boolean {
    if (this.multi !== null) return false;
    this.multi = newTransaction();
    if (this.transactionBody !== null) this.multi.expectAnyCommand(this.server.spaces.length);
    this.server.clients.beginMulti(this.record, this.nowMs);
    return true;
  }

  /** Drops the queued commands; watched keys stay. */
  endMulti(): void {
    const { multi } = this;
    if (multi === null) return;
    this.multi = null;
    this.heap.release(multi.reservedBytes);
    // Do not recycle the queue during EXEC: if a queued command closes this client (CLIENT KILL), EXEC is still reading
    // the queue.
    if (!this.isExecuting) endTransaction(multi);
    this.server.clients.setQueued(this.record, -1, 0);
  }

  /** A command inside EXEC or a script calls this instead of ServerControl.settingsChanged, and then replies OK. */
  deferSettings(change: SettingsChange): void {
    this.deferredSettings ??= new DeferredSettings(this.server.control);
    this.deferredSettings.add(change);
  }

  /** Returns and forgets `deferredSettings`. The caller must apply them. */
  takeDeferredSettings(): DeferredSettings | null {
    const { deferredSettings } = this;
    this.deferredSettings = null;
    return deferredSettings;
  }

  /** Discards MULTI, unwatches all keys and cancels blocking. Called on RESET and when the connection closes. */
  leave(): void {
    this.endMulti();
    this.server.watches.end(this);
    this.server.blocked.leave(this);
  }

  /** Resets the session to the state of a new connection (RESET). */
  reset(): void {
    this.closeView();
    this.leave();
    for (const state of this.stateList) state.reset();
    this.db = 0;
    this.resp = 2;
    this.name = '';
    this.user = this.server.users.default;
    this.authenticated = this.server.users.isOpen;
    if (this.isVouchedFor) this.vouchFor();
    this.replyMode = REPLY_MODE.on;
    this.noEvict = false;
    this.noTouch = false;
  }
}
