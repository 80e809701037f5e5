/**
 * Invariants that are checked after every iteration of a driver. They detect a bug long before it is visible to a
 * client.
 */
import { hasMajority } from '../../../src/features/raft/core/members.ts';
import { NO_TERM } from '../../../src/features/raft/core/raft-log.ts';
import type { Message, NodeId } from '../../../src/features/raft/core/raft-types.ts';
import type { Region } from '../../../src/features/raft/region.ts';
import type { SimulatedGroup } from './simulated-group.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import { SHARDS } from './simulation-parts.ts';

/**
 * Returns true if the node is the sole voter and has won an election before storing its vote. Such a win does not count
 * yet, because after a crash the node may vote for another node in the same term.
 */
function hasWonOnlyInMemory({ core, store }: Region): boolean {
  return store.vote.term < core.term && hasMajority(core.log.members, (id) => id === core.id);
}

function hasActedAsLeader({ status, core: { log, term } }: Region): boolean {
  return status.serves || log.termAt(log.stored) === term || log.termAt(log.committed) === term;
}

export class RaftInvariants {
  elections = 0;
  private readonly group: SimulatedGroup;
  /** Records the leaders, indexed by region and term. */
  private readonly leaders: NodeId[][] = Array.from({ length: SHARDS }, () => []);
  /** Records the terms of committed log entries, indexed by region and log index. */
  private readonly committedTerms: number[][] = Array.from({ length: SHARDS }, () => []);
  private readonly checkedIndex = new Map<Region, number>();

  constructor(group: SimulatedGroup) {
    this.group = group;
  }

  checkProcess(process: SimulatedProcess): void {
    for (const region of process.regions.all) {
      this.checkCommitted(region);
      if (region.core.role !== 'leader') continue;
      if (!hasWonOnlyInMemory(region)) this.checkLeader(region);
      else if (hasActedAsLeader(region)) throw new Error(`node ${region.core.id} leads before its vote is stored`);
    }
  }

  /**
   * Checks that a node acknowledges log entries, grants a vote or acts as leader only after it has stored that state on
   * disk.
   */
  checkMessage({ store }: Region, message: Message): void {
    if (message.kind === 'appended' && message.rejected === 0 && message.index > store.lastIndex)
      throw new Error(`log entry ${message.index} is acknowledged, but not stored`);
    if (message.kind === 'append' && store.vote.term < message.term)
      throw new Error(`the leader of term ${message.term} sends before its vote is stored`);
    if (message.kind !== 'voted' || message.isPreVote || !message.isGranted || store.vote.term > message.term) return;
    if (store.vote.term < message.term || store.vote.votedFor !== message.to)
      throw new Error(`the vote of term ${message.term} is given, but not stored`);
  }

  private checkCommitted(region: Region): void {
    const { log, id } = region.core;
    const terms = this.committedTerms[region.number];
    const checked = this.checkedIndex.get(region) ?? 0;
    if (checked === log.committed) return;
    for (let index = checked + 1; index <= log.committed; index++) {
      const term = log.termAt(index);
      if (term !== NO_TERM && term !== (terms[index] ??= term))
        throw new Error(
          `node ${id} commits log entry ${index} of term ${term}, another one that of term ${terms[index]}`,
        );
    }
    this.checkedIndex.set(region, log.committed);
  }

  private checkLeader({ number, shards, core: { id, term } }: Region): void {
    const known = this.leaders[number][term];
    if (known === id) return;
    if (known !== undefined) throw new Error(`nodes ${known} and ${id} both lead in term ${term}`);
    this.leaders[number][term] = id;
    this.elections++;
    for (const other of this.group.nodes.filter((node) => node.isUp && node.id !== id)) {
      const rival = other.regions.all.find((one) => one.shards.first <= shards.first && shards.first < one.shards.end);
      if (!rival || (rival.number === number && rival.status.term > term)) continue;
      if (other.nowMs() < rival.status.leaseUntilMs)
        throw new Error(`node ${id} leads during the lease of ${other.id}`);
    }
  }
}
