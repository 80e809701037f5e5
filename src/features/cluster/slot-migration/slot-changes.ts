/**
 * Collects the changes to a set of slots since a snapshot. The changes are copied out of the replication stream as they
 * occur, so that a slow target does not make the stream retain the changes of all other slots. MULTI and EXEC are
 * omitted, because no client sees the target's keys before the ownership switch.
 */

import { joinBuffers, requireMemoryToGrow } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { unwrapRecord } from '../../../engine/api/records/wrapped-records.ts';
import type { CommandDirectory } from '../../../engine/api/spec/command-info.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { FeedRecords } from '../../../storage/backlog/feed-records.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { isMarkerKey } from '../../../storage/keyspace/own-keys.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { FLUSHED } from './migration-job.ts';
import { keysInSlots } from './record-slots.ts';

/** Until `close` is called, the replication stream retains all bytes that `read` has not consumed yet. */
export class SlotChanges {
  /** The offset up to which the stream has been read. */
  offset: number;
  /** The total size of the buffered records that `take` has not returned yet. */
  bytes = 0;
  private readonly stream: StreamLog;
  private readonly commands: CommandDirectory;
  private readonly slots: SlotRange[];
  private readonly unwrapped = new Args();
  private readonly out = new ReplyWriter();
  private pieces: Buffer[] = [];

  /** Call it under all latches, at the snapshot point. */
  constructor(stream: StreamLog, commands: CommandDirectory, slots: SlotRange[]) {
    this.stream = stream;
    this.commands = commands;
    this.slots = slots;
    this.offset = stream.cut([]);
    stream.keepFor(this, this.offset);
  }

  /** Reads the next segment of the replication stream. Returns the reason why the migration must fail, or null. */
  read(): string | null {
    try {
      return this.readRecords();
    } catch (error) {
      if (!isAllocationFailure(error)) throw error;
      return 'Out of memory while buffering the changes to the slots';
    }
  }

  private readRecords(): string | null {
    const { stream, out } = this;
    const records = new FeedRecords(stream, { offset: this.offset, db: 0 }, stream.headNow());
    while (records.offset - this.offset < FEATURE_THRESHOLDS.slotChangesTurnBytes) {
      const found = records.next();
      if (found === 'end') break;
      if (found === 'gone' || found === 'too large') return `The changes in the replication stream are ${found}`;
      if (found === 'command' && !this.copy(records.args)) return FLUSHED;
    }
    requireMemoryToGrow(this.bytes, out.pos);
    if (out.pos > 0) this.pieces.push(copyOf(out.buf, 0, out.pos));
    this.bytes += out.pos;
    out.rewind(0);
    this.offset = records.offset;
    stream.keepFor(this, this.offset);
    return null;
  }

  /** Copies a record if it has keys in the slots. Returns false if the record deletes all keys. */
  private copy(record: Args): boolean {
    const args = unwrapRecord(record, this.unwrapped) ? this.unwrapped : record;
    const command = this.commands.lookupOwn(args);
    if (keysInSlots(command, args, this.slots) === 'none')
      return command?.fullName !== 'flushall' && command?.fullName !== 'flushdb';
    // Do not copy marker keys, because each node maintains its own.
    if (isMarkerKey(args.buf, args.starts[1], args.ends[1])) return true;
    this.out.array(args.count);
    for (let i = 0; i < args.count; i++) this.out.bulk(args.buf, args.starts[i], args.ends[i]);
    return true;
  }

  /** Removes and returns the oldest records: at least `bytes` bytes, or all. */
  take(bytes: number): Buffer {
    let count = 0;
    for (let sum = 0; sum < bytes && count < this.pieces.length;) sum += this.pieces[count++].length;
    const frames = joinBuffers(this.pieces.splice(0, count));
    this.bytes -= frames.length;
    return frames;
  }

  close(): void {
    this.stream.keepFor(this, null);
  }
}
