/** The options of XADD and XTRIM. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { RecordWriter } from '../../engine/api/records/record-writer.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { ID_FORM, MAX_ID, StreamId } from '../../storage/types/streams/stream-id.ts';
import { SelectiveTrim } from '../../storage/types/streams/stream-selective-trim.ts';
import { STREAM_FIRST_ID, type Streams, TRIM } from '../../storage/types/streams/stream-value.ts';
import { effectId, INVALID_ID, idArgument, isCharacterArgument } from './stream-arguments.ts';
import { effectIds } from './stream-effects.ts';
import { IdempotentAdd } from './stream-idempotence.ts';
import { GroupReferences, REFERENCES, referencesArgument } from './stream-references.ts';

/** Without LIMIT an approximate trim deletes at most the entries of this many nodes. */
const NODES_AT_ONCE = 100;
const DEFAULT_LIMIT_ENTRIES = 10_000;
const MAX_LIMIT_ENTRIES = 1_000_000;

const groupReferences = reused(new GroupReferences());
const selective = new SelectiveTrim();

/**
 * Parses the options of XADD and XTRIM, trims the stream accordingly, and journals the trim deterministically.
 * Reusable: `parse` resets it.
 */
export class StreamTrimming {
  /** The trimming strategy, one of TRIM. */
  private strategy: number = TRIM.none;
  approximate = false;
  private maxLength = 0;
  private readonly minId = new StreamId();
  /** The form of XADD's id; `none` stands for `*`. */
  idForm: number = ID_FORM.none;
  readonly id = new StreamId();
  onlyPresent = false;
  private limit = 0;
  private limitGiven = false;
  /** One of REFERENCES. */
  references: number = REFERENCES.none;
  readonly idempotent = new IdempotentAdd();

  /**
   * Parses the options from argument 2 on. Returns the index after them (for XADD that of the id), or -1 after an error
   * reply.
   */
  parse(ctx: CommandContext, args: Args, isAdd: boolean, reply: ReplyWriter): number {
    this.strategy = TRIM.none;
    this.approximate = this.onlyPresent = this.limitGiven = false;
    this.limit = 0;
    this.idForm = ID_FORM.none;
    this.references = REFERENCES.none;
    this.idempotent.producerAt = 0;
    // Fast path for the most common form of XADD: no options and an auto-generated ID.
    if (isAdd && isCharacterArgument(args, 2, '*')) return 2;
    let at = 2;
    for (; at < args.count; at++) {
      if (isAdd && isCharacterArgument(args, at, '*')) break;
      const more = at + 1 < args.count;
      if (more && (args.equalsIgnoreCase(at, 'maxlen') || args.equalsIgnoreCase(at, 'minid'))) {
        at = this.parseStrategy(args, at, reply);
        if (at < 0) return -1;
      } else if (more && args.equalsIgnoreCase(at, 'limit')) {
        this.limit = longArgument(args, ++at, reply);
        if (Number.isNaN(this.limit)) return -1;
        if (this.limit < 0) return reply.reject('ERR The LIMIT argument must be >= 0.', -1);
        this.limitGiven = true;
      } else if (isAdd && args.equalsIgnoreCase(at, 'nomkstream')) {
        this.onlyPresent = true;
      } else if (this.references === REFERENCES.none && referencesArgument(args, at) !== REFERENCES.none) {
        this.references = referencesArgument(args, at);
      } else if (isAdd) {
        const option = this.idempotent.parse(args, at, reply);
        if (option < 0) return -1;
        if (option === 0) {
          this.idForm = this.id.parse(args.buf, args.starts[at], args.ends[at], false);
          if (this.idForm === ID_FORM.none) return reply.reject(INVALID_ID, -1);
          break;
        }
        at = option;
      } else {
        return reply.reject(ERR.SYNTAX, -1);
      }
    }
    // IDMP requires an auto-generated ID, except in a record: Redis 8 journals a new idempotent entry with its explicit
    // ID.
    if (this.idempotent.producerAt !== 0 && this.idForm !== ID_FORM.none && !ctx.isRecord)
      return reply.reject('ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs', -1);
    if (ctx.isRecord) {
      // Ignore LIMIT in a record. Redis propagates the exact trim threshold, but leaves the now irrelevant LIMIT in the
      // command.
      this.limit = 0;
      return at;
    }
    return this.areConsistent(isAdd, reply) ? at : -1;
  }

