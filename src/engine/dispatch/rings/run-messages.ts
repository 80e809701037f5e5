/**
 * The messages that carry pipelines to the owners of their shards (forwarded-pipelines.ts). A *run* is the next
 * commands of one client that use the same shard.
 *
 *   RUNS      the RESP frames of all runs | for each run the Int32 words of RUN | i32 number of runs
 *   RESULTS   for each run: the Int32 words of RESULT | f64 journal position that its replies show | its replies
 */
import { copyByView } from '../../../../native-free-shm/bytes.ts';
import type { Session } from '../../api/session/session.ts';
import { MAX_COMMANDS } from '../pipeline-reader.ts';

/** Byte offsets in the entry of a run. `trip` is the sender's number for the client, and comes back in the result. */
export const RUN = { trip: 0, commands: 4, db: 8, resp: 12, noTouch: 16, record: 20, stateBits: 24 } as const;
export const RUN_BYTES = 28;
/** Byte offsets in the header of a result. `commands` is the number of those that ran. */
export const RESULT = { trip: 0, commands: 4, flags: 8, replyBytes: 12, position: 16 } as const;
export const RESULT_BYTES = 24;
/** `cut`: the replies were too long, and are left out. `wide`: they may show changes of any shard. */
export const RESULT_FLAG = { wrote: 1, cut: 2, wide: 4 } as const;
/** The frames of one message. No client sends more at once. */
export const MAX_FRAME_BYTES = 16 * 1024;

/** Gathers the runs for one shard. Its owner parses all their commands at once. */
export class RunsMessage {
  private runs = 0;
  private commands = 0;
  private frameBytes = 0;
  private readonly frames = Buffer.allocUnsafeSlow(MAX_FRAME_BYTES);
  private readonly framesView = new DataView(this.frames.buffer);
  private readonly entries = Buffer.allocUnsafeSlow(MAX_COMMANDS * RUN_BYTES);
  private readonly entriesView = new DataView(this.entries.buffer);

  get isEmpty(): boolean {
    return this.runs === 0;
  }

  hasCapacity(commands: number, frameBytes: number): boolean {
    return this.commands + commands <= MAX_COMMANDS && this.frameBytes + frameBytes <= MAX_FRAME_BYTES;
  }

  /** Adds a run whose frames are frames[start, end). Its commands were admitted in the state `stateBits`. */
  add(
    trip: number,
    session: Session,
    stateBits: number,
    commands: number,
    frames: DataView,
    start: number,
    end: number,
  ) {
    const { entriesView } = this;
    const at = this.runs++ * RUN_BYTES;
    entriesView.setInt32(at + RUN.trip, trip, true);
    entriesView.setInt32(at + RUN.commands, commands, true);
    entriesView.setInt32(at + RUN.db, session.db, true);
    entriesView.setInt32(at + RUN.resp, session.resp, true);
    entriesView.setInt32(at + RUN.noTouch, Number(session.noTouch), true);
    entriesView.setInt32(at + RUN.record, session.record, true);
    entriesView.setInt32(at + RUN.stateBits, stateBits, true);
    copyByView(this.framesView, this.frameBytes, frames, start, end - start);
    this.frameBytes += end - start;
    this.commands += commands;
  }

  /** Returns the message in a new buffer, and begins the next one. */
  take(): Buffer {
    const { runs, frameBytes } = this;
    const message = Buffer.allocUnsafe(frameBytes + runs * RUN_BYTES + 4);
    this.frames.copy(message, 0, 0, frameBytes);
    this.entries.copy(message, frameBytes, 0, runs * RUN_BYTES);
    message.writeInt32LE(runs, message.length - 4);
    this.runs = this.commands = this.frameBytes = 0;
    return message;
  }
}
