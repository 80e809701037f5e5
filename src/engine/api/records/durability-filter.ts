/**
 * Keeps the records of keys whose durability rule is `none` out of the journal (rule "durability by key"). A record
 * with both journalled and unjournalled keys is split if its arguments are per key (DEL, MSET). Otherwise it is
 * replaced by records of the values that its journalled keys have at the end of the command.
 *
 * Invariant 1: a record that reaches the journal neither names nor reads a key that is not journalled.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { mustAllocate } from '../../../env/thrown.ts';
import { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { CommandDirectory, CommandInfo } from '../spec/command-info.ts';
import { keyPositions } from '../spec/command-keys.ts';
import type { Operation } from './operation.ts';
import type { RecordSink } from './record-sink.ts';
import { type RecordWriter, STARTED_WRITE } from './record-writer.ts';
import { recordDeletion, recordValue } from './value-record.ts';

const FIRST_BYTES = 4096;
/** An upper bound on the size of a value record, excluding the key and the value. */
const RECORD_OVERHEAD_BYTES = 128;
/** Whether all, none or some of a record's keys are journalled. */
const KEPT = { all: 0, nothing: 1, some: 2 } as const;

/** The journals, without the filter. */
type RecordStart = Pick<RecordSink, 'start'>;

/** A key whose value is recorded when the command has ended. */
interface LateRecord {
  ks: Keyspace;
  db: number;
  key: Buffer;
}

/**
 * Returns true if entry `h` would be journalled in database `db`. Loads the entry's key into `ks.kBuf`, `ks.kStart` and
 * `ks.kEnd`.
 */
function isJournalled(ctx: Operation, ks: Keyspace, db: number, h: Handle): boolean {
  ks.key(h);
  return !ctx.rules!.isNone(db, ks.kBuf, ks.kStart, ks.kEnd);
}

/**
 * A RecordWriter that filters records before they reach the journals. It buffers a record's arguments, and forwards,
 * splits or drops the record once the last argument has been written.
 */
export class DurabilityFilter implements RecordWriter {
  private readonly commands: CommandDirectory;
  /** The destination of the records that pass the filter: the journals. */
  private readonly to: RecordStart;
  private ctx!: Operation;
  /** The record that the handler is writing. */
  private readonly args = new Args();
  private bytes = 0;
  private missingArgs = 0;
  private ks!: Keyspace;
  private db = 0;
  private keys = new Int32Array(64);
  private late: LateRecord[] = [];

  constructor(commands: CommandDirectory, to: RecordStart) {
    this.commands = commands;
    this.to = to;
    this.args.buf = Buffer.alloc(FIRST_BYTES);
  }

  start(ctx: Operation, ks: Keyspace, db: number, argc: number): RecordWriter {
    if (this.missingArgs !== 0) throw new Error(`the previous record lacks ${this.missingArgs} arguments`);
    this.ctx = ctx;
    this.ks = ks;
    this.db = db;
    if (argc > this.args.starts.length) this.growArgs(argc);
    this.args.count = 0;
    this.bytes = 0;
    this.missingArgs = argc;
    return this;
  }

  private growArgs(count: number): void {
    mustAllocate(STARTED_WRITE, () => this.args.grow(count));
  }

  arg(buf: Buffer, start: number, end: number): void {
    const { args } = this;
    const length = end - start;
    if (this.bytes + length > args.buf.length) {
      const larger = Buffer.alloc(2 * (this.bytes + length));
      args.buf.copy(larger, 0, 0, this.bytes);
      args.buf = larger;
    }
    buf.copy(args.buf, this.bytes, start, end);
    args.starts[args.count] = this.bytes;
    this.bytes += length;
    args.ends[args.count++] = this.bytes;
    if (--this.missingArgs === 0) this.complete();
  }

  argText(latin1: string): void {
    this.arg(Buffer.from(latin1, 'latin1'), 0, latin1.length);
  }

  argNumber(n: number): void {
    this.argText(String(n));
  }

  argBig(n: bigint): void {
    this.argText(n.toString());
  }

  private complete(): void {
    const { args, ks, db } = this;
    const command = this.commands.lookupOwn(args);
    const count = command === null ? 0 : this.keysOf(command, args);
    const other = command?.spec.otherDatabase;
    const target = other?.number(args) ?? -1;
    const isReplaced = target >= 0 && this.replacesMove(other!.key, args, ks, db, target);
    const kept = isReplaced ? KEPT.nothing : this.keptOf(args, count, db);
    if (kept === KEPT.all) {
      const to = this.to.start(this.ctx, ks, db, args.count);
      for (let i = 0; i < args.count; i++) to.arg(args.buf, args.starts[i], args.ends[i]);
    } else if (kept === KEPT.some) {
      const step = command!.spec.argumentsPerKey;
      if (step === undefined) this.recordLater(ks, db, args, count);
      else this.split(args, count, step);
    }
    if (args.buf.length > 2 ** 20) args.buf = Buffer.alloc(FIRST_BYTES);
  }

  private split(args: Args, count: number, step: number): void {
    const { keys, db } = this;
    const rules = this.ctx.rules!;
    const kept: number[] = [];
    for (let i = 0; i < count; i++) {
      if (rules.isNone(db, args.buf, args.starts[keys[i]], args.ends[keys[i]])) continue;
      for (let k = 0; k < step; k++) kept.push(keys[i] + k);
    }
    const to = this.to.start(this.ctx, this.ks, db, 1 + kept.length);
    to.arg(args.buf, args.starts[0], args.ends[0]);
    for (const i of kept) to.arg(args.buf, args.starts[i], args.ends[i]);
  }

