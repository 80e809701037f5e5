/**
 * The Raft thread's access to the state machine. This thread takes no latch, so a slow command cannot delay heartbeats.
 * It builds log entries and advances durable positions directly in shared memory; worker 0 applies log entries
 * (entry-queue.ts), and the acceptor performs all other operations (region-tasks.ts).
 */

import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { type Host, repeat, type Timer } from '../../../env/host.ts';
import type { ProcessMemory } from '../../../server/main/process-memory.ts';
import { JournalControl } from '../../../storage/journal/journal-control.ts';
import type { JournalMemory } from '../../../storage/journal/journal-memory.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { FIRST_WORKER, PROCESS } from '../../../storage/shard/shared-memory.ts';
import type { RaftLog } from '../core/raft-log.ts';
import type { LogEntry } from '../core/raft-types.ts';
import { EntryCutter } from '../entry-cutter.ts';
import { LogObserver } from '../failover/log-observer.ts';
import { inSlices, type OnSlice } from '../long-work.ts';
import { type RegionDescription, SharedRaftState, type SharedRegionState, STATUS, TICKET } from '../raft-memory.ts';
import type { DataPorts, RegionOutcome, RegionTask } from '../region-messages.ts';
import type { ApplyFailure, Done, RegionData, RegionStatus } from '../region-ports.ts';
import { withoutUsers } from '../users/user-lines.ts';

/**
 * The minimum interval between two apply requests, so that a follower under load does not wake its worker for each log
 * entry.
 */
const APPLY_GAP_MS = 4;
/**
 * Waiting workers are also woken at this interval, because a write that waits for free journal space does not recheck
 * after registering as a waiter.
 */
const WAITERS_MS = 100;
/**
 * The snapshot thread is started after this many bytes of log entries. It is started early because a leader creates no
 * log entries while a snapshot is starting.
 */
const PREPARE_AFTER_BYTES = 1 << 20;

/** The Raft thread's connection to the acceptor and the workers. `open` returns the RegionData of a region. */
export class DataLink {
  readonly host: Host;
  readonly journal: JournalMemory;
  readonly control: JournalControl;
  readonly ports: DataPorts;
  /** The number of new regions whose shards the workers still attribute to the parent region. */
  openingRegions = 0;
  readonly raft: SharedRaftState;
  onSlice: OnSlice;
  /** The doorbells, indexed by thread number. */
  private readonly doorbells: Doorbell[];
  private readonly expected = new Map<number, (outcome: RegionOutcome) => void>();
  private lastId = 0;
  private readonly timer: Pick<Timer, 'close'>;

  constructor(
    host: Host,
    { shared, journal, features }: Pick<ProcessMemory, 'shared' | 'journal' | 'features'>,
    ports: DataPorts,
  ) {
    this.host = host;
    this.timer = repeat(host, WAITERS_MS, () => this.wakeWaiters());
    this.journal = journal;
    this.control = new JournalControl(journal);
    this.ports = ports;
    this.raft = new SharedRaftState(features.raft!);
    const words = new Int32Array(shared.process);
    this.doorbells = Array.from(
      { length: FIRST_WORKER + shared.maxWorkers },
      (_, thread) => new Doorbell(words, PROCESS.doorbells + thread * DOORBELL_WORDS),
    );
    for (const port of [ports.acceptor, ports.worker])
      port.on('message', (outcome: RegionOutcome & { id: number }) => {
        const take = this.expected.get(outcome.id)!;
        if (outcome.heads === undefined) this.expected.delete(outcome.id);
        take(outcome);
      });
  }

  open(region: number, shards: ShardRange): RegionData {
    return new LinkedRegion(this, this.raft.regions[region], shards);
  }

  /** Calls `wake` when workers have published records or taken tickets. */
  listen(wake: () => void): void {
    this.control.bell.listen(() => {
      wake();
      return false;
    }, this.host);
  }

  close(): void {
    this.timer.close();
    this.control.bell.close();
    this.ports.acceptor.close();
    this.ports.worker.close();
  }