  private parseStrategy(args: Args, at: number, reply: ReplyWriter): number {
    if (this.strategy !== TRIM.none)
      return reply.reject('ERR syntax error, MAXLEN and MINID options at the same time are not compatible', -1);
    this.strategy = args.equalsIgnoreCase(at, 'maxlen') ? TRIM.maxLength : TRIM.minId;
    at++;
    this.approximate = at + 1 < args.count && isCharacterArgument(args, at, '~');
    if (this.approximate || (at + 1 < args.count && isCharacterArgument(args, at, '='))) at++;
    if (this.strategy === TRIM.minId) return idArgument(args, at, this.minId, reply) ? at : -1;
    this.maxLength = longArgument(args, at, reply);
    if (Number.isNaN(this.maxLength)) return -1;
    return this.maxLength < 0 ? reply.reject('ERR The MAXLEN argument must be >= 0.', -1) : at;
  }

  private areConsistent(isAdd: boolean, reply: ReplyWriter): boolean {
    if (this.strategy === TRIM.none) {
      if (this.limit !== 0)
        reply.error('ERR syntax error, LIMIT cannot be used without specifying a trimming strategy');
      else if (!isAdd) reply.error('ERR syntax error, XTRIM must be called with a trimming strategy');
      else if (this.limitGiven) reply.error('ERR syntax error, LIMIT cannot be used without the special ~ option');
      else return true;
      return false;
    }
    if (!this.limitGiven || this.approximate) return true;
    return reply.reject('ERR syntax error, LIMIT cannot be used without the special ~ option', false);
  }

  /** True if the trim must examine each entry individually, which DELREF and ACKED require. */
  private get isSelective(): boolean {
    return this.strategy !== TRIM.none && this.references > REFERENCES.keep;
  }

  /**
   * True if the command must be rewritten for the journal, because Redis 7 does not support one of its options, or
   * because approximate trimming depends on node boundaries, which can differ in a replay.
   */
  get needsEffect(): boolean {
    return this.approximate || this.references !== REFERENCES.none || this.idempotent.producerAt !== 0;
  }

  /** Trims the stream of argument 1 and returns the number of deleted entries. */
  apply(ctx: CommandContext, args: Args, streams: Streams, root: Handle): number {
    if (this.strategy === TRIM.none) return 0;
    const { strategy, maxLength, minId } = this;
    const limit = this.limitOf(streams);
    if (!this.isSelective) return streams.trim(root, strategy, maxLength, minId, this.approximate, limit);
    groupReferences.open(ctx, args, streams, root, this.references);
    return selective.run(ctx.ks.arena, streams, root, strategy, maxLength, minId, limit, groupReferences);
  }

  private limitOf(streams: Streams): number {
    let limit = this.limit;
    if (!this.limitGiven && this.approximate) {
      limit = NODES_AT_ONCE * streams.limits.streamNodeMaxEntries;
      if (limit <= 0) limit = DEFAULT_LIMIT_ENTRIES;
      limit = Math.min(limit, MAX_LIMIT_ENTRIES);
    }
    return limit;
  }

  /** The number of arguments that `writeExact` adds to an effect. */
  get effectArguments(): number {
    return this.strategy === TRIM.none ? 0 : 3;
  }

  /**
   * Appends an exact trim threshold to `effect`, because approximate trimming depends on node sizes, which can differ
   * in a replay. A DELREF or ACKED trim is written as MINID of the first remaining entry; `recordRest` journals its
   * other effects.
   */
  writeExact(effect: RecordWriter, streams: Streams, root: Handle): void {
    if (this.strategy === TRIM.none) return;
    const byLength = this.strategy === TRIM.maxLength && !this.isSelective;
    effect.argText(byLength ? 'MAXLEN' : 'MINID');
    effect.argText('=');
    if (byLength) {
      // Cap MAXLEN at 2^53 - 1: larger numbers cannot be written exactly, and no stream is that long.
      effect.argNumber(this.approximate ? streams.length(root) : Math.min(this.maxLength, Number.MAX_SAFE_INTEGER));
    } else if (!this.approximate && !this.isSelective) {
      effectId(effect, this.minId);
    } else if (streams.length(root) === 0) {
      effectId(effect, MAX_ID);
    } else {
      streams.loadId(root, STREAM_FIRST_ID, this.minId);
      effectId(effect, this.minId);
    }
  }

  /**
   * Journals the remaining effects of a DELREF or ACKED trim: XDEL for deleted entries after the first remaining one,
   * and XACK for removed references. Call it after journaling the command itself.
   */
  recordRest(ctx: CommandContext, args: Args, streams: Streams): void {
    if (!this.isSelective) return;
    effectIds(ctx, args, streams, 0, selective.holes);
    groupReferences.recordDropped();
  }
}
