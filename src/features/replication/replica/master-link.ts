/**
 * A replica's link to its master, on worker 0: connects, and passes the input to the handler of the current phase.
 *
 *   connect ─► handshake ─┬─ +CONTINUE ───────────────────────────────────────► online
 *      ▲                  └─ +FULLRESYNC ─► header ─► snapshot ─► loading ──────┘  │
 *      └───────── at once if a working connection was lost, else a second later ◄──┘
 *
 * Each full sync costs the master a snapshot, so the retry delay doubles with each consecutive failed full sync.
 *
 * Invariant: no new connection is opened while the acceptor loads a snapshot, because the offset to continue from is
 *            not known yet.
 */

import { heldByMe } from '../../../../native-free-shm/sync/latch-watch.ts';
import type { Timer } from '../../../env/host.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { FAILOVER, LINK } from '../../../storage/backlog/replication-memory.ts';
import { type Dialogue, LinkError, SnapshotReceiver, takeLine } from '../psync-client.ts';
import type { SyncFailure, SyncSource } from '../sync-messages.ts';
import { ApplyErrors } from './apply-errors.ts';
import { MasterClient } from './master-client.ts';
import { type FailoverTarget, handshake, type SyncStart } from './master-handshake.ts';
import { MasterSocket } from './master-socket.ts';
import type { ParallelApply } from './parallel-apply.ts';
import { refuseStaleReads } from './role-switch.ts';
import { SnapshotTargets } from './snapshot-targets.ts';

const MAY_LACK_DATA =
  'the FAILOVER target is a master, but may lack writes of this server. Writes stay paused: run FAILOVER ABORT, and then REPLICAOF on the server whose data is to be replaced';
const NO_MEMORY = 'out of memory for a command from the master';
const NO_MEMORY_ADVICE = 'This replica keeps trying, and cannot be elected until it succeeds.';
const RETRY_MS = 1000;
/**
 * The max number of immediate retries per second. A master that closes every connection must not keep the replica busy.
 */
const MAX_QUICK_RETRIES = 50;

type Phase =
  | { name: 'down' | 'connecting' | 'loading' }
  | { name: 'handshake'; steps: Dialogue<SyncStart> }
  | { name: 'header'; start: SyncStart }
  | { name: 'snapshot'; receiver: SnapshotReceiver; lossReason?: string }
  | { name: 'online'; client: MasterClient };

/** The LINK state that INFO and ROLE show for each phase. */
const SHOWN: Readonly<Record<Phase['name'], number>> = {
  down: LINK.down,
  connecting: LINK.connecting,
  handshake: LINK.handshake,
  header: LINK.syncing,
  snapshot: LINK.syncing,
  loading: LINK.syncing,
  online: LINK.connected,
};

/** Keeps the connection to the master that the setting replicaof names, and reconnects after failures. */
export class MasterLink {
  private readonly worker: WorkerThread;
  private readonly targets: SnapshotTargets;
  private readonly applyErrors: ApplyErrors;
  private readonly parallel: () => ParallelApply;
  /** The master's address, in the form of the setting replicaof. */
  private master = '';
  private socket: MasterSocket | null = null;
  private phase: Phase = { name: 'down' };
  private retry: Timer | undefined;
  private quickRetries = 0;
  /** The number of full syncs started since this replica was last online with this master. */
  private fullSyncs = 0;
  /** True if the most recent connection started a full sync. */
  private startedFullSync = false;
  /**
   * Seconds without input from the master. They are counted per `sweep` instead of read from the clock, so that a stall
   * of this thread does not count as a timeout of the master.
   */
  private silentSeconds = 0;
  private isLoading = false;
  private readonly failoverTarget: FailoverTarget = { requests: 0 };

  constructor(worker: WorkerThread, parallel: () => ParallelApply) {
    this.worker = worker;
    this.parallel = parallel;
    this.targets = new SnapshotTargets(worker, () => this.continue());
    this.applyErrors = new ApplyErrors(worker);
    worker.host.atExit(() => this.socket?.close());
  }

  /** Connects or disconnects as needed. Call it whenever replicaof or a related setting may have changed. */
  follow(): void {
    const { settings, replication } = this.worker;
    const master = replication.follows ? settings.text('replicaof') : '';
    this.applyErrors.followSettings();
    if (master === this.master && replication.link.state !== LINK.none) {
      const goesOn = this.phase.name === 'online' && this.phase.client.hasStopped && this.applyErrors.areIgnored;
      if (goesOn) this.fail('reconnecting to request the unapplied part of the replication stream again', true);
      return;
    }
    this.master = master;
    this.fullSyncs = 0;
    this.failoverTarget.requests = 0;
    this.disconnect();
    if (master === '') return replication.link.recordDown(0);
    replication.link.begin();
    this.connect();
  }

  private enter(phase: Phase): void {
    const { settings, access, replication } = this.worker;
    this.phase = phase;
    replication.link.moveTo(SHOWN[phase.name]);
    refuseStaleReads(settings, access, replication);
    replication.link.notifier.recordState();
  }