  /** Registers the callback `take` for the outcome of a request, and returns the id to send with that request. */
  expect(take: (outcome: RegionOutcome) => void): number {
    this.expected.set(++this.lastId, take);
    return this.lastId;
  }

  private readonly ring = (thread: number): void => this.doorbells[thread].ring();

  wakeWaiters(): void {
    this.control.wakeWaiters(this.ring);
  }

  wakeWorkers(): void {
    for (let thread = FIRST_WORKER; thread < this.doorbells.length; thread++) this.ring(thread);
  }

  /**
   * Makes the workers fail writes as a standalone server does after a failed fsync, so that no write waits forever for
   * its commit. `errno` is negative.
   */
  refuseWrites(errno: number): void {
    if (this.control.state !== 0) return;
    this.control.reportSyncFailure(0, errno);
    this.wakeWorkers();
  }
}

function errorOf({ errorText }: RegionOutcome): Error | null {
  return errorText === undefined ? null : new Error(errorText);
}

class LinkedRegion implements RegionData {
  private readonly link: DataLink;
  private readonly words: SharedRegionState;
  private shards: ShardRange;
  /** Null while the state machine is not leading. */
  private cutter: EntryCutter | null = null;
  /** The last term in which the state machine was leading. */
  private ledTerm = 0;
  private readonly observer: LogObserver;
  private description: RegionDescription | null = null;
  /**
   * The callback of a pending pause. It runs once the last reads are confirmed, so that a planned leadership transfer
   * does not fail any read.
   */
  private endPause: (() => void) | null = null;
  private isGroupFull = false;
  private bytesUntilPrepare = PREPARE_AFTER_BYTES;
  private appliedAtMs = Number.NEGATIVE_INFINITY;

  constructor(link: DataLink, words: SharedRegionState, shards: ShardRange) {
    this.link = link;
    this.words = words;
    this.shards = shards;
    this.observer = new LogObserver(link.raft, words.number, (message) =>
      this.ask({ kind: 'broadcast', message }, () => {}),
    );
    link.openingRegions++;
    this.ask({ kind: 'open' }, () => link.openingRegions--);
  }

  private ask(task: RegionTask, take: (outcome: RegionOutcome) => void): void {
    const { link, words, shards } = this;
    link.ports.acceptor.postMessage({ ...task, id: link.expect(take), region: words.number, shards });
  }

  load(path: string | null, done: Done): void {
    this.words.forgetData();
    this.ask({ kind: 'load', path }, (outcome) => done(errorOf(outcome)));
  }

  apply(entries: readonly LogEntry[], done: (failure: ApplyFailure | null) => void): void {
    const { link, words, shards } = this;
    let length = 0;
    const ends = entries.map(({ bytes }) => (length += bytes.length));
    const all = Buffer.allocUnsafeSlow(length);
    for (const [i, { bytes }] of entries.entries())
      inSlices(bytes.length, link.onSlice, (from, to) =>
        all.set(bytes.subarray(from, to), ends[i] - bytes.length + from),
      );
    const take = ({ failed }: RegionOutcome): void => {
      if (failed === undefined) return done(null);
      const { position, ...cause } = failed;
      this.ask({ kind: 'discard' }, () => done({ index: entries[position].index, ...cause }));
    };
    const send = (): void => {
      // Wait until new regions are open: a log entry that fails to apply changes its region's mode, and that must not
      // affect the shards of a region that has just split off.
      if (link.openingRegions > 0) return void link.host.after(APPLY_GAP_MS, send);
      this.appliedAtMs = link.host.clock.uptimeMs();
      const id = link.expect(take);
      link.ports.worker.postMessage({ id, region: words.number, shards, bytes: all.buffer, ends }, [all.buffer]);
    };
    const delayMs = Math.floor(this.appliedAtMs + APPLY_GAP_MS - link.host.clock.uptimeMs());
    if (delayMs > 0) link.host.after(delayMs, send);
    else send();
  }

  lead(done: () => void): void {
    this.ask({ kind: 'lead' }, () => {
      this.cutter = new EntryCutter(this.link.journal, this.shards);
      done();
      // Wake the Raft thread, because commands may have published records before this response arrived.
      this.link.control.wakeJournalThread();
    });
  }

