/**
 * With Raft: which replies of the running batch show data, and which of them acknowledge a write. If the leader is
 * deposed while it holds them, each gets its own outcome (rule "a deposed leader answers exactly").
 *
 *   marks    start in the reply buffer, shard, position behind the write │ start, READ, 0 │ start, PUSHES, end │ …     ascending by start
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { type CommandInfo, REACH } from '../../../engine/api/spec/command-info.ts';
import type { ReplyLedger } from '../../../engine/dispatch/replies/reply-ledger.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, type RaftWords, READ_MODE } from '../raft-memory.ts';

export const MARK_WORDS = 3;
/**
 * These stand in place of a shard. WIDE_WRITE marks a write for which no single position tells whether it is committed.
 */
export const READ = -1;
const WIDE_WRITE = -2;
export const PUSHES = -3;

export const UNKNOWN_OUTCOME = Buffer.from(
  '-UNKNOWN The leader changed before the write was committed. It may or may not take effect\r\n',
);

/**
 * Serves one worker, and is reused for each batch: `endBatch` drops the marks, so `copyOffsets` must come before it.
 */
export class DataReplies implements ReplyLedger {
  readonly unknownOutcome = UNKNOWN_OUTCOME;
  /** The setting raft-reads, as a READ_MODE number. */
  standardMode: number = READ_MODE.index;
  /** The strictest mode of the batch. A leader serves the modes of followers by its lease. */
  readMode: number = READ_MODE.lease;
  /** How often this worker has failed the replies of a region. */
  failures = 0;
  /** Numbers the batches. */
  batch = 1;
  /**
   * `ledIn` has, by shard, the last batch that used it as leader. `provedIn` has, by region, the last batch that needs
   * no more proof of leadership.
   */
  readonly ledIn: Float64Array;
  readonly provedIn: Float64Array;
  private readonly raft: RaftWords;
  private readonly ctx: CommandContext;
  private readonly marks: number[] = [];
  private count = 0;
  /** The shard and position of the running command's write, or READ. */
  private shard = READ;
  private position = 0;

  constructor(raft: RaftWords, ctx: CommandContext) {
    this.raft = raft;
    this.ctx = ctx;
    this.ledIn = new Float64Array(raft.regionOfShard.length);
    this.provedIn = new Float64Array(raft.regions.length);
  }

  /**
   * Notes that the batch uses a shard. It runs under the shard's latch, because the role may have changed when the
   * batch ends.
   */
  recordUse(shard: number): void {
    if (this.raft.regionOf(shard).mode >= MODE.deposed) this.ledIn[shard] = this.batch;
  }

  /**
   * Notes that the running command has just published records. One of their shards is enough, because no log entry cuts
   * a transaction.
   */
  markWrite(command: CommandInfo): void {
    const isWide = this.raft.count > 1 && command.reach === REACH.all;
    const { lastShard, lastEnd } = this.ctx.keyChanges;
    this.markWriteAt(isWide ? WIDE_WRITE : lastShard, lastEnd);
  }

  /**
   * Notes the write of a blocked client that another command has served, in one of these shards. The head is not before
   * that write.
   */
  recordServed({ server }: Session, shards: readonly number[]): void {
    const { journals } = server;
    const open = shards.filter((shard) => journals[shard].durable() < journals[shard].head());
    const shard = open[0] ?? shards[0];
    this.markWriteAt(open.length > 1 ? WIDE_WRITE : shard, journals[shard].head());
  }

  private markWriteAt(shard: number, position: number): void {
    this.shard = shard;
    this.position = position;
  }

  /** Records a data command that has ended. Its reply is [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void {
    const { shard, position } = this;
    this.shard = READ;
    this.readMode = Math.min(this.readMode, session.states.raft?.readMode || this.standardMode);
    if (end > start) this.addMark(start, shard, position);
    if (shard < 0) return;
    const client = raftClient(session);
    client.lastWriteShard = shard;
    client.lastWritePosition = position;
    // The commit of this write proves that the node still led after the batch had arrived. With rules the reply may not
    // wait for it.
    if (this.ctx.rules === null) this.provedIn[this.raft.regionOfShard[shard]] = this.batch;
  }

  addLateExec(start: number): void {
    this.readMode = READ_MODE.index;
    this.addMark(start, WIDE_WRITE, 0);
  }

  addPushes(start: number, end: number): void {
    this.addMark(start, PUSHES, end);
  }

  private addMark(start: number, shard: number, position: number): void {
    const { marks, count } = this;
    marks[count] = start;
    marks[count + 1] = shard;
    marks[count + 2] = position;
    this.count = count + MARK_WORDS;
  }

  copyOffsets(): number[] {
    return this.marks.slice(0, this.count);
  }

  newLedger(): DataReplies {
    return new DataReplies(this.raft, this.ctx);
  }

  take(other: DataReplies, shards: Int32Array, count: number, offset: number): void {
    for (let i = 0; i < count; i++) {
      const region = this.raft.regionOfShard[shards[i]];
      if (other.ledIn[shards[i]] === other.batch) this.ledIn[shards[i]] = this.batch;
      if (other.provedIn[region] === other.batch) this.provedIn[region] = this.batch;
    }
    const { marks } = other;
    for (let i = 0; i < other.count; i += MARK_WORDS)
      this.addMark(marks[i] + offset, marks[i + 1], marks[i + 2] + (marks[i + 1] === PUSHES ? offset : 0));
    this.readMode = Math.min(this.readMode, other.readMode);
    other.endBatch();
  }

  endBatch(): void {
    this.batch++;
    this.count = 0;
    this.readMode = READ_MODE.lease;
  }
}
