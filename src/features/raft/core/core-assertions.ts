/** Assertions of Raft's safety invariants for one node. They run in production too, before messages are sent. */
import type { RaftLog } from './raft-log.ts';
import { NOBODY, type Vote } from './raft-types.ts';

/**
 * Returns a function that throws if the log or the given vote is inconsistent, or contradicts the state at the previous
 * call. RaftLog itself always rejects the truncation of a committed log entry.
 */
export function coreAssertions(log: RaftLog, firstVote: Vote): (vote: Vote) => void {
  let before = firstVote;
  let { committed } = log;
  const assert = (holds: boolean, violation: string): void => {
    if (!holds) throw new Error(`Raft invariant violated: ${violation} (term ${before.term}, committed ${committed})`);
  };
  return (vote) => {
    const isFreeToVote = vote.term > before.term || before.votedFor === NOBODY;
    assert(vote.term >= before.term, 'the term has decreased');
    assert(isFreeToVote || vote.votedFor === before.votedFor, 'the vote has changed within a term');
    assert(log.lastTerm <= vote.term, 'the log has an entry of a future term');
    assert(log.committed >= committed, 'the commit index has decreased');
    assert(log.committed <= log.lastIndex, 'the commit index is beyond the end of the log');
    assert(log.stored <= log.lastIndex, 'the stored index is beyond the end of the log');
    before = vote;
    committed = log.committed;
  };
}
