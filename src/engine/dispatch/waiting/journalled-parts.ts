/** Writes the value of a stepped copy to the destination's journal (rule "parts count only with their end"). */
import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { MAX_PART_BYTES, type Parts } from '../../../storage/keyspace/rdb/value-parts.ts';
import { OPEN_PARTS, SHARD } from '../../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { SEQUENCE, writePart } from '../../api/records/part-records.ts';

/** No part is added while this many bytes are unwritten, because later writes of other clients wait for them. */
const MAX_UNWRITTEN_BYTES = 2 ** 20;

/** The parts of one value in one journal file. */
export class JournalledParts {
  count = 0;
  isComplete = false;
  private readonly journal: Journal;
  private readonly parts: Parts;
  private readonly fileSalt: number;
  /** The journal position after the last part. */
  private endPosition = 0;

  /** The shard's latch must be held. */
  constructor(journal: Journal, parts: Parts) {
    this.journal = journal;
    this.parts = parts;
    this.fileSalt = journal.fileSalt;
  }

  /** True if the journal has moved to a new file. A rewrite deletes the old file, with the parts written so far. */
  get isLost(): boolean {
    return this.journal.fileSalt !== this.fileSalt;
  }

  get isBehind(): boolean {
    return this.endPosition - this.journal.written() > MAX_UNWRITTEN_BYTES;
  }

  /**
   * Publishes the next part, in an operation that holds the shard's latch. `keyHash` is the hash of the destination,
   * the only key whose readers have to wait for the part. Returns false if there is not enough memory.
   */
  addNext(ctx: OperationContext, keyHash: number): boolean {
    const { shard } = this.journal;
    const { journals } = ctx.records;
    let next!: IteratorResult<Buffer, void>;
    if (!journals.hasCapacity(shard, 2 * MAX_PART_BYTES, false) || !tryAllocate(() => (next = this.parts.next())))
      return false;
    this.isComplete = next.done === true;
    if (next.done) return true;
    ctx.headerWords[shard][SHARD.openParts] = OPEN_PARTS.writing;
    writePart((argc) => journals.start(ctx, ctx.spaces[shard], 0, argc), SEQUENCE.stepped, this.count++, next.value);
    ctx.changes?.addKey(shard, keyHash);
    journals.publish(ctx);
    ctx.changes?.clear();
    this.endPosition = this.journal.latchedHead();
    return true;
  }
}