  /**
   * Runs `work`, and closes the connection on a LinkError or an allocation failure. Does nothing if REPLICAOF has reset
   * the link state on any thread, because `follow` is about to be called.
   */
  private attempt(work: () => void): void {
    try {
      if (this.worker.replication.link.state !== LINK.none) work();
    } catch (error) {
      if (error instanceof LinkError) this.fail(error.message, false);
      else if (isAllocationFailure(error) && heldByMe(this.worker.access.latches) < 0) this.failOutOfMemory();
      else throw error;
    }
  }

  // ---- connections

  private connect(): void {
    if (this.isLoading || this.master === '') return;
    const { control, replication, settings, host } = this.worker;
    this.attempt(() => {
      control.log(`Connecting to MASTER ${this.master.replace(' ', ':')}`);
      this.silentSeconds = 0;
      this.startedFullSync = false;
      this.enter({ name: 'connecting' });
      this.socket = new MasterSocket(this.worker, this.master, {
        connected: () => {
          const steps = handshake(settings, replication, this.failoverTarget, (text) => control.log(text));
          control.log('MASTER <-> REPLICA sync started');
          this.enter({ name: 'handshake', steps });
          this.continueHandshake(steps, '');
        },
        received: () => {
          this.silentSeconds = 0;
          replication.link.recordInput(host.clock.monotonicMs());
          this.continue();
        },
        lost: (reason) => this.lost(reason),
        outOfMemory: () => this.failOutOfMemory(),
      });
    });
  }

  private lost(reason: string): void {
    const { phase } = this;
    // A snapshot that has arrived completely is still stored and loaded, because the master may never return.
    if (phase.name === 'snapshot' && phase.receiver.hasArrived(this.socket!)) {
      phase.lossReason ??= reason;
      return;
    }
    // Apply all buffered input first: it may contain the last commands of a master that has died.
    if (phase.name === 'online') this.attempt(() => phase.client.apply(Number.POSITIVE_INFINITY));
    if (this.phase === phase) this.fail(reason, phase.name === 'online' || phase.name === 'snapshot');
  }

  private disconnect(): void {
    const { phase, worker } = this;
    this.socket?.close();
    this.socket = null;
    this.retry?.close();
    if (phase.name === 'snapshot') phase.receiver.abandon();
    if (phase.name === 'online') {
      phase.client.close();
      worker.replication.link.recordDown(worker.host.clock.monotonicMs());
    }
    this.enter({ name: 'down' });
  }

  private fail(reason: string, retriesAtOnce: boolean): void {
    const { control, replication } = this.worker;
    const what = this.phase.name === 'online' ? 'Connection with master lost' : 'Sync with master failed';
    control.logAt('warning', `${what}: ${reason}`);
    replication.link.notifier.recordFailure(reason, this.phase.name !== 'connecting');
    this.disconnect();
    // Aborting the failover after the target's promotion would leave two masters that accept writes.
    if (replication.failover === FAILOVER.handingOver && this.failoverTarget.requests === 0)
      control.send({ kind: 'handed-over', errorText: reason });
    else this.reconnect(retriesAtOnce);
  }

  /**
   * Closes the connection after an allocation failure; the next connection requests the same commands again. The link
   * is briefly up on each attempt, so an apply error is set to report the problem until the replica has passed this
   * offset.
   */
  private failOutOfMemory(): void {
    if (this.phase.name === 'online' && this.worker.replication.follows)
      this.applyErrors.report(NO_MEMORY, NO_MEMORY_ADVICE);
    this.fail(NO_MEMORY, false);
  }

  private reconnect(atOnce: boolean): void {
    const { host, control } = this.worker;
    const backoffMs = this.backoffMs();
    this.retry?.close();
    if (backoffMs > 0)
      control.log(`${this.fullSyncs} full syncs have failed. The next attempt is in ${backoffMs / 1000} s`);
    if (backoffMs === 0 && atOnce && ++this.quickRetries <= MAX_QUICK_RETRIES) this.connect();
    else this.retry = host.after(Math.max(backoffMs, RETRY_MS), () => this.connect());
  }

  /**
   * Returns the backoff delay after repeated full sync failures, or 0. A single failure may be transient. An attempt
   * that started no full sync cost the master nothing, and is retried without backoff.
   */
  private backoffMs(): number {
    if (!this.startedFullSync || this.fullSyncs < 2) return 0;
    return Math.min(RETRY_MS * 2 ** (this.fullSyncs - 1), this.worker.settings.number('repl-sync-max-backoff') * 1000);
  }

  // ---- input

  /**
   * Processes the buffered input. Also called whenever the thread is woken, because the condition that blocked
   * processing may have cleared.
   */
  continue(): void {
    if (this.socket !== null) this.attempt(this.useInput);
  }

