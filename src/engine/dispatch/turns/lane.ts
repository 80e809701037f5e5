/**
 * The input of one client, and how far its commands have run.
 *
 *   buf   | commands that have run | parsed commands from `next` on | not parsed |
 *         ^start                   ^pos                                          ^end
 *
 * Replies go to the thread's reply buffer. That has room for one client at a time, so a lane that runs together with
 * others keeps its replies, and what they must wait for, until `handOver`.
 */
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { RequestReader } from '../../../resp/request-reader.ts';
import type { Session } from '../../api/session/session.ts';
import type { PipelineReader } from '../pipeline-reader.ts';
import { BatchEffects } from '../replies/batch-effects.ts';

const NO_INPUT = Buffer.alloc(0);
const FIRST_REPLY_BYTES = 4 * 1024;
/** A longer buffer is not kept for the next client. */
const KEPT_REPLY_BYTES = 128 * 1024;

/** A worker reuses its lanes. One has a client between `open` and `close`. */
export class Lane {
  readonly pipeline: PipelineReader;
  session: Session | null = null;
  buf: Buffer = NO_INPUT;
  start = 0;
  pos = 0;
  end = 0;
  /** The index in `pipeline` of the command at `pos`. */
  next = 0;
  /** Where replies go now. */
  reply: ReplyWriter;
  /** No further command runs under a kept latch once the replies have passed this position. */
  stopAt = Number.POSITIVE_INFINITY;
  lastReplyBytes = 0;
  /** The number of commands that have run, and whose replies the lane keeps. */
  keptCount = 0;
  private reader: RequestReader | null = null;
  private readonly threadReply: ReplyWriter;
  private readonly threadEffects: BatchEffects;
  private ownReply: ReplyWriter | null = null;
  private ownEffects: BatchEffects | null = null;

  constructor(pipeline: PipelineReader, reply: ReplyWriter, effects: BatchEffects) {
    this.pipeline = pipeline;
    this.reply = this.threadReply = reply;
    this.threadEffects = effects;
  }

  /** Begins with the input buf[start, end), which must not change before `close`. */
  open(session: Session, reader: RequestReader, buf: Buffer, start: number, end: number): void {
    this.session = session;
    this.reader = reader;
    this.buf = buf;
    this.start = this.pos = start;
    this.end = end;
    this.next = this.pipeline.count = 0;
    this.stopAt = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.session = this.reader = null;
    this.buf = NO_INPUT;
  }

  /**
   * Parses the next commands, after all parsed ones have run. Returns the result of RequestReader.read for the first.
   * After NEED_MORE or PROTOCOL_ERROR there are none, and the next call has the same result.
   */
  parse(): number {
    this.next = 0;
    return this.pipeline.read(this.reader!, this.buf, this.pos, this.end, this.session!.db);
  }

  /** Keeps the next replies. They are cut beyond `maxBytes`, and the lane stops beyond `stopBytes`. */
  keepReplies(stopBytes: number, maxBytes: number): void {
    const reply = (this.reply = this.ownReply ??= new ReplyWriter(FIRST_REPLY_BYTES));
    this.ownEffects ??= new BatchEffects(this.threadEffects.touched.length);
    reply.resp = this.session!.resp;
    reply.max = maxBytes;
    this.stopAt = stopBytes;
  }

  /** Takes the effects of its last commands from the thread, before those of another client follow. */
  keepEffects(): void {
    this.ownEffects!.take(this.threadEffects, 0);
  }

  /** Adds the kept replies and their effects to the thread's running batch, where later replies go, too. */
  handOver(): void {
    const { reply, threadReply } = this;
    if (reply === threadReply) return;
    this.threadEffects.take(this.ownEffects!, threadReply.pos);
    if (reply.isCut) threadReply.cut(reply.pos);
    else threadReply.raw(reply.buf, 0, reply.pos);
    if (reply.buf.length > KEPT_REPLY_BYTES) this.ownReply = null;
    else reply.rewind(0);
    this.reply = threadReply;
    this.keptCount = 0;
  }
}
