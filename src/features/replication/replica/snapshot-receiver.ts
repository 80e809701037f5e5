/**
 * Extracts the snapshot from the master's input: `$<length>` followed by that many bytes, or `$EOF:<mark>` followed by
 * bytes up to the mark.
 */
import { LinkError, type MasterSocket } from './master-socket.ts';
import type { SnapshotTarget } from './snapshot-targets.ts';

const MARK_BYTES = 40;

/** Receives one snapshot. It opens the target only for a valid header, and leaves later bytes in the socket's input. */
export class SnapshotReceiver {
  /** The length of the snapshot in bytes, or 0 for a diskless transfer, whose length is unknown. */
  readonly total: number;
  received = 0;
  private readonly mark: Buffer | null;
  private readonly target: SnapshotTarget;

  /** `header` is the line before the snapshot. Throws LinkError. */
  constructor(header: string, openTarget: () => SnapshotTarget) {
    const match = /^\$(?:EOF:(.{40})|(\d{1,15}))$/.exec(header);
    if (match === null) throw new LinkError(`expected a snapshot header, but received: ${header.slice(0, 200)}`);
    this.mark = match[1] === undefined ? null : Buffer.from(match[1], 'latin1');
    this.total = Number(match[2] ?? 0);
    this.target = openTarget();
  }

  /**
   * Writes as much of the buffered input as the target accepts. Returns true when the snapshot is complete. Throws
   * LinkError.
   */
  take(from: MasterSocket): boolean {
    const input = from.unread();
    const markBytes = this.mark === null ? 0 : MARK_BYTES;
    const end = this.mark === null ? this.total - this.received : input.indexOf(this.mark);
    // If the EOF mark was not found, leave the last bytes in the input, because they may be the beginning of the mark.
    const bytes = this.target.write(input.subarray(0, end >= 0 ? end : Math.max(input.length - markBytes, 0)));
    const isComplete = bytes === end;
    this.received += bytes;
    from.consume(isComplete ? bytes + markBytes : bytes);
    if (isComplete) this.target.complete();
    return isComplete;
  }

  /** Discards the partial snapshot, because the transfer was interrupted. */
  abandon(): void {
    this.target.abandon();
  }
}
