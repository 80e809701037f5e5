/**
 * Quotas of a thread's JavaScript heap for state whose size clients control. Running out of heap terminates the
 * process, so such state is charged to a quota before it is allocated. The quotas scale with the heap limit
 * (--max-old-space-size).
 */
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';

const MIB = 2 ** 20;
/**
 * Maximum size of the young generation. V8 includes it in the reported heap limit, but it cannot store long-lived
 * objects.
 */
const YOUNG_GENERATION_BYTES = (resourceLimits.maxYoungGenerationSizeMb ?? 192) * MIB;
/** Cap on the heap size from which the quotas are derived, because a Map holds at most 2^24 entries. */
const MAX_HEAP_BYTES = 8192 * MIB;

function oldGenerationBytes(): number {
  const limit = getHeapStatistics().heap_size_limit;
  return Math.min(Math.max(limit - YOUNG_GENERATION_BYTES, limit / 4), MAX_HEAP_BYTES);
}

const heapBytes = oldGenerationBytes();

/** The heap quota for each purpose, in bytes. The rest of the heap is left to the server itself. */
export const HEAP_SHARE = {
  /** Subscriptions, tracked prefixes, watched keys and queued commands. */
  clientState: heapBytes / 4,
  trackedKeys: heapBytes / 8,
  /** Temporary memory for executing one command or processing one HTTP body. */
  request: heapBytes / 4,
  /**
   * Temporary memory for applying one command from a master, a journal or a log. It exceeds `request`, so a command
   * that was accepted from a client can always be applied with the same heap size.
   */
  record: heapBytes / 2,
  httpRequests: heapBytes / 32,
  /**
   * Pending HTTP requests of unauthenticated clients. The quota is separate, so that they cannot exhaust the quota of
   * authenticated clients.
   */
  anonymousHttpRequests: heapBytes / 64,
  users: heapBytes / 16,
  /** The parsed index definitions, of which each thread keeps a copy. */
  definitions: heapBytes / 16,
  /**
   * Limit on the total heap usage while a script runs, including objects that are not the script's. It leaves space for
   * a temporary second copy of the script's largest table or string.
   */
  scripts: heapBytes * 0.4,
} as const;

/**
 * Only accounts up to this size may use the last quarter of a budget, so that a few heavy clients cannot starve all
 * other clients.
 */
const SMALL_ACCOUNT_BYTES = 64 * 1024;

/** A heap quota that is shared by all clients of one thread. */
export class HeapBudget {
  readonly maxBytes: number;
  usedBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }
}

/** Tracks the bytes that one client has reserved from a HeapBudget. A client can reserve at most half of the budget. */
export class HeapAccount {
  bytes = 0;
  private budget: HeapBudget;

  constructor(budget: HeapBudget) {
    this.budget = budget;
  }

  /**
   * Reserves `bytes` for this client. Returns false, and reserves nothing, if that would exceed the per-client or the
   * shared limit.
   */
  reserve(bytes: number): boolean {
    const { budget } = this;
    const own = this.bytes + bytes;
    const maxUsedBytes = own <= SMALL_ACCOUNT_BYTES ? budget.maxBytes : budget.maxBytes * 0.75;
    if (own > budget.maxBytes / 2 || budget.usedBytes + bytes > maxUsedBytes) return false;
    this.bytes = own;
    budget.usedBytes += bytes;
    return true;
  }

  /**
   * Transfers this account's reservation to another budget. Succeeds even if that budget is full, because the memory is
   * already allocated.
   */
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
