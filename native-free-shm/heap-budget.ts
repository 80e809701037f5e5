/**
 * Shares of a thread's JavaScript heap for what clients can make grow. A full heap ends the process, so such state is
 * reserved here before it is allocated. The shares follow the heap limit (--max-old-space-size).
 */
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';

const MIB = 2 ** 20;
/** V8 reports a limit that includes the young generation, which has up to this size and cannot hold lasting objects. */
const YOUNG_GENERATION_BYTES = (resourceLimits.maxYoungGenerationSizeMb ?? 192) * MIB;
/** A larger heap gives no larger shares, because a Map holds at most 2^24 entries. */
const MAX_HEAP_BYTES = 8192 * MIB;

function oldGenerationBytes(): number {
  const limit = getHeapStatistics().heap_size_limit;
  return Math.min(Math.max(limit - YOUNG_GENERATION_BYTES, limit / 4), MAX_HEAP_BYTES);
}

const heapBytes = oldGenerationBytes();

/** Bytes for each purpose. The rest of the heap is for the server itself. */
export const HEAP_SHARE = {
  /** Subscriptions, tracked prefixes, watched keys and queued commands. */
  clientState: heapBytes / 4,
  trackedKeys: heapBytes / 8,
  /** What one command or one HTTP body needs while it runs. */
  request: heapBytes / 4,
  /** What one command of a master, a journal or a log needs. It exceeds `request`, so an equal heap always suffices. */
  record: heapBytes / 2,
  httpRequests: heapBytes / 32,
  /** Waiting HTTP requests of clients that have not logged in. They must not use up the share of those that have. */
  anonymousHttpRequests: heapBytes / 64,
  users: heapBytes / 16,
  /** The parsed definitions of indexes, which each thread keeps. */
  definitions: heapBytes / 16,
  /**
   * A script may fill the heap up to this size, counting all that is on it. Its largest table or string can exist twice
   * for a moment.
   */
  scripts: heapBytes * 0.4,
} as const;

/**
 * Accounts up to this size may use the last quarter of a budget, so a few greedy clients cannot lock out the others.
 */
const SMALL_ACCOUNT_BYTES = 64 * 1024;

/** A share that the clients of one thread use together. */
export class HeapBudget {
  readonly maxBytes: number;
  usedBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }
}

/** What one client has reserved of a budget. It can get at most half. */
export class HeapAccount {
  bytes = 0;
  private budget: HeapBudget;

  constructor(budget: HeapBudget) {
    this.budget = budget;
  }

  /** Returns false, and reserves nothing, if the client or all clients together would have too much. */
  reserve(bytes: number): boolean {
    const { budget } = this;
    const own = this.bytes + bytes;
    const maxUsedBytes = own <= SMALL_ACCOUNT_BYTES ? budget.maxBytes : budget.maxBytes * 0.75;
    if (own > budget.maxBytes / 2 || budget.usedBytes + bytes > maxUsedBytes) return false;
    this.bytes = own;
    budget.usedBytes += bytes;
    return true;
  }

  /** Moves what is reserved to another budget, even if that is full: the memory is in use already. */
  moveTo(budget: HeapBudget): void {
    this.budget.usedBytes -= this.bytes;
    budget.usedBytes += this.bytes;
    this.budget = budget;
  }

  release(bytes: number): void {
    this.bytes -= bytes;
    this.budget.usedBytes -= bytes;
  }
}
