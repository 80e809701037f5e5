/**
 * Frees the buffers of large requests and replies. V8 frees a buffer only in a garbage collection, and a thread that
 * allocates little runs none. A collection stops the thread for some milliseconds, so there is one only for much
 * garbage, and only at two moments: when the thread has stopped allocating buffers, and when a huge request begins,
 * which takes far longer than that.
 */
import type { Host } from '../../env/host.ts';

const MIN_GARBAGE_BYTES = 32 * 2 ** 20;
/** A thread whose buffers change by less than this between two ticks has stopped allocating them. */
const QUIET_BYTES = 2 ** 20;

export interface BufferCollectorDeps {
  readonly host: Pick<Host, 'bufferBytes' | 'collectBuffers' | 'soon'>;
  /** Returns the bytes that connections are known to need. */
  clientBytes(): number;
  /** Drops what still refers to the buffers of commands that have ended. */
  dropReferences(): void;
}

/** Decides when one worker collects its garbage. */
export class BufferCollector {
  private readonly deps: BufferCollectorDeps;
  /** The least that the thread has had. It needs that much for itself. */
  private ownBytes: number;
  private lastBytes = 0;
  /**
   * What looks like garbage may be in use, so the ticks between two collections double until it is gone or more comes.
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
   * Called when a buffer is allocated for a request. If it is huge, those of earlier requests are freed before it
   * fills.
   */
  recordRequest(bytes: number): void {
    if (bytes >= MIN_GARBAGE_BYTES) this.deps.host.soon(() => this.makeRoom());
  }

  private makeRoom(): void {
    const { host, dropReferences } = this.deps;
    if (!this.hasGarbage(host.bufferBytes())) return;
    dropReferences();
    host.collectBuffers();
  }

  private hasGarbage(bytes: number): boolean {
    return bytes - this.ownBytes - this.deps.clientBytes() >= MIN_GARBAGE_BYTES;
  }
}
