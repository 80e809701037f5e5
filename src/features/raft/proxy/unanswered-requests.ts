/**
 * Decides what becomes of the requests whose leader was lost before it replied (../failover/README.md). ResendRule is
 * the rule for all of them. UnansweredRequests applies it to a broken link, and output-recovery.ts to the clients of a
 * deposed leader.
 */
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { WriteOutcome } from '../failover/deposals.ts';
import type { LinkReceipts } from '../failover/receipt-inbox.ts';
import { STATUS } from '../raft-memory.ts';
import { REQUEST, type RequestQueue } from './request-queue.ts';

const UNKNOWN = Buffer.from(
  '-UNKNOWN The leader was lost before it replied. The command may or may not have taken effect\r\n',
);
const TRY_AGAIN = Buffer.from('-TRYAGAIN The leader was lost before it replied. The command had no effect\r\n');
/** If the leader is still in office this long after the link broke, only the link has failed. */
const SAME_LEADER_MS = 500;

/** The region of a request that may have used any region. */
export const ALL_REGIONS = -1;

/**
 * What is known about a request. `committed`: its reply is valid. `lost`: it had no effect, and has no valid reply.
 * `read`: it had no effect, and has a reply that is valid only if its leader was still in office.
 */
export type Outcome = WriteOutcome | 'read';

/** A request keeps its reply, fails with UNKNOWN, fails with TRYAGAIN, or may be resent. */
export type Fate = 'keep' | 'unknown' | 'overtaken' | 'resend';

/**
 * Decides which of one client's requests may be resent: those that had no effect (rule "a write is passed on once"),
 * unless a later write in their region may have taken effect, because they would then run after that write. The caller
 * must still withhold a request that is reported as fatal, or whose client has left. Both can happen at any later time.
 */
export class ResendRule {
  /** By region: true if a later write has been committed, and false if it has failed or may have been committed. */
  private readonly later = new Map<number, boolean>();

  /** Returns the fate of a request. Must be called for the client's requests in reverse order, newest first. */
  judge(outcome: Outcome, region: number, writes: boolean): Fate {
    const { later } = this;
    // The commit of a later write in the same region confirms a read.
    const isValid = outcome === 'committed' || (outcome === 'read' && later.get(region) === true);
    const isUnknown = outcome === 'pending' || outcome === 'unknown';
    const isOvertaken = region === ALL_REGIONS ? later.size > 0 : later.has(region) || later.has(ALL_REGIONS);
    if (!isValid && !isUnknown && !isOvertaken) return 'resend';
    if (writes && later.get(region) !== true) later.set(region, isValid);
    if (isValid) return 'keep';
    return isUnknown ? 'unknown' : 'overtaken';
  }
}

/** Uptimes in ms. */
interface LinkTimes {
  readonly endedMs: number;
  /** When the requests stop waiting for the log. May be infinite. */
  readonly deadlineMs: number;
}

/** The sent requests of a queue. They must not be removed until `settle` has returned true. */
export class UnansweredRequests {
  private readonly worker: Pick<WorkerThread, 'server' | 'counters'>;
  private readonly queue: RequestQueue;
  private readonly receipts: LinkReceipts;
  private readonly times: LinkTimes;
  /** The number of each request's reply on the link. */
  private readonly numbers: number[] = [];
  /** The regions in which the requests may have written. */
  private readonly regions = new Set<number>();

  /** `firstReply` is the number of the oldest request's first reply. */
  constructor(
    worker: UnansweredRequests['worker'],
    queue: RequestQueue,
    receipts: LinkReceipts,
    firstReply: number,
    times: LinkTimes,
  ) {
    this.worker = worker;
    this.queue = queue;
    this.receipts = receipts;
    this.times = times;
    for (let i = 0, number = firstReply; i < queue.sent; i++, number++) {
      number += queue.extrasOf(i)?.queued ?? 0;
      this.numbers.push(number);
      if ((queue.bitsOf(i) & REQUEST.writes) !== 0) this.regions.add(queue.regionOf(i));
    }
  }

  /**
   * Sets the reply of each request that must not be resent. Returns false, without any effect, if the log may still
   * reveal more.
   */
  settle(): boolean {
    const { queue, receipts, numbers } = this;
    if (this.regions.values().some((region) => this.awaitsLog(region))) return false;
    const logged = receipts.read();
    const rule = new ResendRule();
    for (let i = queue.sent - 1; i >= 0; i--) {
      const has = (bit: number): boolean => (queue.bitsOf(i) & bit) !== 0;
      const region = queue.regionOf(i);
      // A write in several regions has its receipt in only one of them.
      const usable = has(REQUEST.anyRegion) ? undefined : logged;
      const reply = usable?.writes.get(numbers[i]) ?? usable?.earlier[region]?.get(numbers[i]);
      const isUnknown =
        has(REQUEST.unlogged) || (has(REQUEST.writes) && (usable === undefined || !receipts.isComplete(region)));
      const outcome = reply !== undefined ? 'committed' : isUnknown ? 'unknown' : 'lost';
      const fate = rule.judge(outcome, has(REQUEST.anyRegion) ? ALL_REGIONS : region, has(REQUEST.writes));
      if (fate !== 'resend') this.answer(i, reply ?? (fate === 'unknown' ? UNKNOWN : TRY_AGAIN));
    }
    return true;
  }

  /** Returns true while the commit of a later term is still to be expected in a region. */
  private awaitsLog(region: number): boolean {
    const { receipts, times } = this;
    const { server } = this.worker;
    if (receipts.isComplete(region)) return false;
    const { status } = server.features.raft!.regions[region];
    const isInOffice = status[STATUS.freshAtMs] > times.endedMs + SAME_LEADER_MS;
    if (isInOffice && status[STATUS.term] === receipts.options.terms[region]) return false;
    return server.uptimeMs() < times.deadlineMs;
  }

  private answer(request: number, reply: Buffer): void {
    const { counters, server } = this.worker;
    this.queue.setReply(request, reply);
    if (reply === UNKNOWN) counters[COUNTER.unknownOutcomes]++;
    if (reply === UNKNOWN || reply === TRY_AGAIN) server.errorStats.count(reply, 1, reply.length);
    else counters[COUNTER.recoveredReplies]++;
  }
}
