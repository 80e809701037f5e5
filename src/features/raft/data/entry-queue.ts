/**
 * Worker 0 applies the log entries sent by the Raft thread in short time slices, so that it keeps serving its clients.
 */

import type { MessagePort } from 'node:worker_threads';
import Denque from 'denque';
import { BUSY, GATE } from '../../../engine/api/session/verdict.ts';
import { HalfAppliedError } from '../../../engine/dispatch/run/record-applier.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { fatalIfRefused } from '../../../env/thrown.ts';
import { replayExecutor } from '../../../server/worker/worker-loading.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { ADVICE_FOR_BAD_ENTRIES, BadEntryError } from '../data-entry.ts';
import { MODE } from '../raft-memory.ts';
import type { ApplyRequest, RegionOutcome } from '../region-messages.ts';
import { EntryApplier } from './entry-applier.ts';

const SLICE_MS = 4;
const LOG_ENTRY = 'a Raft log entry';

/**
 * Queues the ApplyRequests that arrive on `port`, and responds to each after all its log entries are applied or one has
 * failed.
 */
export class EntryQueue {
  private readonly worker: WorkerThread;
  private readonly port: MessagePort;
  private readonly applier: EntryApplier;
  /** The statistics counters of the applier's context. Only the `changes` counter is forwarded to INFO. */
  private readonly counters: Float64Array;
  private readonly requests = new Denque<ApplyRequest>();
  /** The position of the next log entry within the oldest request. */
  private next = 0;
  private attempts = 0;

  constructor(worker: WorkerThread, port: MessagePort) {
    const { host } = worker;
    const executor = replayExecutor(worker, worker.executor.ctx.listeners);
    this.worker = worker;
    this.port = port;
    this.applier = new EntryApplier(executor, (error) => {
      this.hideRegion();
      throw error;
    });
    this.counters = executor.ctx.counters;
    const take = (order: ApplyRequest): void => {
      this.requests.push(order);
      this.continue();
    };
    port.on('message', host.guard(take, undefined));
    host.atExit(() => port.close());
  }

  /** Applies the next slice of the queued log entries. It is also called whenever the worker is woken. */
  continue(): void {
    this.applier.dropStaleParts();
    if (this.requests.length === 0) return;
    const { worker, counters } = this;
    worker.readClock();
    const { changes } = worker.pushes;
    // Suppress keyspace notifications here, because subscribers receive them from the leader.
    const { eventBits } = changes;
    changes.eventBits = 0;
    try {
      this.applySlice(worker.executor.time.quantumClockMs);
    } catch (error) {
      if (error instanceof HalfAppliedError) {
        if (error.cause !== undefined) worker.control.die(fatalIfRefused(LOG_ENTRY, error.cause));
        const advice = `Replace this member. If no member can apply the log entry: ${ADVICE_FOR_BAD_ENTRIES}`;
        worker.control.die(new Error(`A log entry cannot be applied: ${error.message}. ${advice}\n${error.stack}`));
      }
      if (!(error instanceof BadEntryError)) throw fatalIfRefused(LOG_ENTRY, error);
      this.abandonRequest(error);
    }
    changes.eventBits = eventBits;
    worker.counters[COUNTER.changes] += counters[COUNTER.changes];
    counters[COUNTER.changes] = 0;
    worker.dispatcher.notifyThreads();
  }

  /**
   * Marks the region as loading while the latches of a partly applied log entry are still held. Reads that were already
   * admitted must pass the gate again, and then find that the data is unavailable.
   */
  private hideRegion(): void {
    const { access } = this.worker;
    const region = this.worker.server.features.raft!.regions[this.requests.peekFront()!.region];
    region.isRepairing = true;
    region.mode = MODE.loading;
    access.renewGeneration();
  }

  /** Reports the failure and discards the rest of the oldest request. The requests of other regions continue. */
  private abandonRequest({ offset, message, lacksMemory }: BadEntryError): void {
    const { id } = this.requests.shift()!;
    const failed = { position: this.next, offset, message, lacksMemory };
    this.port.postMessage({ id, failed } satisfies RegionOutcome & { id: number });
    this.applier.endEntry(this.worker.cleanup);
    this.next = this.attempts = 0;
    this.worker.doorbell.ring();
  }

  private applySlice(nowMs: number): void {
    const { host, access, doorbell, executor, cleanup } = this.worker;
    const endMs = host.clock.uptimeMs() + SLICE_MS;
    const mayGoOn = (): boolean => {
      this.attempts = 0;
      return host.clock.uptimeMs() <= endMs;
    };
    executor.latching.keepsPriority = false;
    while (this.requests.length > 0 && (access.stateBits() & STATE.snapshotFull) === 0) {
      const { id, bytes, ends, shards } = this.requests.peekFront()!;
      if (this.next === ends.length) {
        this.requests.shift();
        this.next = 0;
        this.port.postMessage({ id });
        continue;
      }
      if (host.clock.uptimeMs() > endMs) return doorbell.ring();
      const start = this.next === 0 ? 0 : ends[this.next - 1];
      const entry = Buffer.from(bytes, start, ends[this.next] - start);
      const priority = ++this.attempts > THRESHOLDS.attemptsBeforePriority;
      const prepared = this.applier.prepare(entry, shards, priority, mayGoOn);
      if (prepared === GATE) return doorbell.ring();
      if (prepared === BUSY || !this.applier.apply(entry, shards, nowMs, priority)) {
        executor.latching.keepsPriority = priority;
        return;
      }
      this.applier.endEntry(cleanup);
      this.attempts = 0;
      this.next++;
    }
  }
}
