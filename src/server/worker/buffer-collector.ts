/**
 * Frees the buffers of large requests and replies. V8 frees a buffer only in a garbage collection, and a thread that
 * allocates little never runs one. A collection pauses the thread for several milliseconds, so one is forced only for a
 * large amount of garbage, and only in two situations: when the thread has stopped allocating buffers, and at the start
 * of a huge request, which takes far longer than the collection.
 */
import type { Host } from '../../env/host.ts';

const MIN_GARBAGE_BYTES = 32 * 2 ** 20;
/**
 * If a thread's total buffer size changes by less than this between two ticks, the thread has stopped allocating
 * buffers.
 */
const QUIET_BYTES = 2 ** 20;

export interface BufferCollectorDeps {
  readonly host: Pick<Host, 'bufferBytes' | 'collectBuffers' | 'soon'>;
  /** Returns the bytes that connections are known to need. */
  clientBytes(): number;
  /** Drops the remaining references to the buffers of completed commands. */
  dropReferences(): void;
}

/** Decides when one worker collects its garbage. */
export class BufferCollector {
  private readonly deps: BufferCollectorDeps;
  /** The smallest total buffer size observed, taken as the baseline that the thread itself needs. */
  private ownBytes: number;
  private lastBytes = 0;
  /**
   * The number of ticks to skip after the next collection. Apparent garbage may be in use, so this backs off
   * exponentially until the garbage is gone or more appears.
   */
  private pauseTicks = 1;
  private ticksLeft = 0;

  constructor(deps: BufferCollectorDeps) {
    this.deps = deps;
    this.ownBytes = deps.host.bufferBytes();
  }

  /** Called every second, while no command runs. */
  tick(): void {
    const { host, dropReferences } = this.deps;
    dropReferences();
    const bytes = host.bufferBytes();
    const change = bytes - this.lastBytes;
    this.lastBytes = bytes;
    this.ownBytes = Math.min(this.ownBytes, bytes);
    const hasGarbage = this.hasGarbage(bytes);
    if (!hasGarbage || change >= MIN_GARBAGE_BYTES) {
      this.pauseTicks = 1;
      this.ticksLeft = 0;
    }
    if (!hasGarbage || Math.abs(change) >= QUIET_BYTES || this.ticksLeft-- > 0) return;
    this.ticksLeft = this.pauseTicks;
    this.pauseTicks *= 2;
    host.collectBuffers();
  }

  /**
   * Called when a buffer of `bytes` bytes is allocated for a request. If it is huge, frees the buffers of earlier
   * requests before the new one is filled.
   */
  recordRequest(bytes: number): void {
    if (bytes >= MIN_GARBAGE_BYTES) this.deps.host.soon(() => this.collectIfWorthwhile());
  }

  private collectIfWorthwhile(): void {
    const { host, dropReferences } = this.deps;
    if (!this.hasGarbage(host.bufferBytes())) return;
    dropReferences();
    host.collectBuffers();
  }

  private hasGarbage(bytes: number): boolean {
    return bytes - this.ownBytes - this.deps.clientBytes() >= MIN_GARBAGE_BYTES;
  }
}
