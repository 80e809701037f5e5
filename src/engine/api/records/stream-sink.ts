/**
 * Writes the records of each operation to the replication stream, as a transaction if there are several. The records of
 * a sorted batch are *deferred*: they stay staged until its last stage (rule "the stream is the last stage").
 *
 * On a replica, the bytes that the master has sent take the place of the records (`MasterInput`).
 */

import { canAllocateBuffers } from '../../../../native-free-shm/available-memory.ts';
import { mustAllocate } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import { isLasting } from '../../../resp/lasting-buffers.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import { convertToDialect, isModulePayload, isModuleRecord, isStockPayload, mayBeForeign } from './dialect-records.ts';
import type { Operation } from './operation.ts';
import { RecordSink, writeCommand } from './record-sink.ts';
import { type RecordWriter, STARTED_WRITE } from './record-writer.ts';
import { StagedRecords } from './staged-records.ts';

const MULTI = Buffer.from('*1\r\n$5\r\nMULTI\r\n');
const EXEC = Buffer.from('*1\r\n$4\r\nEXEC\r\n');
/** Up to this many staged bytes, `hasCapacity` does not check the available system memory. */
const MAX_UNCHECKED_BYTES = 4 * 2 ** 20;
/** The most that a ReplyWriter reserves for the RESP framing of a record or an argument. */
const MAX_FRAMING_BYTES = 64;

/** The records of one command of a sorted batch: its own frame, or else the staged records [first, end). */
interface DeferredCommand {
  only: Args | null;
  first: number;
  end: number;
  isTransaction: boolean;
}

/** The part of a master's stream that a thread of its replica is applying. Both offsets are indexes into `bytes`. */
export interface MasterInput {
  readonly bytes: Buffer;
  /** The end of the commands and transactions that have succeeded, including the one whose operation is ending. */
  readonly appliedEnd: number;
  /** The end of the bytes that are in the replica's stream. StreamSink advances it to `appliedEnd`. */
  relayedEnd: number;
  /** The database that the master has selected at `appliedEnd`. */
  readonly db: number;
}

/**
 * Stages the records of an operation in the dialect of the stream, and appends them to the replication stream at
 * `publish`.
 */
export class StreamSink extends RecordSink implements RecordWriter {
  /** Null unless the running commands are those of this server's master. */
  master: MasterInput | null = null;
  private readonly log: StreamLog;
  private readonly staged = new StagedRecords();
  /**
   * The arguments of a command that is the only record of its operation. Its frame is written to the replication stream
   * without a staged copy.
   */
  private only: Args | null = null;
  private isDeferring = false;
  /** True if a record that is not yet appended needs a module. */
  private needsModule = false;
  /** By the index of the command in its pipeline. */
  private readonly deferred: DeferredCommand[] = [];
  // These fields describe the record that is being written.
  private ks: Keyspace | null = null;
  private name = '';
  private argc = 0;
  private written = 0;
  private mayBeForeign = false;

  constructor(log: StreamLog) {
    super();
    this.log = log;
  }

  /**
   * Returns false while the sink is muted, and on a replica, which forwards its master's stream instead of its own
   * records.
   */
  override wants(): boolean {
    return !this.isMuted && !this.log.follows;
  }

