/** Sends each record to all takers that want it (record-taker.ts). Without takers nothing is written. */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import type { Command } from './command.ts';
import type { CommandContext } from './command-context.ts';
import { NO_WRITER, type RecordTaker, type RecordWriter } from './record-taker.ts';
import type { StreamTaker } from './stream-taker.ts';

/** Writes the same record to several places. */
export class FanOut implements RecordWriter {
  private readonly writers: RecordWriter[] = [];

  clear(): void {
    this.writers.length = 0;
  }

  add(writer: RecordWriter): void {
    if (writer !== NO_WRITER) this.writers.push(writer);
  }

  /** The writer to use: the only one itself, which is faster, or this object for several. */
  get writer(): RecordWriter {
    const { writers } = this;
    return writers.length > 1 ? this : (writers[0] ?? NO_WRITER);
  }

  arg(buf: Buffer, start: number, end: number): void {
    for (const writer of this.writers) writer.arg(buf, start, end);
  }

  argText(latin1: string): void {
    for (const writer of this.writers) writer.argText(latin1);
  }

  argNumber(n: number): void {
    for (const writer of this.writers) writer.argNumber(n);
  }

  argBig(n: bigint): void {
    for (const writer of this.writers) writer.argBig(n);
  }
}

/** The takers of one CommandContext. The methods are those of RecordTaker. */
export class Records {
  readonly stream: StreamTaker | null;
  private takers: readonly RecordTaker[];
  private readonly withoutStream: readonly RecordTaker[];
  private readonly withStream: readonly RecordTaker[];
  private readonly fanOut = new FanOut();

  /** `stream`: gets records only while there are replicas. */
  constructor(takers: readonly RecordTaker[], stream: StreamTaker | null = null) {
    this.stream = stream;
    this.takers = this.withoutStream = takers;
    this.withStream = stream === null ? takers : [...takers, stream];
  }

  /** `isStreaming`: there are replicas. Changes between operations only. */
  follow(isStreaming: boolean): void {
    this.takers = isStreaming ? this.withStream : this.withoutStream;
  }

  /** The running operation writes to the replication stream. */
  get isStreaming(): boolean {
    return this.takers !== this.withoutStream;
  }

  /** Does any taker record changes of this shard? */
  isWanted(shard: number): boolean {
    for (const taker of this.takers) if (taker.wants(shard)) return true;
    return false;
  }

  start(ctx: CommandContext, ks: Keyspace, db: number, argc: number): RecordWriter {
    const { takers, fanOut } = this;
    if (takers.length === 1) return takers[0].wants(ks.shard) ? takers[0].start(ctx, ks, db, argc) : NO_WRITER;
    fanOut.clear();
    for (const taker of takers) if (taker.wants(ks.shard)) fanOut.add(taker.start(ctx, ks, db, argc));
    return fanOut.writer;
  }

  startForAll(ctx: CommandContext, db: number, argc: number): RecordWriter {
    this.fanOut.clear();
    for (const taker of this.takers) this.fanOut.add(taker.startForAll(ctx, db, argc));
    return this.fanOut.writer;
  }

  takeCommand(ctx: CommandContext, command: Command): void {
    const shard = ctx.held[0];
    for (const taker of this.takers) {
      if (!taker.wants(shard)) continue;
      if (ctx.heldCount !== 1 || ctx.servesWaiter)
        throw new Error(`${command.fullName} changed something without naming its effects`);
      taker.takeCommand(ctx, command);
    }
  }

  hasRoomForSwap(ctx: CommandContext, ks: Keyspace, a: number, b: number): boolean {
    return this.takers.every((taker) => !taker.wants(ks.shard) || taker.hasRoomForSwap(ctx, ks, a, b));
  }

  swapped(ctx: CommandContext, ks: Keyspace, a: number, b: number): void {
    for (const taker of this.takers) if (taker.wants(ks.shard)) taker.swapped(ctx, ks, a, b);
  }

  endCommand(ctx: CommandContext): void {
    for (const taker of this.takers) taker.endCommand(ctx);
  }

  publish(ctx: CommandContext): boolean {
    let isRecorded = false;
    for (const taker of this.takers) isRecorded = taker.publish(ctx) || isRecorded;
    return isRecorded;
  }

  discard(): void {
    for (const taker of this.takers) taker.discard();
  }

  isBehind(shard: number, nowMs: number): boolean {
    for (const taker of this.takers) if (taker.isBehind(shard, nowMs)) return true;
    return false;
  }

  catchUp(shard: number): void {
    for (const taker of this.takers) taker.catchUp(shard);
  }

  /** Includes the stream of a replica: it takes no records, but gets the master's command. */
  prepare(shard: number, start: number, end: number): void {
    for (const taker of this.withStream) taker.prepare(shard, start, end);
  }

  hasRoom(shard: number, bytes: number, isEstimate: boolean): boolean {
    for (const taker of this.takers) if (!taker.hasRoom(shard, bytes, isEstimate)) return false;
    return true;
  }
}
