/**
 * The master's client session on a replica, while the link is up: applies the master's commands in time slices, and
 * acknowledges them.
 */

import { areSynced } from '../../../engine/api/records/journal-positions.ts';
import { Session } from '../../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../../engine/stats/client-records.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { hidesUserData, withoutArguments } from '../../../engine/stats/user-data.ts';
import { addressText } from '../../../env/addresses.ts';
import { socketFd } from '../../../server/net/node-internals/handles.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { DurableHead } from '../master/durable-head.ts';
import { LinkError } from '../psync-client.ts';
import { replicaClient } from '../replica-client.ts';
import { SyncedOffset } from '../synced-offset.ts';
import type { ApplyErrors } from './apply-errors.ts';
import { MasterCommands, STOP } from './master-commands.ts';
import type { MasterError } from './master-errors.ts';
import type { MasterSocket } from './master-socket.ts';
import type { ParallelApply } from './parallel-apply.ts';

/** The time slice: the master's commands run for this long before other clients are served. */
const TURN_MS = 4;
/** Another worker is requested if commands that several workers can apply have taken this much of a second. */
const BUSY_MS = 750;

/**
 * Occupies an entry in the client table until `close`. The constructor throws LinkError if there are too many clients.
 */
export class MasterClient {
  private readonly worker: WorkerThread;
  private readonly socket: MasterSocket;
  private readonly session: Session;
  private readonly commands: MasterCommands;
  private readonly synced: SyncedOffset;
  private readonly durableHead: DurableHead;
  private readonly applyErrors: ApplyErrors;
  private readonly resume: () => void;
  /** The stream offset of the first byte of the input. */
  private offset: number;
  private spentMs = 0;
  /** The time since `requestWorkers` that was spent on commands which several workers can apply. */
  private busyMs = 0;
  /**
   * `asked` is the offset at the last REPLCONF GETACK, and `reportedSynced` is the last FACK offset sent. Both are
   * initially -1.
   */
  private asked = -1;
  private reportedSynced = -1;
  /** True if a REPLCONF GETACK has not been answered. The answer follows the turn, so that it covers the GETACK too. */
  private isAsked = false;
  /** The offset that is as durable as the fsync policies require. No ACK reports more. */
  private durable = 0;
  /** `owed` is the applied offset at the last `acknowledge`, and `reported` is the last ACK offset sent. */
  private owed = 0;
  private reported = 0;

  /** `resume` must cause another call of `apply`. */
  constructor(
    worker: WorkerThread,
    socket: MasterSocket,
    applyErrors: ApplyErrors,
    parallel: () => ParallelApply,
    resume: () => void,
  ) {
    const { executor, replication: log } = worker;
    this.worker = worker;
    this.socket = socket;
    this.applyErrors = applyErrors;
    this.resume = resume;
    this.offset = log.headNow();
    this.synced = new SyncedOffset(-1, (positions) => areSynced(worker.durability.journals, positions));
    this.durableHead = new DurableHead({ log, durability: worker.durability, ctx: executor.ctx });
    this.session = openSession(worker, socket);
    this.commands = new MasterCommands(worker, this.session, parallel, (error) => this.reportFailure(error));
    // The bytes of the GETACK itself are not in the stream yet.
    replicaClient(this.session).onGetAck = () => {
      this.asked = log.headNow();
      this.isAsked = true;
    };
  }

  get isKilled(): boolean {
    return this.worker.clientRecords.killWanted(this.session.record);
  }

  /** True after a write of the master has failed. Only a new connection can deliver that write again. */
  get hasStopped(): boolean {
    return this.commands.stop === STOP.failed;
  }

  /**
   * Applies the received commands for at most about `turnMs`. Returns true if more input is needed to continue. Throws
   * LinkError.
   */
  apply(turnMs = TURN_MS): boolean {
    const { socket, worker } = this;
    worker.replication.link.recordRead(this.offset + socket.bytes);
    if (this.hasStopped) this.discardInput();
    const mayRun = socket.bytes > 0 && this.spentMs < turnMs && !this.isKilled && !this.waitsForDisk();
    if (!mayRun) this.commands.leavePriority();
    const needsMore = mayRun && this.runTurn(turnMs);
    this.updateDurable();
    if (this.reported < Math.min(this.durable, this.owed)) this.sendAck();
    if (this.asked > this.reportedSynced) this.reportSynced();
    return needsMore || this.hasStopped;
  }

  /**
   * Discards the input. Otherwise the master would reach its output buffer limit, disconnect this replica, and start a
   * useless full sync.
   */
  private discardInput(): void {
    const { socket } = this;
    this.offset += socket.bytes;
    socket.frameBytes = 0;
    socket.consume(socket.bytes);
  }

  /**
   * Returns true if applying must wait because of a disk error. After a failed fsync, this cannot be overridden:
   * nothing may change until all data is in new files (rule "a failed fsync is final").
   */
  private waitsForDisk(): boolean {
    const { durability, settings } = this.worker;
    return durability.diskBroken() && (durability.syncFailed() || !settings.flag('replica-ignore-disk-write-errors'));
  }

