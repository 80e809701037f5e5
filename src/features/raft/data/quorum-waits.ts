/**
 * The conditions that replies wait for with Raft in addition to committed journal positions, and the handling of those
 * replies when the leader is deposed.
 *
 * A read on the leader also needs confirmation that no other node was leader (rule "a read needs proof"). For this, an
 * extra pair is appended to its `positions`: in place of the shard, a negative number that encodes region and TICKET
 * kind; in place of the position, the ticket.
 */
import type { BatchEffects } from '../../../engine/dispatch/replies/batch-effects.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import type { CommitWait } from '../../../server/net/commit-wait.ts';
import type { HeldOutput } from '../../../server/net/outbox.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { MODE, READ_MODE, type SharedRaftState, STATUS, TICKET } from '../raft-memory.ts';
import { type DataReplies, MARK_WORDS, PUSHES, READ, UNKNOWN_OUTCOME } from './data-replies.ts';

const TRY_AGAIN = Buffer.from('-TRYAGAIN The leader changed. The command had no effect\r\n');
const UNBLOCKED = '-UNBLOCKED ';
const NOTHING = Buffer.alloc(0);

export interface QuorumWaitsDeps {
  raft: SharedRaftState;
  batch: BatchEffects;
  journals: readonly Journal[];
  uptimeMs: () => number;
  wakeRaftThread: () => void;
  /** Counts an error reply for INFO errorstats. */
  countError: (line: Buffer) => void;
}

/** Delays a worker's replies until their writes are committed and their reads are confirmed. */
export class QuorumWaits implements CommitWait {
  /**
   * How long the worker waits for more input before it requests a commit. A commit costs the members as much CPU as
   * about twenty commands, so fewer and larger commits raise throughput by a sixth.
   */
  readonly quietMs = 0.06;
  private readonly replies: DataReplies;
  private readonly deps: QuorumWaitsDeps;
  private hasNewTickets = false;

  constructor(deps: QuorumWaitsDeps) {
    this.deps = deps;
    this.replies = deps.batch.replies as DataReplies;
  }

  /** Returns `positions`, or a copy extended by the read tickets that the batch needs. Called at the end of a batch. */
  withTickets(positions: number[]): number[] {
    const { raft, batch, uptimeMs } = this.deps;
    const { ledIn, provedIn, readMode, batch: now } = this.replies;
    let all = positions;
    for (let i = 0; i < batch.touchedCount; i++) {
      const shard = batch.touched[i];
      const region = raft.regionOf(shard);
      if (ledIn[shard] !== now || batch.waits[shard] === 0 || provedIn[region.number] === now) continue;
      provedIn[region.number] = now;
      if (readMode === READ_MODE.lease && uptimeMs() < region.status[STATUS.leaseUntilMs]) continue;
      const kind = readMode === READ_MODE.log ? TICKET.log : TICKET.index;
      all = [...all, ~(region.number * 2 + kind), region.takeTicket(kind)];
      this.hasNewTickets = true;
    }
    return all;
  }

  /** Wakes the Raft thread if there are new tickets. It is called once for all batches of an event loop iteration. */
  announceTickets(): void {
    if (this.hasNewTickets) this.deps.wakeRaftThread();
    this.hasNewTickets = false;
  }

  areMet(positions: readonly number[]): boolean {
    for (let i = 0; i < positions.length; i += 2) if (!this.isMet(positions[i], positions[i + 1])) return false;
    return true;
  }

  private isMet(shard: number, position: number): boolean {
    const { journals, raft } = this.deps;
    return position <= (shard >= 0 ? journals[shard].durable() : raft.regions[~shard >> 1].confirmedTicket(~shard & 1));
  }

  /** If this is false, `areLost` returns false for all positions. */
  get mayLose(): boolean {
    const { raft } = this.deps;
    return raft.count > 1 || !raft.leads(0);
  }

  /** Returns true if some position will never be reached, because the node has lost leadership. */
  areLost(positions: readonly number[]): boolean {
    const { raft } = this.deps;
    for (let i = 0; i < positions.length; i += 2) {
      const shard = positions[i];
      const { mode } = shard >= 0 ? raft.regionOf(shard) : raft.regions[~shard >> 1];
      if (mode <= MODE.deposed && !this.isMet(shard, positions[i + 1])) return true;
    }
    return false;
  }

  /** Replaces uncommitted replies with errors after a change of leader. */
  withoutLost({ bytes, start, ledgerEntries, positions }: HeldOutput): Buffer {
    const isCommitted = positions.every((shard, i) => i % 2 === 1 || shard < 0 || this.isMet(shard, positions[i + 1]));
    const pieces: Buffer[] = [];
    let kept = 0;
    for (let i = 0; i < ledgerEntries.length; i += MARK_WORDS) {
      const [at, shard, position] = [ledgerEntries[i] - start, ledgerEntries[i + 1], ledgerEntries[i + 2]];
      if (shard >= 0 && this.isMet(shard, position)) continue;
      if ((shard === PUSHES && isCommitted) || (shard === READ && isUnblocked(bytes, at))) continue;
      const error = shard === PUSHES ? NOTHING : shard === READ ? TRY_AGAIN : UNKNOWN_OUTCOME;
      if (error !== NOTHING) this.deps.countError(error);
      pieces.push(bytes.subarray(kept, at), error);
      kept = shard === PUSHES ? position - start : replyEnd(bytes, at);
    }
    pieces.push(bytes.subarray(kept));
    return Buffer.concat(pieces);
  }
}

/**
 * Returns true if the reply at `at` is an UNBLOCKED error. That error reveals no data, unlike other errors such as
 * WRONGTYPE.
 */
function isUnblocked(bytes: Buffer, at: number): boolean {
  return bytes.toString('latin1', at, at + UNBLOCKED.length) === UNBLOCKED;
}
