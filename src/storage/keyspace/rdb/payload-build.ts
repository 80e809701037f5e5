/**
 * Deserializes a long DUMP payload, or the parts of a value, incrementally before the command that stores the value
 * runs. The value does not belong to a key yet, so other commands may run between the steps.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { Crc64 } from '../../types/encodings/crc64.ts';
import { RdbReader } from '../../types/encodings/rdb-reader.ts';
import type { ValueSink } from '../data-type.ts';
import { dataTypeOf } from '../data-type-table.ts';
import { TYPE_STRING } from '../entry.ts';
import { NO_KEY } from '../key-accounts.ts';
import type { Keyspace } from '../keyspace.ts';
import { hasNoChecksum, PAYLOAD_TAIL_BYTES, payloadType } from './rdb-payload.ts';
import { RdbValueReader, READ } from './rdb-value-reader.ts';
import { type Parts, PartsReader, partsOfKey, partsOfString, partsOfStructure } from './value-parts.ts';

const CHECKSUM_BYTES = 8;

/** Prepares the command's journal record for bytes [start, end) of the payload. Called under the latch. */
type OnPart = (start: number, end: number) => void;

/** Builds a value from an argument that is not a DUMP payload (CommandSpec.payloadSource). */
export interface ValueSource {
  /** The id of the value's type. */
  readonly type: number;
  /** Builds the value in `sink`, and yields after a few KiB. It may build nothing. */
  build(sink: ValueSink): Iterable<void>;
}

/** Verifies and decodes one payload. Call `step` until `isDone`, then `take` or `drop` the value. */
export class PayloadBuild {
  readonly ks: Keyspace;
  readonly reader: RdbReader;
  readonly value: RdbValueReader;
  /** The builder of the value, or null if the payload is a DUMP payload. */
  readonly source: ValueSource | null;
  isDone = false;
  /** True if the checksum is correct or absent. Otherwise the payload is not deserialized. */
  isChecksumValid = false;
  private outcome: number = READ.ok;
  private isTaken = false;
  /** Returns one of READ. */
  private steps: Generator<void, number>;

  /** A buffer must not change. Without a source it must have passed `hasPayloadForm`. */
  constructor(ks: Keyspace, payload: Buffer | Parts, onPart: OnPart = () => {}, source: ValueSource | null = null) {
    this.ks = ks;
    this.source = source;
    this.value = new RdbValueReader(ks);
    if (Buffer.isBuffer(payload)) {
      this.reader = new RdbReader(payload, 1, payload.length - PAYLOAD_TAIL_BYTES);
      this.steps = source === null ? this.run(payload, onPart) : this.runSource(source, payload.length, onPart);
    } else {
      this.reader = new PartsReader(payload);
      this.isChecksumValid = this.value.keepsForm = true;
      this.steps = this.runParts();
    }
  }

  /**
   * Starts to copy the value of entry `h` of `from` into `to`. Each step also requires the latch of `from`, and the
   * value must neither change nor move between steps.
   */
  static copying(from: Keyspace, h: Handle, to: Keyspace): PayloadBuild {
    const type = from.typeOf(h);
    const build = new PayloadBuild(to, partsOfKey(from, h));
    if (type === TYPE_STRING) return build;
    const clone = dataTypeOf(type).clone?.(
      from,
      { root: from.structure(h), encoding: from.encodingOf(h) },
      build.value,
    );
    if (clone) build.steps = build.value.buildInSteps(type, clone);
    return build;
  }

  get isFromParts(): boolean {
    return this.reader instanceof PartsReader;
  }

  /** Performs the next step. Like the other methods, it requires the latch. */
  step(): void {
    // Charge no key's account until `take`, because the memory rules may change between steps.
    this.ks.arena.account = NO_KEY;
    const step = this.steps.next();
    this.isDone = step.done === true;
    if (step.done) this.outcome = step.value;
  }

  private *run(payload: Buffer, onPart: OnPart): Generator<void, number> {
    const crc = new Crc64();
    const end = payload.length - CHECKSUM_BYTES;
    for (let at = 0; at < end; at += THRESHOLDS.checkedPayloadBytesPerStep) {
      const partEnd = Math.min(at + THRESHOLDS.checkedPayloadBytesPerStep, end);
      crc.update(payload, at, partEnd);
      onPart(at, partEnd);
      yield;
    }
    this.isChecksumValid = crc.equals(payload, end) || hasNoChecksum(payload, payload.length);
    if (!this.isChecksumValid) return READ.damaged;
    const type = payloadType(payload, 0, payload.length);
    return yield* this.value.readInSteps(type, this.reader, THRESHOLDS.readPayloadBytesPerStep);
  }

  private *runParts(): Generator<void, number> {
    return yield* this.value.readInSteps(this.reader.byte(), this.reader, THRESHOLDS.readPayloadBytesPerStep);
  }

  private *runSource(source: ValueSource, bytes: number, onPart: OnPart): Generator<void, number> {
    for (let at = 0; at < bytes; at += THRESHOLDS.checkedPayloadBytesPerStep) {
      onPart(at, Math.min(at + THRESHOLDS.checkedPayloadBytesPerStep, bytes));
      yield;
    }
    return yield* this.value.buildInSteps(source.type, source.build(this.value));
  }

  /** True if a value has been allocated and not taken, so that it would leak without `drop`. */
  get hasValue(): boolean {
    return !this.isTaken && (this.value.root !== 0 || this.value.block !== 0);
  }

  /** Serializes the finished value again. */
  parts(): Parts {
    const { ks, value, reader } = this;
    if (value.type !== TYPE_STRING) return partsOfStructure(ks, value.type, value);
    return partsOfString(reader.sBuf.subarray(reader.sStart, reader.sEnd));
  }

  /**
   * Performs any remaining steps, transfers ownership of the value to the caller, and charges the value to the arena's
   * current account. Returns one of READ, like RdbValueReader.read.
   */
  take(): number {
    const { accounts, arena, values } = this.ks;
    const { account } = arena;
    while (!this.isDone) this.step();
    arena.account = account;
    const { type, root, encoding } = this.value;
    if (root !== 0 && accounts.rules !== null)
      accounts.move(NO_KEY, arena.account, values.kind(type).memoryBytes(root, encoding, 0));
    this.isTaken = true;
    return this.outcome;
  }

  drop(): void {
    this.ks.arena.account = NO_KEY;
    this.value.drop();
  }
}
