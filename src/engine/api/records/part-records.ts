/**
 * The records of a value that is journalled in parts (rule "parts count only with their end"). They appear only in
 * journals, and they are not commands that a client can send.
 *
 *   RESTORE.PART sequence index bytes        adds a part (value-parts.ts); index 0 discards the earlier parts
 *   RESTORE.END sequence count key expiry    stores the value of the `count` parts; `expiry` is in Unix ms, or 0
 *   RESTORE.ABORT sequence                   discards the parts
 */
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import type { Parts } from '../../../storage/keyspace/rdb/value-parts.ts';
import type { RecordWriter } from './record-writer.ts';

/**
 * A shard has two independent sequences of parts. `contiguous` is written under one latch acquisition. Any other
 * records can lie between the parts of `stepped`, including a `contiguous` sequence.
 */
export const SEQUENCE = { contiguous: 0, stepped: 1 } as const;
export const MISSING_PARTS = 'parts of the value are missing';

const PART = 'RESTORE.PART';
const END = 'RESTORE.END';
const ABORT = 'RESTORE.ABORT';
const ARITY: Readonly<Record<string, number>> = { [PART]: 4, [END]: 5, [ABORT]: 2 };

/** Starts a record with `argc` arguments. `valueBytes` is the length of a string value or of a whole payload. */
export type StartRecord = (argc: number, valueBytes?: number) => RecordWriter;

function begin(start: StartRecord, name: string, sequence: number): RecordWriter {
  const record = start(ARITY[name]);
  record.argText(name);
  record.argNumber(sequence);
  return record;
}

/** Writes RESTORE.PART. The indexes of a sequence count from 0. */
export function writePart(start: StartRecord, sequence: number, index: number, part: Buffer): void {
  const record = begin(start, PART, sequence);
  record.argNumber(index);
  record.arg(part, 0, part.length);
}

/** Writes RESTORE.END with the key and the expiry time of entry `h`. */
export function writeEnd(start: StartRecord, sequence: number, count: number, ks: Keyspace, h: Handle): void {
  const record = begin(start, END, sequence);
  record.argNumber(count);
  ks.key(h);
  record.arg(ks.kBuf, ks.kStart, ks.kEnd);
  record.argNumber(Math.max(ks.expiryOf(h), 0));
}

/** Writes RESTORE.ABORT for the stepped sequence. */
export function writeAbort(start: StartRecord): void {
  begin(start, ABORT, SEQUENCE.stepped);
}

/** Returns true if `args` is a well-formed record of this file. */
export function isPartRecord(args: Args): boolean {
  return (
    args.count > 1 && ARITY[args.textPrefix(0, ABORT.length + 1)] === args.count && /^[01]$/.test(args.textPrefix(1, 2))
  );
}

/**
 * For RESTORE.END, returns the command that stores the value: a RESTORE with an empty payload, which must run with the
 * result of `PartCollector.add` as its build. Returns null for the other part records.
 */
export function restoreOf(args: Args): Args | null {
  return args.text(0) === END ? Args.of('RESTORE', args.text(3), args.text(4), '', 'REPLACE', 'ABSTTL') : null;
}

/** Collects the parts in the records of one shard, in private memory. It needs no latch. */
export class PartCollector {
  private readonly ks: Keyspace;
  private readonly sequences: Buffer[][] = [[], []];

  constructor(ks: Keyspace) {
    this.ks = ks;
  }

  /** True if the stepped sequence has parts and has not ended. */
  get isOpen(): boolean {
    return this.sequences[SEQUENCE.stepped].length > 0;
  }

  /**
   * Processes a record that has passed `isPartRecord`. Returns the unstarted build of the value if the record is a
   * RESTORE.END and no part is missing. Otherwise returns null.
   */
  add(args: Args): PayloadBuild | null {
    const name = args.text(0);
    const parts = this.sequences[Number(args.text(1))];
    const preceding = name === ABORT ? 0 : Number(args.text(2));
    if (preceding !== parts.length) parts.length = 0;
    if (preceding !== parts.length) return null;
    if (name === PART) parts.push(copyOf(args.buf, args.starts[3], args.ends[3]));
    return name === END && preceding > 0 ? new PayloadBuild(this.ks, consume(parts.splice(0))) : null;
  }
}

/** Yields the parts in order and removes each, so that its memory can be freed while the value grows. */
function* consume(parts: Buffer[]): Parts {
  for (parts.reverse(); parts.length > 0;) yield parts.pop()!;
}