  private readonly useInput = (): void => {
    const socket = this.socket!;
    while (this.phase.name === 'handshake' || this.phase.name === 'header') {
      const line = takeLine(socket);
      if (line === null) return;
      if (this.phase.name === 'handshake') this.continueHandshake(this.phase.steps, line);
      else this.beginSnapshot(this.phase.start, line);
    }
    const { phase } = this;
    if (phase.name === 'snapshot') {
      if (phase.receiver.take(socket)) this.enter({ name: 'loading' });
      this.worker.replication.link.recordSync(phase.receiver.received, phase.receiver.total);
      if (this.phase !== phase && phase.lossReason !== undefined) return this.lost(phase.lossReason);
    }
    socket.applyBackpressure(phase.name === 'online' && phase.client.apply());
  };

  private continueHandshake(steps: Dialogue<SyncStart>, line: string): void {
    const step = steps.next(line);
    if (step.done) this.beginSync(step.value);
    else for (const command of step.value) this.socket!.send(command);
  }

  private beginSync(start: SyncStart): void {
    const { control, replication } = this.worker;
    if (start.isFull) {
      this.fullSyncs++;
      this.startedFullSync = true;
    }
    if (replication.failover === FAILOVER.handingOver) {
      // The target may have restarted with old data since the first request, so this may be the only complete copy.
      if (start.isFull && this.failoverTarget.requests > 1) throw new LinkError(MAY_LACK_DATA);
      control.send({ kind: 'handed-over', errorText: '' });
    }
    replication.link.writer = start;
    if (start.isFull) {
      control.log(`Full resync from master: ${start.id}:${start.offset}`);
      replication.link.recordSync(0, 0);
      return this.enter({ name: 'header', start });
    }
    control.log('Successful partial resynchronization with master.');
    replication.continueAs(start.id, start.dialect);
    replication.link.isDataDropped = false;
    this.goOnline();
  }

  private beginSnapshot({ id, offset, dialect }: SyncStart, header: string): void {
    const { control, settings } = this.worker;
    const keepsOld = settings.text('repl-diskless-load') === 'swapdb';
    const load = (source: SyncSource): void => {
      this.isLoading = true;
      control.send({ kind: 'begin-sync', master: this.master, source, id, offset, dialect, keepsOld });
    };
    const receiver = new SnapshotReceiver(header, () => this.targets.open(load));
    const what = receiver.total === 0 ? 'streamed RDB' : `${receiver.total} bytes`;
    control.log(`MASTER <-> REPLICA sync: receiving ${what} from master to ${this.isLoading ? 'parser' : 'disk'}`);
    this.enter({ name: 'snapshot', receiver });
  }

  /**
   * Continues after the acceptor has loaded the snapshot, or has failed to load it. The connection may have been lost
   * in the meantime.
   */
  syncEnded(failure: SyncFailure | null): void {
    this.isLoading = false;
    this.silentSeconds = 0;
    this.targets.needsFile = failure?.cause === 'large';
    if (failure === null) {
      this.worker.control.log('MASTER <-> REPLICA sync: Finished with success');
      this.applyErrors.end('a full sync has succeeded');
    } else if (failure.cause === 'unsupported' && this.worker.replication.follows) {
      this.applyErrors.report(`the snapshot of the master cannot be loaded: ${failure.errorText}`);
    }
    const retriesAtOnce = failure === null || failure.cause === 'cut' || failure.cause === 'large';
    if (this.socket === null) return this.reconnect(retriesAtOnce);
    if (failure !== null) return this.fail(failure.errorText, retriesAtOnce);
    this.attempt(() => this.goOnline());
    this.continue();
  }

  private goOnline(): void {
    const client = new MasterClient(this.worker, this.socket!, this.applyErrors, this.parallel, () => this.continue());
    this.fullSyncs = 0;
    this.enter({ name: 'online', client });
    const { replication } = this.worker;
    replication.link.notifier.recordUp(replication.id, replication.headNow());
    client.acknowledge();
  }

  // ---- supervision

  /** Closes the connection and reconnects if CLIENT KILL has targeted the master's client. */
  closeIfKilled(): void {
    if (this.phase.name === 'online' && this.phase.client.isKilled) this.fail('CLIENT KILL', true);
  }

  /** Sends an ACK to the master, and detects a timeout of the master. Called every second. */
  sweep(): void {
    const { phase, socket } = this;
    const { settings, access, replication } = this.worker;
    this.quickRetries = 0;
    // Recompute the stale state regularly, because other threads also set it from the same inputs.
    refuseStaleReads(settings, access, replication);
    if (socket === null) return;
    // Send a newline as a keepalive during the load, because a master disconnects a replica that sends nothing for
    // repl-timeout.
    if (this.isLoading) socket.socket.write('\n');
    if (phase.name === 'online') {
      phase.client.requestWorkers();
      this.attempt(() => phase.client.acknowledge());
    }
    const waitsForMaster = phase.name !== 'loading' && !socket.socket.isPaused();
    if (waitsForMaster && ++this.silentSeconds > settings.number('repl-timeout')) this.fail(timeoutText(phase), true);
  }
}

function timeoutText({ name }: Phase): string {
  if (name === 'online') return 'MASTER timeout: no data nor PING received';
  return SHOWN[name] === LINK.syncing ? 'Timeout receiving bulk data from MASTER' : 'Timeout connecting to the MASTER';
}