  /**
   * Returns true if the running command must not be recorded verbatim because some of its keys are not journalled. The
   * values of its journalled keys are then recorded by `endCommand`.
   */
  replaces(ctx: Operation, command: CommandInfo): boolean {
    this.ctx = ctx;
    const { args, db } = ctx;
    const ks = ctx.spaces[ctx.commandShards.ids[0]];
    const { otherDatabase } = command.spec;
    if (otherDatabase !== undefined) {
      const target = otherDatabase.number(args);
      if (target >= 0) return this.replacesMove(otherDatabase.key, args, ks, db, target);
    }
    const count = this.keysOf(command, args);
    const kept = this.keptOf(args, count, db);
    if (kept === KEPT.all) return false;
    if (kept === KEPT.some) this.recordLater(ks, db, args, count);
    return true;
  }

  /**
   * Like `replaces`, for MOVE and COPY to another database, whose destination key must be looked up and recorded in
   * database `target`.
   */
  private replacesMove(arg: number, args: Args, ks: Keyspace, db: number, target: number): boolean {
    const isNone = (where: number, i: number): boolean =>
      this.ctx.rules!.isNone(where, args.buf, args.starts[i], args.ends[i]);
    const [from, to] = [isNone(db, 1), isNone(target, arg)];
    if (!from && !to) return false;
    if (!from) this.recordKeyLater(ks, db, args, 1);
    if (!to) this.recordKeyLater(ks, target, args, arg);
    return true;
  }

  /**
   * Re-records the full contents of two databases after SWAPDB has exchanged them. Their durability rules differ, so
   * the journal is missing some of their keys and contains others that must not be journalled.
   */
  recordDatabases(ctx: Operation, ks: Keyspace, a: number, b: number): void {
    for (const db of [a, b]) {
      this.to.start(ctx, ks, db, 1).argText('FLUSHDB');
      if (db === 0 && ks.shard === 0) this.recordDefinitions(ctx, ks);
      ks.forEach(db, (h) => this.takeValue(ctx, ks, db, h));
    }
  }

  /** Records the value of entry `h`, unless its key is not journalled. */
  takeValue(ctx: Operation, ks: Keyspace, db: number, h: Handle): void {
    if (ctx.rules?.hasNone && !isJournalled(ctx, ks, db, h)) return;
    mustAllocate(STARTED_WRITE, () => recordValue((argc) => this.to.start(ctx, ks, db, argc), ks, h, true));
  }

  /** Re-records the stored definitions, because replaying FLUSHDB removes them although SWAPDB kept them. */
  private recordDefinitions(ctx: Operation, ks: Keyspace): void {
    const store = ctx.scripting?.store;
    store?.sync();
    for (const { records } of store?.definitions.values() ?? []) {
      for (const words of records) {
        const to = this.to.start(ctx, ks, 0, words.length);
        for (const word of words) to.argText(word);
      }
    }
  }

  /** Estimates the bytes that `recordDatabases` will write. Call it before the databases are exchanged. */
  swapBytes(ctx: Operation, ks: Keyspace, a: number, b: number): number {
    // The factor 3 allows for the framing of each argument, which is larger in a record than in a stored definition.
    let bytes = ks.shard === 0 ? 3 * (ctx.scripting?.store.definitionBytes ?? 0) : 0;
    for (const db of [a, b]) {
      ks.forEach(db, (h) => {
        if (isJournalled(ctx, ks, db === a ? b : a, h)) bytes += ks.uncompressedMemoryOf(h, 0) + RECORD_OVERHEAD_BYTES;
      });
    }
    return bytes;
  }

  endCommand(ctx: Operation): void {
    if (this.late.length === 0) return;
    const { late } = this;
    this.late = [];
    for (const { ks, db, key } of late) {
      const h = ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
      if (h === 0) recordDeletion(this.to.start(ctx, ks, db, 2), key, 0, key.length);
      else this.takeValue(ctx, ks, db, h);
    }
  }

  private recordLater(ks: Keyspace, db: number, args: Args, count: number): void {
    const { keys } = this;
    const rules = this.ctx.rules!;
    for (let i = 0; i < count; i++) {
      const key = keys[i];
      if (!rules.isNone(db, args.buf, args.starts[key], args.ends[key])) this.recordKeyLater(ks, db, args, key);
    }
  }

  private recordKeyLater(ks: Keyspace, db: number, args: Args, arg: number): void {
    // Copy the key directly instead of using `args.bytes`, which can throw. The write has already begun, so an
    // exception would terminate the process.
    const key = Buffer.from(args.buf.subarray(args.starts[arg], args.ends[arg]));
    if (!this.late.some((one) => one.db === db && one.key.equals(key))) this.late.push({ ks, db, key });
  }

  private keysOf(command: CommandInfo, args: Args): number {
    if (this.keys.length < args.count) this.keys = new Int32Array(2 * args.count);
    return Math.max(keyPositions(command, args, this.keys), 0);
  }

  private keptOf(args: Args, count: number, db: number): number {
    let none = 0;
    for (let i = 0; i < count; i++) {
      const key = this.keys[i];
      if (this.ctx.rules!.isNone(db, args.buf, args.starts[key], args.ends[key])) none++;
    }
    if (none === 0) return KEPT.all;
    return none === count ? KEPT.nothing : KEPT.some;
  }
}
