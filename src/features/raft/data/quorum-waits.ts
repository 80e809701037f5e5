/**
 * The conditions that replies wait for with Raft in addition to committed journal positions, and the handling of those
 * replies when the leader is deposed.
 *
 * A read on the leader also needs confirmation that no other node was leader (rule "a read needs proof"). For this, an
 * extra pair is appended to its `positions`: in place of the shard, a negative number that encodes region and TICKET
 * kind; in place of the position, the ticket.
 */
import type { ReplyDependencies } from '../../../engine/dispatch/reply/reply-dependencies.ts';
import { PUSHES } from '../../../engine/dispatch/reply/reply-ledger.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import type { CommitWait } from '../../../server/net/commit-wait.ts';
import { type HeldOutput, type OutputSink, replaceHeld } from '../../../server/net/outbox.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { MODE, READ_MODE, type SharedRaftState, STATUS, TICKET } from '../raft-memory.ts';
import { type DataReplies, MARK_WORDS, READ, UNKNOWN_OUTCOME } from './data-replies.ts';

export const TRY_AGAIN = Buffer.from('-TRYAGAIN The leader changed. The command had no effect\r\n');
const UNBLOCKED = '-UNBLOCKED ';
const NOTHING = Buffer.alloc(0);

export interface QuorumWaitsDeps {
  raft: SharedRaftState;
  dependencies: ReplyDependencies;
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
  /** Returns true if it takes over a lost output. Otherwise the uncommitted replies fail immediately. */
  recover: (sink: OutputSink, output: HeldOutput) => boolean = () => false;
  readonly replies: DataReplies;
  private readonly deps: QuorumWaitsDeps;
  private hasNewTickets = false;

  constructor(deps: QuorumWaitsDeps) {
    this.deps = deps;
    this.replies = deps.dependencies.ledger as DataReplies;
  }

  /**
   * Returns `positions`, or a copy extended by the read tickets that the quantum needs. Called at the end of a quantum.
   */
  withTickets(positions: number[]): number[] {
    const { raft, dependencies, uptimeMs } = this.deps;
    const { ledIn, provedIn, readMode, quantum: now } = this.replies;
    let all = positions;
    for (let i = 0; i < dependencies.touchedCount; i++) {
      const shard = dependencies.touched[i];
      const region = raft.regionOf(shard);
      if (ledIn[shard] !== now || dependencies.waits[shard] === 0 || provedIn[region.number] === now) continue;
      provedIn[region.number] = now;
      if (readMode === READ_MODE.lease && uptimeMs() < region.status[STATUS.leaseUntilMs]) continue;
      const kind = readMode === READ_MODE.log ? TICKET.log : TICKET.index;
      all = [...all, ~(region.number * 2 + kind), region.takeTicket(kind)];
      this.hasNewTickets = true;
    }
    return all;
  }

  /** Wakes the Raft thread if there are new tickets. It is called once for all quanta of an event loop iteration. */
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

  onLost(sink: OutputSink, output: HeldOutput): void {
    if (!this.recover(sink, output)) replaceHeld(sink, output, this.withoutLost(output));
  }

  /** Returns true if the journal positions among `positions` are committed, whatever the state of the tickets. */
  areCommitted(positions: readonly number[]): boolean {
    return positions.every((shard, i) => i % 2 === 1 || shard < 0 || this.isMet(shard, positions[i + 1]));
  }

  /** Replaces uncommitted replies with errors after a change of leader. */
  withoutLost(output: HeldOutput): Buffer {
    const marks = output.ledgerEntries;
    return replaceReplies(output, this.areCommitted(output.positions), (mark) => {
      const shard = marks[mark + 1];
      if (shard >= 0 && this.isMet(shard, marks[mark + 2])) return null;
      const error = shard === READ ? TRY_AGAIN : UNKNOWN_OUTCOME;
      this.deps.countError(error);
      return error;
    });
  }
}

/** Returns true if the mark at this index of `ledgerEntries` belongs to a reply that exposes or changes data. */
export function isDataReply({ bytes, start, ledgerEntries }: HeldOutput, mark: number): boolean {
  const shard = ledgerEntries[mark + 1];
  return shard !== PUSHES && !(shard === READ && isUnblocked(bytes, ledgerEntries[mark] - start));
}

/**
 * Returns the bytes of a lost output. `replace` gets the index of each mark with `isDataReply`, and returns a new reply
 * or null. The pushes are dropped, unless the changes that they reveal are committed.
 */
export function replaceReplies(
  output: HeldOutput,
  isCommitted: boolean,
  replace: (mark: number) => Buffer | null,
): Buffer {
  const { bytes, start, ledgerEntries } = output;
  const pieces: Buffer[] = [];
  let kept = 0;
  for (let i = 0; i < ledgerEntries.length; i += MARK_WORDS) {
    const [at, shard, position] = [ledgerEntries[i] - start, ledgerEntries[i + 1], ledgerEntries[i + 2]];
    if (shard === PUSHES && isCommitted) continue;
    const replacement = shard === PUSHES ? NOTHING : isDataReply(output, i) ? replace(i) : null;
    if (replacement === null) continue;
    pieces.push(bytes.subarray(kept, at), replacement);
    kept = shard === PUSHES ? position - start : replyEnd(bytes, at);
  }
  pieces.push(bytes.subarray(kept));
  return Buffer.concat(pieces);
}

/**
 * Returns true if the reply at `at` is an UNBLOCKED error. That error reveals no data, unlike other errors such as
 * WRONGTYPE.
 */
function isUnblocked(bytes: Buffer, at: number): boolean {
  return bytes.toString('latin1', at, at + UNBLOCKED.length) === UNBLOCKED;
}
