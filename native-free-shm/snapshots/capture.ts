/**
 * Receives the old bytes of blocks before they change: for snapshots and for the undo of scripts.
 *
 * While the control word `capture` of an arena is not 0, every thread that changes the arena calls its own sink
 * (Arena.captureSink) before each allocation, change and release, under the shard's latch.
 *
 * Invariant 1: a block allocated during a capture has no old bytes; a sink may ignore its changes.
 * Invariant 2: a held block keeps its handle and bytes until the sink calls Arena.releaseHeld.
 */
export interface CaptureSink {
  /** Reports that a block was allocated. */
  allocated(handle: number): void;
  /**
   * Reports that the block, bytes `start … start + bytes` of `buf`, may change from now on. May be called repeatedly
   * for a block.
   */
  changing(handle: number, buf: Buffer, start: number, bytes: number): void;
  /** Works like `changing`, but only `partBytes` bytes from `offset` on may change. */
  changingPart(handle: number, buf: Buffer, start: number, bytes: number, offset: number, partBytes: number): void;
  /**
   * Reports that the block is about to be released. Returns true if the sink keeps it and calls Arena.releaseHeld
   * later.
   */
  releasing(handle: number, buf: Buffer, start: number, bytes: number): boolean;
}
