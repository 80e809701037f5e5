/**
 * XADD with IDMP or IDMPAUTO adds an entry once, however often its producer sends it. The journal gets XADD without
 * these options, then XIDMPRECORD for the id; for a repetition the latter alone.
 */
import { createHash } from 'node:crypto';
import { joinBuffers } from '../../../native-free-shm/system-room.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { StreamId } from '../../storage/types/streams/stream-id.ts';
import { MAX_PRODUCER_ID_BYTES } from '../../storage/types/streams/stream-producers.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { idsCountSince, PRODUCER_ID_TOO_LONG, recordId } from './stream-producer-ids.ts';

/** Bytes of the id that IDMPAUTO makes. */
const AUTO_ID_BYTES = 16;

/** The option of the running XADD. */
export class IdempotentAdd {
  /** The argument index of the producer's name, or 0 without the option. Set it to 0 before each XADD. */
  producerAt = 0;
  /** The argument index of the entry's id, or 0 if the id is made from the fields. */
  private idAt = 0;
  private producer!: Buffer;
  private entryId!: Buffer;

  /**
   * Parses the option at argument `at`. Returns its last index, 0 if the argument is another word, or -1 after an error
   * reply.
   */
  parse(args: Args, at: number, reply: ReplyWriter): number {
    const isAuto = args.equalsIgnoreCase(at, 'idmpauto');
    const last = at + (isAuto ? 1 : 2);
    if (last >= args.count || (!isAuto && !args.equalsIgnoreCase(at, 'idmp'))) return 0;
    const error = this.refusal(args, at, isAuto);
    if (error !== null) {
      reply.error(error);
      return -1;
    }
    this.producerAt = at + 1;
    this.idAt = isAuto ? 0 : last;
    return last;
  }

  private refusal(args: Args, at: number, isAuto: boolean): string | null {
    const name = isAuto ? 'IDMPAUTO' : 'IDMP';
    if (this.producerAt !== 0) return 'ERR syntax error, IDMP/IDMPAUTO specified multiple times';
    if (args.length(at + 1) === 0) return `ERR syntax error, ${name} requires a non-empty producer ID`;
    if (!isAuto && args.length(at + 2) === 0) return 'ERR syntax error, IDMP requires a non-empty idempotent ID';
    const longest = Math.max(args.length(at + 1), isAuto ? 0 : args.length(at + 2));
    return longest > MAX_PRODUCER_ID_BYTES ? PRODUCER_ID_TOO_LONG : null;
  }

  /** Reads the ids of the producer and of its entry. `first` is the argument index of the first field. */
  open(args: Args, first: number): void {
    this.producer = args.bytes(this.producerAt);
    this.entryId = this.idAt === 0 ? fieldsId(args, first) : args.bytes(this.idAt);
  }

  /**
   * Loads the id of the entry that the producer has already added. Returns false for a new entry. `root` is the
   * stream's, or 0 if absent.
   */
  find(ctx: CommandContext, streams: Streams, root: number, found: StreamId): boolean {
    const own = root === 0 ? 0 : streams.producersOf(root);
    if (own === 0) return false;
    const since = idsCountSince(streams, own, ctx.nowMs);
    return streams.producers.find(own, this.producer, this.entryId, since, found);
  }

  /** Returns the max number of bytes that `note` may allocate. */
  growthBytes(streams: Streams, root: number): number {
    const own = root === 0 ? 0 : streams.producersOf(root);
    return streams.producers.growthBytes(own, this.producer, this.entryId);
  }

  /** Notes that the producer has added the entry `id`, or sent it again. */
  record(ctx: CommandContext, args: Args, streams: Streams, root: number, id: StreamId, isRepetition: boolean): void {
    recordId(ctx, args, streams, root, this.producer, this.entryId, id, isRepetition);
  }
}

/** Returns an id for the fields and values from argument `first` on. Their order does not matter. */
function fieldsId(args: Args, first: number): Buffer {
  const pairs: Buffer[] = [];
  for (let i = first; i + 1 < args.count; i += 2) {
    const fieldBytes = Buffer.alloc(4);
    fieldBytes.writeUInt32LE(args.length(i));
    pairs.push(joinBuffers([fieldBytes, args.bytes(i), args.bytes(i + 1)]));
  }
  const hash = createHash('sha256');
  for (const pair of pairs.sort(Buffer.compare)) {
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32LE(pair.length);
    hash.update(bytes).update(pair);
  }
  return hash.digest().subarray(0, AUTO_ID_BYTES);
}
