/**
 * Proves to the acceptor what QuorumWaits proves for the reply of a read: the data of one moment is committed, and no
 * other node led then.
 */
import { JournalControl } from '../../../storage/journal/journal-control.ts';
import { type JournalMemory, JournalWords } from '../../../storage/journal/journal-memory.ts';
import { type RegionWords, TICKET } from '../raft-memory.ts';

/** See DataKeeper.beginProof. `region` must have all shards. */
export function beginProof(memory: JournalMemory, region: RegionWords): () => boolean {
  const journals = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard));
  const heads = journals.map((words) => words.loadHead());
  const ticket = region.takeTicket(TICKET.index);
  let isAnnounced = false;
  return () => {
    // The Raft thread is woken only now, because the caller had the latches.
    if (!isAnnounced) new JournalControl(memory).wakeJournalThread();
    isAnnounced = true;
    const isCommitted = journals.every((words, shard) => words.loadPosition(words.durable) >= heads[shard]);
    return isCommitted && region.confirmedTicket(TICKET.index) >= ticket;
  };
}
