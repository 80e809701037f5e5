/**
 * The leader's side of receipts: numbers the replies of a relay link, and journals them with the link's writes.
 *
 * Invariant 1: a request's records and its receipt are published together, so a log entry has both or neither.
 * Invariant 2: a link runs no command in a later term than its member knows. So once a later term has committed a log
 *              entry, the link's requests without a receipt will never take effect.
 */

import { canAllocateBuffers, tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import type { OperationContext } from '../../../engine/api/operation-context.ts';
import { ReplyScanner } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { NodeId } from '../core/raft-types.ts';
import { MODE, type SharedRaftState, STATUS } from '../raft-memory.ts';
import { tagOfLink } from './fatal-requests.ts';
import { memberOfLink, RECEIPT, UNCOUNTED } from './receipt-record.ts';

/** The maximum size of a write's reply. It is limited because the reply is copied under the latches. */
const MAX_WRITE_REPLY_BYTES = 16 << 20;
/** The limits for the replies of requests without records: of one reply, and of all that one link keeps. */
const MAX_READ_REPLY_BYTES = 64 << 10;
const MAX_UNLOGGED_BYTES = 1 << 20;
/** A receipt up to this size fits into the space that a journal always keeps free. */
const UNRESERVED_BYTES = 256;
const RUN_OVERHEAD_BYTES = 40;
const NOT_LOGGED = '-NOREPLY The command has run, but its reply was too large to survive the loss of the leader\r\n';
/** An incomplete reply tells the member that the outcome of its unanswered writes is unknown. */
const INCOMPLETE = '*1\r\n';
const NO_QUANTUM = -1;
const NO_RUNS: readonly Run[] = [];
const PUSH = 62;

/** What a member tells the leader when it asks for receipts. */
export interface ReceiptOptions {
  readonly link: string;
  /** The member's process. See `incarnationOf`. */
  readonly incarnation: string | undefined;
  /** The term of each region, as the member knows it. */
  readonly terms: readonly number[];
  /** The number of the link's next reply. */
  readonly nextReply: number;
}

/** The consecutive replies from number `first` to `end` - 1. */
interface Run {
  readonly first: number;
  readonly end: number;
  readonly bytes: Buffer;
  /** True if the requests have records. A receipt without their replies would claim that they had no effect. */
  readonly hasWrites: boolean;
}

/**
 * Writes the receipts of one relay link. A receipt also contains the earlier replies that the member has not
 * acknowledged, because a read cannot be repeated once a later write of its pipeline has taken effect.
 */
export class ReceiptWriter {
  /** The member of the link's client. */
  readonly member: NodeId;
  readonly incarnation: string | undefined;
  /** The link's connection tag. */
  readonly tag: number;
  private readonly link: string;
  private readonly terms: readonly number[];
  private readonly scanner = new ReplyScanner();
  private nextReply: number;
  /** The offset in the reply buffer up to which the running quantum has been counted, or NO_QUANTUM. */
  private counted = NO_QUANTUM;
  /** The number of the last reply that has a receipt of its own. */
  private lastLogged = -1;
  /** The unacknowledged replies of requests without records, oldest first. */
  private readonly runs: Run[] = [];
  private runBytes = 0;
  /** By region: the runs before this reply are in the region's log. Each log needs a copy, since each can be lost. */
  private readonly loggedTo: number[] = [];

  constructor({ link, incarnation, terms, nextReply }: ReceiptOptions) {
    this.link = link;
    this.tag = tagOfLink(link);
    this.member = memberOfLink(link);
    this.incarnation = incarnation;
    this.terms = terms;
    this.nextReply = nextReply;
  }

  /** The options with which another worker continues the link. */
  get options(): ReceiptOptions {
    return { link: this.link, incarnation: this.incarnation, terms: this.terms, nextReply: this.nextReply };
  }

  /** True if the member may lack replies that have no receipt of their own. */
  get hasUnlogged(): boolean {
    return this.runs.length > 0;
  }

  /** Returns true if the link must not run commands any more (invariant 2). */
  isOutdated({ regions, count }: SharedRaftState): boolean {
    for (let i = 0; i < count; i++)
      if (regions[i].mode === MODE.leading && regions[i].status[STATUS.term] > (this.terms[i] ?? 0)) return true;
    return false;
  }

  /** Forgets the replies before number `count`. */
  acknowledge(count: number): void {
    while (this.runs.length > 0 && this.runs[0].end <= count) this.dropRun();
  }

  beginQuantum(start: number): void {
    this.counted = start;
  }

  /** Counts the link's output buf[start, end), except for what the running quantum has already counted. */
  endOutput(buf: Buffer, start: number, end: number): void {
    this.count(buf, Math.max(start, this.counted), end, false);
    this.counted = NO_QUANTUM;
  }

  /** Returns the tag for `writeServedReceipt` of a request that is about to block. */
  tagOfNext(reply: ReplyWriter): string {
    return `${this.link} ${this.numberAt(reply, reply.pos)}`;
  }

  /**
   * Stages a receipt in a latched shard of `region`. The replies of the running requests begin at `firstAt`, and the
   * last of them at `start`.
   */
  write(
    ctx: OperationContext,
    shard: number,
    region: number,
    reply: ReplyWriter,
    firstAt: number,
    start: number,
  ): void {
    const first = this.numberAt(reply, firstAt);
    const from = this.loggedTo[region] ?? 0;
    let runs =
      this.runs.length === 0 ? NO_RUNS : this.runs.slice(this.runs.findLastIndex((run) => run.first < from) + 1);
    let number = first;
    if (firstAt < start) {
      number = this.numberAt(reply, start, true);
      runs = [...runs, { first, end: number, bytes: reply.buf.subarray(firstAt, start), hasWrites: true }];
    }
    stageReceipt(ctx, shard, this.link, runs, number, reply, start);
    this.loggedTo[region] = number;
    if (reply.pos > start) this.lastLogged = number;
  }

  /** Returns the number of the reply that begins at `at`. The replies before it are kept unless `areLogged`. */
  private numberAt(reply: ReplyWriter, at: number, areLogged = false): number {
    if (reply.isTruncated) return UNCOUNTED;
    // A command that has waited runs outside a quantum, after all earlier output has been counted.
    if (this.counted === NO_QUANTUM) return this.nextReply;
    this.count(reply.buf, this.counted, at, areLogged);
    this.counted = at;
    return this.nextReply;
  }

  private count(buf: Buffer, start: number, end: number, areLogged: boolean): void {
    let runAt = start;
    let first = this.nextReply;
    for (let at = start, next = start; at < end; at = next) {
      next = this.scanner.scan(buf, at, end);
      // A malformed reply must not terminate the leader. The link's later writes get no usable receipt.
      if (next < 0) this.nextReply = UNCOUNTED;
      if (this.nextReply === UNCOUNTED) return;
      const isPush = buf[at] === PUSH;
      const isSkipped = areLogged || isPush || this.nextReply === this.lastLogged || next - at > MAX_READ_REPLY_BYTES;
      if (isSkipped) this.keepRun(first, buf, runAt, at);
      if (!isPush) this.nextReply++;
      if (!isSkipped) continue;
      runAt = next;
      first = this.nextReply;
    }
    this.keepRun(first, buf, runAt, end);
  }

  private keepRun(first: number, buf: Buffer, start: number, end: number): void {
    if (end <= start || !canAllocateBuffers(end - start)) return;
    this.runBytes += end - start;
    this.runs.push({ first, end: this.nextReply, bytes: copyOf(buf, start, end), hasWrites: false });
    while (this.runBytes > MAX_UNLOGGED_BYTES || this.runs.length > FEATURE_THRESHOLDS.receiptRuns) this.dropRun();
  }

  private dropRun(): void {
    this.runBytes -= this.runs.shift()!.bytes.length;
  }
}

/** Stages the receipt of a blocked request that any thread is serving. `reply` contains only its reply. */
export function writeServedReceipt(ctx: OperationContext, shard: number, tag: string, reply: ReplyWriter): void {
  const [link, number] = tag.split(' ');
  stageReceipt(ctx, shard, link, NO_RUNS, Number(number), reply, 0);
}

/** Stages a receipt of no link, which gives a request without records a position in the log. */
export function writeEmptyReceipt(ctx: OperationContext, shard: number): void {
  const record = ctx.records.startMetadata(ctx, shard, 4);
  for (const text of [RECEIPT, '', '0', '']) record.argText(text);
}

function stageReceipt(
  ctx: OperationContext,
  shard: number,
  link: string,
  runs: readonly Run[],
  number: number,
  reply: ReplyWriter,
  start: number,
): void {
  const replyBytes = reply.pos - start + ctx.large.pinnedBytes;
  const isShort = replyBytes <= MAX_WRITE_REPLY_BYTES;
  let bytes = isShort ? replyBytes : 0;
  for (const run of runs) bytes += run.bytes.length + RUN_OVERHEAD_BYTES;
  const fits = bytes <= UNRESERVED_BYTES || ctx.records.journals.hasCapacity(shard, bytes + UNRESERVED_BYTES, false);
  if (fits && isShort && ctx.large.pinned > 0 && !tryAllocate(() => ctx.large.finish(reply))) reply.truncate(1);
  const loggedRuns = fits && number !== UNCOUNTED ? runs : NO_RUNS;
  const record = ctx.records.startMetadata(ctx, shard, 4 + 2 * loggedRuns.length);
  record.argText(RECEIPT);
  record.argText(link);
  for (const run of loggedRuns) {
    record.argNumber(run.first);
    record.arg(run.bytes, 0, run.bytes.length);
  }
  record.argNumber(number);
  if (replyBytes === 0 || (fits && isShort && !reply.isTruncated)) record.arg(reply.buf, start, reply.pos);
  else record.argText(!fits && runs.at(-1)?.hasWrites ? INCOMPLETE : NOT_LOGGED);
}
