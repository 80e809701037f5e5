/** Determines from the log what became of the requests that were sent on a broken link (../failover/README.md). */
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { LinkReceipts } from '../failover/receipt-inbox.ts';
import { STATUS } from '../raft-memory.ts';
import { REQUEST, type RequestQueue } from './request-queue.ts';

const UNKNOWN = Buffer.from(
  '-UNKNOWN The leader was lost before it replied. The command may or may not have taken effect\r\n',
);
const TRY_AGAIN = Buffer.from('-TRYAGAIN The leader was lost before it replied. The command had no effect\r\n');
/** If the leader is still in office this long after the link broke, only the link has failed. */
const SAME_LEADER_MS = 500;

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
  private readonly receipts: LinkReceipts | null;
  private readonly times: LinkTimes;
  /** The number of each request's reply on the link. */
  private readonly numbers: number[] = [];
  /** The regions in which the requests may have written. */
  private readonly regions = new Set<number>();

  /** `firstReply` is the number of the oldest request's first reply. */
  constructor(
    worker: UnansweredRequests['worker'],
    queue: RequestQueue,
    receipts: LinkReceipts | null,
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
    const logged = receipts?.read();
    // The regions in which a later request may have written. An earlier request that ran again could see that write.
    const written = new Set<number>();
    let isAnyWritten = false;
    for (let i = queue.sent - 1; i >= 0; i--) {
      const has = (bit: number): boolean => (queue.bitsOf(i) & bit) !== 0;
      const region = queue.regionOf(i);
      const earlier = has(REQUEST.anyRegion) ? undefined : logged?.earlier[region];
      // A write in several regions has its receipt in only one of them.
      const writes = has(REQUEST.anyRegion) ? undefined : logged?.writes;
      const reply = writes?.get(numbers[i]) ?? earlier?.get(numbers[i]);
      const isUnknown = has(REQUEST.unlogged) || (has(REQUEST.writes) && !receipts?.isComplete(region));
      const isOvertaken = isAnyWritten || (has(REQUEST.anyRegion) ? written.size > 0 : written.has(region));
      if (reply === undefined && !isUnknown && !isOvertaken) continue;
      this.answer(i, reply ?? (isUnknown ? UNKNOWN : TRY_AGAIN));
      if (!has(REQUEST.writes)) continue;
      written.add(region);
      isAnyWritten ||= has(REQUEST.anyRegion);
    }
    return true;
  }

  /** Returns true while the commit of a later term is still to be expected in a region. */
  private awaitsLog(region: number): boolean {
    const { receipts, times } = this;
    const { server } = this.worker;
    if (receipts === null || receipts.isComplete(region)) return false;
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
