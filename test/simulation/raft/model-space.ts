/** A model of a simulated node's disk space reserve. A fault sets `isLow`, but the disk still accepts every write. */
import type { DiskSpace } from '../../../src/features/raft/region-ports.ts';

const MODEL_RESERVE_BYTES = 2000;

export class ModelSpace implements DiskSpace {
  isLow = false;
  /** False while the free space is too small for this node's snapshot. */
  canLend = true;
  snapshotBytes = 0;
  readonly reservedBytes = MODEL_RESERVE_BYTES;
  private spentBytes = 0;

  get spentShare(): number {
    return this.isLow ? this.spentBytes / MODEL_RESERVE_BYTES : 0;
  }

  spend(bytes: number): void {
    if (this.isLow) this.spentBytes += bytes;
  }

  renew(): void {
    this.spentBytes = 0;
  }

  release(_bytes: number, done: (hasFreed: boolean) => void): void {
    done(false);
  }

  lend(): boolean {
    return this.canLend;
  }
}