  cut(index: number): Uint8Array | null {
    const entry = this.cutter!.cut(index, this.link.host.clock.wallMs(), this.link.onSlice);
    if (entry !== null && this.bytesUntilPrepare > 0) {
      this.bytesUntilPrepare -= entry.length;
      if (this.bytesUntilPrepare <= 0) this.ask({ kind: 'prepare' }, () => {});
    }
    return entry;
  }

  committed(index: number): void {
    const { status } = this.words;
    status[STATUS.committed] = Math.max(status[STATUS.committed], index);
    if (this.cutter?.commit(index)) this.link.wakeWaiters();
  }

  observeLog(log: RaftLog): void {
    this.observer.observe(log, this.link.host.clock.uptimeMs(), this.link.onSlice);
  }

  pauseWrites(isPaused: boolean, done: () => void): void {
    this.ask({ kind: isPaused ? 'pause' : 'resume' }, () => {
      if (isPaused && !this.areReadsConfirmed) this.endPause = done;
      else done();
    });
  }

  depose(done: (needsRebuild: boolean) => void): void {
    const deposal = { term: this.ledTerm, firstShard: this.shards.first, entries: this.cutter!.uncommitted.toArray() };
    this.cutter = null;
    this.ask({ kind: 'depose' }, ({ needsRebuild }) => {
      if (needsRebuild) this.observer.watch(deposal);
      done(needsRebuild === true);
    });
  }

  save(path: string, begun: () => void, done: Done, isUrgent: boolean): void {
    this.ask({ kind: 'save', path, isUrgent }, (outcome) => {
      if (outcome.heads === undefined) done(errorOf(outcome));
      else {
        this.cutter?.fence(outcome.heads);
        begun();
      }
      // Wake the Raft thread to put the records published in the meantime into a log entry.
      this.link.control.wakeJournalThread();
    });
  }

  checkSplit(first: number, done: Done): void {
    this.ask({ kind: 'check-split', first }, (outcome) => done(errorOf(outcome)));
  }

  narrow(shards: ShardRange): void {
    this.shards = shards;
  }

  readTicket(kind: 'index' | 'log'): number {
    return this.words.newestTicket(TICKET[kind]);
  }

  publish(status: RegionStatus): void {
    const { words, description: last, link } = this;
    const { role, disk, members, failure, repairs } = status;
    const isDescribed =
      last?.role === role && last.disk === disk && last.members === members && last.failure === failure;
    if (status.serves) this.ledTerm = status.term;
    const hasNewLeader = words.status[STATUS.leader] !== status.leader;
    const hasConfirmed =
      words.confirmedTicket(TICKET.index) !== status.indexReadsConfirmed ||
      words.confirmedTicket(TICKET.log) !== status.logReadsConfirmed;
    if (status.isGroupFull !== this.isGroupFull) this.ask({ kind: 'space', isGroupFull: status.isGroupFull }, () => {});
    this.isGroupFull = status.isGroupFull;
    if (!isDescribed) {
      const description = { role, disk, members, failure, repairs };
      // If the shared memory cannot grow, the next `publish` retries the write.
      if (words.description.write({ ...description, members: withoutUsers(members) })) this.description = description;
    }
    words.store(link.openingRegions === 0 ? status : this.withOldFreshness(status));
    if (!isDescribed || hasNewLeader) link.wakeWorkers();
    else if (hasConfirmed || words.takeAcksRequested()) link.wakeWaiters();
    if (this.endPause !== null && (!status.serves || this.areReadsConfirmed)) {
      queueMicrotask(this.endPause);
      this.endPause = null;
    }
  }

  /**
   * Returns the status with `freshAtMs` not advanced, because this region's log says nothing about the staleness of
   * shards that it has split off.
   */
  private withOldFreshness(status: RegionStatus): RegionStatus {
    return { ...status, freshAtMs: Math.min(status.freshAtMs, this.words.status[STATUS.freshAtMs]) };
  }

  private get areReadsConfirmed(): boolean {
    const { words } = this;
    return Object.values(TICKET).every((kind) => words.confirmedTicket(kind) === words.newestTicket(kind));
  }
}
