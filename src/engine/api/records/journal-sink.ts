/**
 * Writes records to the journals of their shards. A record that applies to all shards is written to every journal, and
 * each copy applies only to that journal's shard.
 *
 * Invariant 1: the records of an operation become visible together, after all of them are written
 *              (rule "closed records").
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type Journal, publishTransaction } from '../../../storage/journal/journal.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { ShardSet } from '../../../storage/shard/shard-set.ts';
import type { CommandDirectory, CommandInfo } from '../spec/command-info.ts';
import { DurabilityFilter } from './durability-filter.ts';
import type { Operation } from './operation.ts';
import { RecordSink, writeCommand } from './record-sink.ts';
import type { RecordWriter } from './record-writer.ts';
import { FanOut } from './records.ts';

/**
 * The record that stands for changes which a script has kept out of a shard's journal. Later records can depend on
 * those changes, so a replay skips the ones that fail. It is not a command that a client can send.
 */
export const OMISSION = 'CHANGES.OMITTED';

/** The sink that appends records to the journals, except those of keys whose durability rule is `none`. */
export class JournalSink extends RecordSink {
  private readonly journals: readonly Journal[];
  /** The journals that contain records of the current operation. Only the first `openCount` elements are valid. */
  private readonly open: Journal[] = [];
  private openCount = 0;
  private readonly openShards = new ShardSet();
  /** The journals that have reserved blocks for a long record of the current operation. */
  private readonly holding: Journal[] = [];
  /** The shards that have an OMISSION record of the current operation. */
  private readonly omitting: number[] = [];
  private readonly filter: DurabilityFilter;
  private readonly fanOut = new FanOut();

  constructor(journals: readonly Journal[], commands: CommandDirectory) {
    super();
    this.journals = journals;
    this.filter = new DurabilityFilter(commands, { start: (ctx, ks, db, argc) => this.append(ctx, ks, db, argc) });
  }

  /** Muting does not apply to the Raft log, because the other members must get the same data. */
  override wants(shard: number): boolean {
    const journal = this.journals[shard];
    return journal.enabled && (!this.isMuted || journal.hasDurabilityProvider);
  }

  override omitted(ctx: Operation): void {
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const shard = ctx.commandShards.ids[i];
      if (!this.journals[shard].enabled || this.wants(shard) || this.omitting.includes(shard)) continue;
      this.omitting.push(shard);
      this.append(ctx, ctx.spaces[shard], ctx.db, 1).argText(OMISSION);
    }
  }

  override start(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter {
    return ctx.rules?.hasNone ? this.filter.start(ctx, ks, db, argc) : this.append(ctx, ks, db, argc);
  }

  override get stagedShard(): number {
    return this.openCount === 0 ? -1 : this.open[0].shard;
  }

  override startMetadata(ctx: Operation, shard: number, argc: number): RecordWriter {
    return this.append(ctx, ctx.spaces[shard], ctx.db, argc);
  }

  /** Writes to the journal without checking durability rules. */
  private append(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter {
    const journal = this.journals[ks.shard];
    this.openJournal(ctx, journal);
    journal.command(db, argc);
    return journal;
  }

  override startForAll(ctx: Operation, db: number, argc: number): RecordWriter {
    this.fanOut.clear();
    for (const ks of ctx.spaces)
      if (this.wants(ks.shard) && ctx.mayUse(ks.shard)) {
        this.markBeginning(this.journals[ks.shard]);
        this.fanOut.add(this.append(ctx, ks, db, argc));
      }
    return this.fanOut.writer;
  }

  /** Lets `skein restore --before-flush` leave out the whole transaction of a flush, where no MULTI encloses it. */
  private markBeginning(journal: Journal): void {
    const bytes = this.stagedBytes(journal);
    if (bytes > 0 && this.journals.length > 1 && !journal.hasDurabilityProvider) journal.markBeginning(bytes);
  }

  override takeCommand(ctx: Operation, command: CommandInfo): void {
    const { args, db } = ctx;
    if (ctx.rules?.hasNone && this.filter.replaces(ctx, command)) return;
    const journal = this.journals[ctx.commandShards.ids[0]];
    this.openJournal(ctx, journal);
    if (args.frameStart >= 0) {
      journal.verbatim(db, args.buf, args.frameStart, args.frameEnd);
      return;
    }
    journal.command(db, args.count);
    writeCommand(journal, command, args);
  }

  override takeValue(ctx: Operation, ks: Keyspace, db: number, h: Handle): void {
    this.filter.takeValue(ctx, ks, db, h);
  }

  override hasCapacityForSwap(ctx: Operation, ks: Keyspace, a: number, b: number): boolean {
    return !ctx.rules?.separates(a, b) || this.hasCapacity(ks.shard, this.filter.swapBytes(ctx, ks, a, b), true);
  }

  override swapped(ctx: Operation, ks: Keyspace, a: number, b: number): void {
    if (ctx.rules?.separates(a, b)) this.filter.recordDatabases(ctx, ks, a, b);
  }

  override endCommand(ctx: Operation): void {
    this.filter.endCommand(ctx);
  }

  private openJournal(ctx: Operation, journal: Journal): void {
    if (this.openShards.has(journal.shard)) return;
    this.openShards.add(journal.shard);
    this.open[this.openCount++] = journal;
    journal.begin(ctx.monotonicMs);
    // Write MULTI only if there is a single journal. Skein's recovery does not need it, because it keeps or drops whole
    // batches. It is for Redis's tools, which cannot keep several files consistent anyway.
    if (ctx.isCompound && this.journals.length === 1 && !journal.hasDurabilityProvider) journal.transactionOpen();
  }

  override publish(ctx: Operation): boolean {
    const count = this.openCount;
    if (count === 0) {
      this.discard();
      return false;
    }
    this.close();
    if (ctx.changes === null) publishTransaction(this.open, count, ctx.epoch);
    else ctx.changes.publish(this.open, count, ctx.epoch, ctx.rules?.hasAlways === true);
    if (this.holding.length > 0) this.releaseHeld();
    return true;
  }

  override discard(): void {
    this.close();
    if (this.holding.length > 0) this.releaseHeld();
  }

  private close(): void {
    this.openCount = 0;
    this.openShards.clear();
    if (this.omitting.length > 0) this.omitting.length = 0;
  }

  private releaseHeld(): void {
    for (const journal of this.holding.splice(0)) journal.releaseHeld();
  }

  override isBehind(shard: number, nowMs: number): boolean {
    const journal = this.journals[shard];
    return journal.enabled && (journal.backlogFull() || journal.syncLate(nowMs));
  }

  override catchUp(shard: number): void {
    const journal = this.journals[shard];
    if (journal.enabled && journal.backlogFull()) journal.drain();
  }

  override prepare(shard: number, start: number, end: number): void {
    if (this.wants(shard)) this.journals[shard].touchPages(start, end);
  }

  override hasCapacity(shard: number, bytes: number, isEstimate: boolean): boolean {
    const journal = this.journals[shard];
    if (!journal.enabled) return true;
    const fits = journal.reserve(this.stagedBytes(journal) + bytes, isEstimate);
    if (journal.holdsBlocks && !this.holding.includes(journal)) this.holding.push(journal);
    return fits;
  }

  override isFull(shard: number): boolean {
    return this.wants(shard) && this.journals[shard].isChainFull;
  }

  /** Returns the unpublished bytes of this operation, which Journal.reserve does not count. */
  private stagedBytes(journal: Journal): number {
    return this.openShards.has(journal.shard) ? journal.end() - journal.latchedHead() : 0;
  }
}
