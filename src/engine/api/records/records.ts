/** Sends each record to all sinks that want it (record-sink.ts). Without sinks nothing is written. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { KeyEvent } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import type { Operation } from './operation.ts';
import type { RecordSink } from './record-sink.ts';
import { NO_WRITER, type RecordWriter } from './record-writer.ts';
import type { StreamSink } from './stream-sink.ts';

/** The bits of `Records.muted`. */
export const SINK = { journals: 1, stream: 2 } as const;

/** Writes the same record to several writers. */
export class FanOut implements RecordWriter {
  private readonly writers: RecordWriter[] = [];

  clear(): void {
    this.writers.length = 0;
  }

  add(writer: RecordWriter): void {
    if (writer !== NO_WRITER) this.writers.push(writer);
  }

  /**
   * The writer to use: this object if there are several writers; otherwise the single writer itself, which is faster,
   * or NO_WRITER.
   */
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

/** Forwards each RecordSink call to all sinks of one OperationContext. See RecordSink for the methods. */
export class Records {
  readonly stream: StreamSink | null;
  /** The same sinks without `stream`. */
  readonly journals: Records;
  /** The SINK bits of the sinks that get no records at the moment. Only `mute` assigns it. */
  muted = 0;
  private sinks: readonly RecordSink[];
  private readonly withoutStream: readonly RecordSink[];
  private readonly withStream: readonly RecordSink[];
  private readonly fanOut = new FanOut();
  /** True from `journalInstead` until the running command is recorded. */
  private isJournalled = false;

  /** `stream` gets records only while there are replicas. */
  constructor(sinks: readonly RecordSink[], stream: StreamSink | null = null) {
    this.stream = stream;
    this.sinks = this.withoutStream = sinks;
    this.withStream = stream === null ? sinks : [...sinks, stream];
    this.journals = stream === null ? this : new Records(sinks);
  }

  /**
   * Adds or removes `stream` as a sink. Call it only between operations.
   */
  follow(isStreaming: boolean): void {
    this.sinks = isStreaming ? this.withStream : this.withoutStream;
  }

  /** True if the running operation writes to `stream`. */
  get isStreaming(): boolean {
    return this.sinks !== this.withoutStream;
  }

  /** Keeps the following records from the sinks with these SINK bits, until it is called with 0. */
  mute(sinks: number): void {
    if (sinks === this.muted) return;
    this.muted = sinks;
    for (const sink of this.withoutStream) sink.isMuted = (sinks & SINK.journals) !== 0;
    if (this.stream !== null) this.stream.isMuted = (sinks & SINK.stream) !== 0;
  }

  omitted(ctx: Operation): void {
    for (const sink of this.sinks) if (sink.isMuted) sink.omitted(ctx);
  }

  /** Returns true if some sink records changes of this shard. */
  isWanted(shard: number): boolean {
    for (const sink of this.sinks) if (sink.wants(shard)) return true;
    return false;
  }

  start(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter {
    const { sinks, fanOut } = this;
    if (sinks.length === 1) return sinks[0].wants(ks.shard) ? sinks[0].start(ctx, ks, db, argc) : NO_WRITER;
    fanOut.clear();
    for (const sink of sinks) if (sink.wants(ks.shard)) fanOut.add(sink.start(ctx, ks, db, argc));
    return fanOut.writer;
  }

  get stagedShard(): number {
    for (const { stagedShard } of this.withoutStream) if (stagedShard >= 0) return stagedShard;
    return -1;
  }

  startMetadata(ctx: Operation, shard: number, argc: number): RecordWriter {
    for (const sink of this.withoutStream) {
      const writer = sink.startMetadata(ctx, shard, argc);
      if (writer !== NO_WRITER) return writer;
    }
    return NO_WRITER;
  }

  startForAll(ctx: Operation, db: number, argc: number): RecordWriter {
    this.fanOut.clear();
    for (const sink of this.sinks) this.fanOut.add(sink.startForAll(ctx, db, argc));
    return this.fanOut.writer;
  }

  /**
   * Returns the sinks to which a deterministic cross-shard command writes its effects (rule "closed records").
   * `stream` gets the command itself, because its readers have the keys of all shards, and the resulting value may
   * exceed their output buffer limit. The command must signal a change.
   */
  journalInstead(): Records {
    this.isJournalled = true;
    return this.journals;
  }

  takeValue(ctx: Operation, ks: Keyspace, db: number, h: Handle): void {
    for (const sink of this.sinks) if (sink.wants(ks.shard)) sink.takeValue(ctx, ks, db, h);
  }

  takeCommand(ctx: Operation, command: CommandInfo): void {
    if (this.isJournalled) {
      this.isJournalled = false;
      if (this.isStreaming && this.stream!.wants()) this.stream!.takeCommand(ctx, command);
      return;
    }
    const shard = ctx.commandShards.ids[0];
    for (const sink of this.sinks) {
      if (!sink.wants(shard)) continue;
      if (ctx.commandShards.count !== 1 || ctx.servesWaiter)
        throw new Error(`${command.fullName} changed data without naming its effects`);
      sink.takeCommand(ctx, command);
    }
  }

  hasCapacityForSwap(ctx: Operation, ks: Keyspace, a: number, b: number): boolean {
    return this.sinks.every((sink) => !sink.wants(ks.shard) || sink.hasCapacityForSwap(ctx, ks, a, b));
  }

  swapped(ctx: Operation, ks: Keyspace, a: number, b: number): void {
    for (const sink of this.sinks) if (sink.wants(ks.shard)) sink.swapped(ctx, ks, a, b);
  }

  endCommand(ctx: Operation): void {
    for (const sink of this.sinks) sink.endCommand(ctx);
  }

  publish(ctx: Operation): boolean {
    let isRecorded = false;
    for (const sink of this.sinks) isRecorded = sink.publish(ctx) || isRecorded;
    return isRecorded;
  }

  discard(): void {
    for (const sink of this.sinks) sink.discard();
  }

  isBehind(shard: number, nowMs: number): boolean {
    for (const sink of this.sinks) if (sink.isBehind(shard, nowMs)) return true;
    return false;
  }

  catchUp(shard: number): void {
    for (const sink of this.sinks) sink.catchUp(shard);
  }

  /**
   * Prepares all sinks, including `stream` on a replica: that stream accepts no records, but does receive
   * the master's command.
   */
  prepare(shard: number, start: number, end: number): void {
    for (const sink of this.withStream) sink.prepare(shard, start, end);
  }

  hasCapacity(shard: number, bytes: number, isEstimate: boolean): boolean {
    for (const sink of this.sinks) if (!sink.hasCapacity(shard, bytes, isEstimate)) return false;
    return true;
  }

  isFull(shard: number): boolean {
    return this.sinks.some((sink) => sink.isFull(shard));
  }
}

/**
 * An operation in which the server itself can change keys, for expiry and histories. OperationContext implements it.
 */
export interface RecordingOperation extends Operation {
  readonly records: Records;
  signalExpired(): void;
  recordOnEntry(ks: Keyspace, db: number, h: Handle, argc: number): RecordWriter;
  signalKeyEvent(ks: Keyspace, db: number, buf: Buffer, start: number, end: number, event: KeyEvent | null): void;
}
