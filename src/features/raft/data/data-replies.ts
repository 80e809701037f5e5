/**
 * Records which replies of the running batch expose data and which acknowledge a write. If the leader is deposed before
 * it has sent them, each reply is resolved individually (rule "a deposed leader answers exactly").
 *
 *   marks    start in the reply buffer, shard, journal position after the write │ start, READ, 0 │ start, PUSHES, end │ …     ascending by start
 */
import type { OperationContext } from '../../../engine/api/operation-context.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { type CommandInfo, REACH } from '../../../engine/api/spec/command-info.ts';
import type { ReplyLedger } from '../../../engine/dispatch/replies/reply-ledger.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, READ_MODE, type SharedRaftState } from '../raft-memory.ts';

export const MARK_WORDS = 3;
/**
 * Sentinel values for the shard field of a mark. WIDE_WRITE marks a write whose commit cannot be determined from a
 * single journal position.
 */
export const READ = -1;
const WIDE_WRITE = -2;
export const PUSHES = -3;

export const UNKNOWN_OUTCOME = Buffer.from(
  '-UNKNOWN The leader changed before the write was committed. It may or may not take effect\r\n',
);

/**
 * The reply ledger of one worker, reused for each batch. `endBatch` clears the marks, so `copyOffsets` must be called
 * before it.
 */
export class DataReplies implements ReplyLedger {
  readonly unknownOutcome = UNKNOWN_OUTCOME;
  /** The setting raft-reads, as a READ_MODE number. */
  standardMode: number = READ_MODE.index;
  /**
   * The strictest read mode used in the batch. A leader treats the follower read modes (`stale`, `after`) as `lease`.
   */
  readMode: number = READ_MODE.lease;
  /** How many times this worker has failed the pending replies of a region. */
  failures = 0;
  /** The sequence number of the current batch. */
  batch = 1;
  /**
   * `ledIn`, indexed by shard: the last batch that accessed the shard as leader. `provedIn`, indexed by region: the
   * last batch that needs no further confirmation of leadership.
   */
  readonly ledIn: Float64Array;
  readonly provedIn: Float64Array;
  private readonly raft: SharedRaftState;
  private readonly ctx: OperationContext;
  private readonly marks: number[] = [];
  private count = 0;
  /** The shard and position of the running command's write, or READ. */
  private shard = READ;
  private position = 0;

  constructor(raft: SharedRaftState, ctx: OperationContext) {
    this.raft = raft;
    this.ctx = ctx;
    this.ledIn = new Float64Array(raft.regionOfShard.length);
    this.provedIn = new Float64Array(raft.regions.length);
  }

  /**
   * Records that the batch accesses a shard. Must run under the shard's latch, because the node's role may change
   * before the batch ends.
   */
  recordUse(shard: number): void {
    if (this.raft.regionOf(shard).mode >= MODE.deposed) this.ledIn[shard] = this.batch;
  }

  /**
   * Records that the running command has just published records. Tracking one of their shards is enough, because a
   * transaction is never split across log entries.
   */
  markWrite(command: CommandInfo): void {
    const isWide = this.raft.count > 1 && command.reach === REACH.all;
    const { lastShard, lastEnd } = this.ctx.keyChanges;
    this.markWriteAt(isWide ? WIDE_WRITE : lastShard, lastEnd);
  }

  /**
   * Records the write of a blocked client that another command has served in one of these shards. The journal head is
   * used as the position, because it is at or after that write.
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

  /** Records a finished data command. Its reply occupies [start, end) of the reply buffer. */
  add(session: Session, start: number, end: number): void {
    const { shard, position } = this;
    this.shard = READ;
    this.readMode = Math.min(this.readMode, session.states.raft?.readMode || this.standardMode);
    if (end > start) this.addMark(start, shard, position);
    if (shard < 0) return;
    const client = raftClient(session);
    client.lastWriteShard = shard;
    client.lastWritePosition = position;
    // The commit of this write proves that the node was still leader after the batch arrived. This does not apply with
    // durability rules, under which the reply might not wait for the commit.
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

  endBatch(): void {
    this.batch++;
    this.count = 0;
    this.readMode = READ_MODE.lease;
  }
}