  private runTurn(turnMs: number): boolean {
    const { socket, commands, worker } = this;
    const { clock } = worker.host;
    this.session.nowMs = worker.readClock();
    const beganMs = clock.uptimeMs();
    const bytes = commands.run(socket.unread(), beganMs + turnMs - this.spentMs);
    socket.consume(bytes);
    socket.frameBytes = commands.neededBytes;
    this.offset += bytes;
    worker.clientRecords.countRead(this.session.record, bytes);
    if (bytes > 0) this.endQuantum();
    if (this.hasStopped || this.isAsked) this.acknowledge();
    if (!this.hasStopped && bytes > 0) this.applyErrors.recordApplied(worker.replication.headNow());
    if (commands.stop === STOP.malformed) {
      this.applyErrors.report(`the stream of the master cannot be read: ${commands.reader.error}`);
      throw new LinkError(commands.reader.error);
    }
    // Accumulate the time across calls, because one event loop iteration can deliver many reads.
    const tookMs = clock.uptimeMs() - beganMs;
    this.spentMs += tookMs;
    if (commands.gainsFromWorkers) this.busyMs += tookMs;
    if (this.spentMs >= turnMs || commands.stop === STOP.time) worker.host.soon(this.nextTurn);
    return commands.stop === STOP.input;
  }

  private readonly nextTurn = (): void => {
    this.spentMs = 0;
    this.resume();
  };

  /** Requests another worker if the workers in service hardly keep up with the master. Call it every second. */
  requestWorkers(): void {
    const { access, control, executor } = this.worker;
    const workers = Math.min(access.owners.inService + 1, executor.ctx.shards);
    if (this.busyMs > BUSY_MS) control.send({ kind: 'workers-wanted', workers });
    this.busyMs = 0;
  }

  private endQuantum(): void {
    const { durability, dispatcher, clientRecords, replication } = this.worker;
    const { record, nowMs, lastCommand, db } = this.session;
    durability.drainAll();
    clientRecords.touch(record, nowMs, lastCommand, db);
    clientRecords.countCommands(record, this.session.takeNewCommands());
    dispatcher.notifyThreads();
    // Report progress only while still a replica: after a promotion, the offset belongs to a different replication
    // history.
    if (replication.follows) replication.link.notifier.recordApplied(replication.headNow());
  }

  /**
   * Sends an ACK as soon as the fsynced offset advances, because a client of the master may be blocked in WAITAOF
   * (rule "register, then check again").
   */
  private reportSynced(): void {
    const { durability, replication, start } = this.worker;
    if (!durability.journals[0].enabled) return;
    durability.control.register(start.thread);
    if (this.syncedUpTo(replication.headNow()) > this.reportedSynced) this.sendAck();
  }

  /** Advances `durable`. If that takes an fsync, requests it, and `apply` is called again after it. */
  private updateDurable(): void {
    if (!this.waitsForDisk()) this.durable = this.durableHead.now();
    this.worker.replication.link.durableOffset = this.durable;
  }

  /**
   * Sends an ACK now, and further ones until they cover what has been applied so far. Under the policy `always`, an ACK
   * covers only synced writes, as in Redis, because FAILOVER and WAIT rely on it (rule "durable before visible").
   */
  acknowledge(): void {
    this.isAsked = false;
    this.owed = this.worker.replication.headNow();
    this.sendAck();
  }

  private sendAck(): void {
    const { durability, replication } = this.worker;
    // Write the journals to their files first: acknowledged data must survive a crash of the process.
    durability.drainAllBlocking();
    this.updateDurable();
    this.reportedSynced = this.syncedUpTo(replication.headNow());
    this.reported = Math.max(this.durable, this.reportedSynced);
    const synced = this.reportedSynced < 0 ? [] : ['FACK', this.reportedSynced];
    // With STOPPED, a Skein master excludes this replica from min-replicas-to-write. Redis and Valkey ignore these two
    // arguments.
    const stopped = replication.applyError.exists ? ['STOPPED', 1] : [];
    const bytes = this.socket.send(['REPLCONF', 'ACK', this.reported, ...synced, ...stopped]);
    this.worker.clientRecords.countSent(this.session.record, bytes);
  }

  /** Returns the FACK offset for an acknowledgement, or -1 if there is none. */
  private syncedUpTo(applied: number): number {
    const { journals } = this.worker.durability;
    return journals.every((journal) => journal.isRecoverable) ? this.synced.update(applied, journals) : -1;
  }

  /**
   * Logs and counts a failed command of the master. propagation-error-behavior never terminates a writable replica,
   * because its own clients can cause such errors.
   */
  private reportFailure({ name, error: reply, isFatal, needsFullSync }: MasterError): void {
    const { control, settings, counters } = this.worker;
    const error = hidesUserData(settings) ? withoutArguments(reply) : reply;
    const text = `The command '${name}' of the master has failed: ${error}`;
    counters[COUNTER.failedMasterCommands]++;
    control.logAt('warning', `== CRITICAL == ${text}`);
    const repair = needsFullSync ? ' (later commands were applied in parallel, so a full sync is needed)' : '';
    if (isFatal) this.applyErrors.report(`the command '${name}' of the master has failed: ${error}${repair}`);
    if (settings.text('propagation-error-behavior') !== 'ignore' && settings.flag('replica-read-only'))
      control.die(new Error(`${text} (propagation-error-behavior)`));
  }

  close(): void {
    this.commands.close();
    this.worker.clientRecords.close(this.session.record);
  }
}

function openSession({ server }: WorkerThread, { socket }: MasterSocket): Session {
  const session = new Session(server, server.clients.nextId());
  const addr = (session.addr = addressText(socket.remoteAddress, socket.remotePort));
  const laddr = (session.laddr = addressText(socket.localAddress, socket.localPort));
  session.user = server.users.server;
  session.authenticated = true;
  session.record = server.clients.open({
    id: session.id,
    addr,
    laddr,
    fd: socketFd(socket),
    nowMs: server.monotonicMs(),
  });
  if (session.record < 0) throw new LinkError('there are too many clients');
  server.clients.setFlag(session.record, CLIENT_FLAG.master, true);
  return session;
}