  override start(_ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter {
    this.staged.start(db).array(argc);
    this.ks = ks;
    this.name = '';
    this.argc = argc;
    this.written = 0;
    this.mayBeForeign = false;
    return this;
  }

  override takeCommand(ctx: Operation, command: CommandInfo): void {
    const { args, db } = ctx;
    this.needsModule ||= isModuleRecord(command.fullName);
    const isForeign = command.fullName === 'xnack' || command.spec.isWrapped === true;
    if (isForeign || args.frameStart < 0) {
      this.start(ctx, ctx.ks, db, args.count);
      this.mayBeForeign = isForeign;
      writeCommand(this, command, args);
      return;
    }
    // Skip the staged copy only outside EXEC and scripts (where `mayBlock` is false), because those reuse the argument
    // buffer before they publish.
    if (ctx.mayBlock && this.staged.count === this.staged.first && !ctx.owesHistory) this.only = args;
    else this.staged.start(db).raw(args.buf, args.frameStart, args.frameEnd);
  }

  /** Reserves the space that `takeKeyless` needs for `args`. Returns false if there is no memory. */
  reserveKeyless(args: Args): boolean {
    let bytes = MAX_FRAMING_BYTES;
    for (let i = 0; i < args.count; i++) bytes += MAX_FRAMING_BYTES + args.length(i);
    return this.staged.reserve(bytes);
  }

  /**
   * Stages a record without keys, such as PUBLISH. It consists of `name` and the arguments from index `first` onwards.
   */
  takeKeyless(db: number, name: string, args: Args, first: number): void {
    const out = this.staged.start(db);
    out.array(1 + args.count - first);
    out.bulkText(name);
    for (let i = first; i < args.count; i++) out.bulk(args.buf, args.starts[i], args.ends[i]);
  }

  /** Appends the records to the stream. It always returns false, because replicas do not delay replies. */
  override publish(ctx: Operation): false {
    if (this.isDeferring) return false;
    const { log, only, staged } = this;
    if (only === null && staged.count === 0) {
      if (this.master !== null) this.relay(this.master);
      return false;
    }
    log.begin();
    if (only !== null) {
      log.select(ctx.db);
      log.put(only.buf, only.frameStart, only.frameEnd);
    } else if (log.isRecording) this.putStaged(0, staged.count, this.isTransaction(ctx));
    this.commit();
    return false;
  }

  /** Appends what the replica has applied since the last call. No other code adds a master's bytes to the stream. */
  private relay(master: MasterInput): void {
    const { appliedEnd } = master;
    if (appliedEnd <= master.relayedEnd) return;
    this.log.appendFromMaster(master.bytes, master.relayedEnd, appliedEnd, master.db);
    master.relayedEnd = appliedEnd;
  }

  /**
   * Returns true if the running operation needs MULTI and EXEC. The deletions of expired keys by a read or by
   * maintenance are independent of each other.
   */
  private isTransaction(ctx: Operation): boolean {
    return this.staged.count - this.staged.first > 1 && (ctx.writes || ctx.isCompound);
  }

  private putStaged(first: number, end: number, isTransaction: boolean): void {
    const { log, staged } = this;
    log.select(staged.databaseOf(first));
    if (isTransaction) log.put(MULTI, 0, MULTI.length);
    for (let i = first; i < end; i++) {
      log.select(staged.databaseOf(i));
      staged.putInto(log, i);
    }
    if (isTransaction) log.put(EXEC, 0, EXEC.length);
  }

  private commit(): void {
    const { log, staged } = this;
    if (staged.wrapped > 0 && log.isRecording) log.markWrapped(staged.wrapped, staged.omitsWrites);
    if (staged.omitsNewerData && log.isRecording) log.markNewerData();
    if (this.needsModule && log.isRecording) log.markModuleWrite();
    log.commit();
    this.discard();
  }

  override discard(): void {
    this.only = null;
    this.needsModule = false;
    if (this.staged.count > 0) this.staged.clear();
  }

  override prepare(_shard: number, start: number, end: number): void {
    this.log.touchPages(start, end);
  }

  /**
   * Checks only the memory for staging the records, because the stream log itself never fills up: it overwrites its
   * oldest bytes.
   */
  override hasCapacity(_shard: number, bytes: number, isEstimate: boolean): boolean {
    if (this.stagedBytes + bytes <= MAX_UNCHECKED_BYTES || !this.wants()) return true;
    // Reserve the staging buffer only for EXEC and scripts, whose records are always staged. A single command is often
    // not staged at all.
    return isEstimate ? this.staged.reserve(bytes) : canAllocateBuffers(2 * (this.stagedBytes + bytes));
  }

  override isBehind(): boolean {
    return this.log.holdsWrites;
  }

  // ---- the records of a sorted batch

  get stagedBytes(): number {
    return this.staged.out.pos;
  }

  /** Reserves space for `bytes` of staged records. Returns false if there is no memory. */
  reserve(bytes: number): boolean {
    return this.staged.reserve(bytes);
  }

  /** Defers the records of the following commands until `appendDeferred`. Their arguments must stay valid. */
  defer(): void {
    this.isDeferring = true;
  }

  /** Assigns the records since the last call to the command that has just run, whose index is `index`. */
  endDeferred(ctx: Operation, index: number): void {
    const command = (this.deferred[index] ??= { only: null, first: 0, end: 0, isTransaction: false });
    command.only = this.only;
    command.isTransaction = this.isTransaction(ctx);
    command.first = this.staged.first;
    command.end = this.staged.first = this.staged.count;
    this.only = null;
  }

  /** Appends the records of the commands [from, end) in the order of their indexes. They have run in database `db`. */
  appendDeferred(db: number, from: number, end: number): void {
    const { log, deferred } = this;
    this.isDeferring = false;
    let i = from;
    while (i < end && deferred[i].only === null && deferred[i].first === deferred[i].end) i++;
    if (i === end) return;
    log.begin();
    while (i < end) {
      const command = deferred[i++];
      const { only } = command;
      if (only !== null) {
        // Consecutive commands are adjacent in the input, so one copy takes all of them.
        let { frameEnd } = only;
        while (i < end && deferred[i].only?.frameStart === frameEnd) frameEnd = deferred[i++].only!.frameEnd;
        log.select(db);
        log.put(only.buf, only.frameStart, frameEnd);
      } else if (command.first < command.end) this.putStaged(command.first, command.end, command.isTransaction);
    }
    this.commit();
  }

  // ---- RecordWriter

  arg(buf: Buffer, start: number, end: number): void {
    this.needsModule ||= isModulePayload(this.name, this.written, buf[start]);
    if (end - start > THRESHOLDS.stagedArgumentBytes && this.mayBorrow(buf, start))
      this.staged.borrow(buf.subarray(start, end));
    else this.staged.out.bulk(buf, start, end);
    this.endArgument();
  }

  /**
   * Returns true if an argument can be staged by reference. A record that may need dialect conversion is parsed again,
   * so all its bytes must be copied.
   */
  private mayBorrow(buf: Buffer, start: number): boolean {
    if (this.mayBeForeign && isStockPayload(this.name, this.written, buf[start])) this.mayBeForeign = false;
    return !this.mayBeForeign && isLasting(buf);
  }

  argText(latin1: string): void {
    if (this.written === 0) {
      this.name = latin1;
      this.mayBeForeign = mayBeForeign(latin1);
      this.needsModule ||= isModuleRecord(latin1);
    }
    this.staged.out.bulkText(latin1);
    this.endArgument();
  }

  argNumber(n: number): void {
    this.staged.out.bulkNumber(n);
    this.endArgument();
  }

  argBig(n: bigint): void {
    this.argText(String(n));
  }

  private endArgument(): void {
    if (++this.written === this.argc && this.mayBeForeign)
      mustAllocate(STARTED_WRITE, () => convertToDialect(this.staged, this.ks!, this.log.dialect));
  }
}
