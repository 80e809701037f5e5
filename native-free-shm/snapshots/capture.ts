/**
 * Receives the old contents of blocks before they are modified, for snapshots and for rolling back scripts.
 *
 * While an arena's control word `capture` is not 0, every thread that modifies the arena notifies its own sink
 * (Arena.captureSink) of each allocation, modification and release, under the shard's latch.
 *
 * Invariant 1: a block allocated during a capture has no old contents; a sink may ignore its modifications.
 * Invariant 2: a block whose release the sink has deferred keeps its handle and contents until the sink calls
 *              Arena.releaseHeld.
 */
import type { Handle } from '../memory/handle.ts';
export interface CaptureSink {
  /** Reports that a block was allocated. */
  allocated(handle: Handle): void;
  /**
   * Reports that the block, bytes `start … start + bytes` of `buf`, may change from now on. May be called repeatedly
   * for a block.
   */
  changing(handle: Handle, buf: Buffer, start: number, bytes: number): void;
  /** Works like `changing`, but only `partBytes` bytes from `offset` on may change. */
  changingPart(handle: Handle, buf: Buffer, start: number, bytes: number, offset: number, partBytes: number): void;
  /**
   * Reports that the block is about to be released. Returns true to defer the release; the sink must then call
   * Arena.releaseHeld later.
   */
  releasing(handle: Handle, buf: Buffer, start: number, bytes: number): boolean;
}
