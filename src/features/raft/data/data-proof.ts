/**
 * Gives the acceptor the guarantee that QuorumWaits gives the reply of a read: the data at one point in time is
 * committed, and no other node was leader at that time.
 */
import { JournalControl } from '../../../storage/journal/journal-control.ts';
import { type JournalMemory, JournalWords } from '../../../storage/journal/journal-memory.ts';
import { type SharedRegionState, TICKET } from '../raft-memory.ts';

/**
 * Records the current journal heads and takes a ReadIndex ticket. Returns a function that returns true once both are
 * confirmed. Implements DurabilityProvider.beginProof. `region` must own all shards.
 */
export function beginProof(memory: JournalMemory, region: SharedRegionState): () => boolean {
  const journals = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard));
  const heads = journals.map((words) => words.loadHead());
  const ticket = region.takeTicket(TICKET.index);
  let isAnnounced = false;
  return () => {
    // Wake the Raft thread on the first poll instead of in `beginProof`, whose caller held the latches.
    if (!isAnnounced) new JournalControl(memory).wakeJournalThread();
    isAnnounced = true;
    const isCommitted = journals.every((words, shard) => words.loadPosition(words.durable) >= heads[shard]);
    return isCommitted && region.confirmedTicket(TICKET.index) >= ticket;
  };
}
