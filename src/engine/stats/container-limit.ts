/**
 * The container's memory limit, and the resulting limits on the data size. The acceptor writes them
 * (src/server/main/container-watch.ts), and all threads read them.
 */
import type { InfoFields } from './info-fields.ts';

const LIMIT = 0;
const NEEDED = 1;
const EVICT_ABOVE = 2;
const REFUSE_ABOVE = 3;
const STREAM_ROOM = 4;
const WORDS = 5;

/** Thresholds for the data size, as measured by MemoryBudget.dataBytes. */
export interface DataBounds {
  /** Above this size keys are evicted, or writes are refused if the policy evicts none. */
  readonly evictAbove: number;
  /** Above this size writes are refused under every policy. */
  readonly refuseAbove: number;
}

/** Allocates the shared memory, initialized to "no limit". */
export function createContainerLimit(): SharedArrayBuffer {
  return new SharedArrayBuffer(WORDS * 8);
}

/** A thread's view of the limit. The bounds have a meaning only while `limitBytes` is not 0. */
export class ContainerLimit implements DataBounds {
  private readonly f64: Float64Array;

  constructor(memory = createContainerLimit()) {
    this.f64 = new Float64Array(memory);
  }

  /** The limit, or 0 if there is none. */
  get limitBytes(): number {
    return this.f64[LIMIT];
  }

  get evictAbove(): number {
    return this.f64[EVICT_ABOVE];
  }

  get refuseAbove(): number {
    return this.f64[REFUSE_ABOVE];
  }

  /** The bytes that slow readers of the change stream may retain beyond its backlog. */
  get streamRoomBytes(): number {
    return this.limitBytes === 0 ? Number.POSITIVE_INFINITY : this.f64[STREAM_ROOM];
  }

  set streamRoomBytes(bytes: number) {
    this.f64[STREAM_ROOM] = bytes;
  }

  /**
   * Publishes a measurement. `neededBytes` is the resident set size minus the free pages that the allocator can reuse.
   */
  set(limitBytes: number, neededBytes: number, { evictAbove, refuseAbove }: DataBounds): void {
    const { f64 } = this;
    f64[EVICT_ABOVE] = evictAbove;
    f64[REFUSE_ABOVE] = refuseAbove;
    f64[NEEDED] = neededBytes;
    // Store the limit last, because a nonzero limit tells readers that the bounds are valid.
    f64[LIMIT] = limitBytes;
  }

  /** Publishes that there is no limit. */
  clear(): void {
    this.f64[LIMIT] = 0;
  }

  /** Adds the fields of INFO memory. */
  addInfo(fields: InfoFields): void {
    fields.bytes('container_memory_limit', this.limitBytes);
    if (this.limitBytes === 0) return;
    fields.add('container_memory_used', this.f64[NEEDED]);
    fields.add('container_max_data', Math.max(0, Math.floor(Math.min(this.evictAbove, this.refuseAbove))));
  }
}
