/**
 * Commands that run on the worker that owns their shard, instead of the client's own one.
 *
 *   client's worker   forward ── FORWARD ──► add to WaitingCommands, run    owner of the shard
 *                     onReply ◄── REPLY ──── sendReply
 */

import { canAllocateBuffers } from '../../../../native-free-shm/available-memory.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Command } from '../../api/command.ts';
import type { Session } from '../../api/session/session.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { Executor } from '../executor.ts';
import { trackReads } from '../key-signals.ts';
import type { CommandReplies } from '../replies/command-replies.ts';
import {
  encodeForward,
  encodeReply,
  type Forward,
  forwardMessageBytes,
  MESSAGE,
  replyBytesStart,
  replyMessageBytes,
  replyPosition,
  replyShard,
  replyShards,
  replyWrote,
} from './ring-messages.ts';
import type { RingTransport } from './ring-transport.ts';

/** A message exists in up to three copies: encoded by the sender, and collected and decoded by the receiver. */
const COPIES_PER_MESSAGE = 3;
const REPLY_TOO_LONG = 'ERR the reply is too long to be transferred between worker threads';

export interface ForwardedCommandsDeps {
  transport: RingTransport;
  executor: Executor;
  reply: ReplyWriter;
  replies: CommandReplies;
  /** This thread's counters. */
  counters: Float64Array;
}

/**
 * Implements both sides of forwarding for one worker: sends its clients' commands to other workers, and replies to the
 * commands that other workers have forwarded.
 */
export class ForwardedCommands {
  private readonly deps: ForwardedCommandsDeps;
  /** The sessions that wait for a reply, by request number. */
  private readonly sessions: (Session | null)[] = [];
  /** The result of CommandLatches.beginWait for each forwarded command, by request number. */
  private readonly waitBeganMs: number[] = [];
  private readonly freeRequests: number[] = [];

  constructor(deps: ForwardedCommandsDeps) {
    this.deps = deps;
  }

  /** True if no forwarded command is waiting for its reply. */
  get isEmpty(): boolean {
    return this.freeRequests.length === this.sessions.length;
  }

  /**
   * Sends a command to the worker `owner` and parks its session. Returns false if the command is too long for a
   * message, or for the memory that is left.
   */
  forward(session: Session, command: Command, args: Args, owner: number, tracks: boolean): boolean {
    const { transport, executor, counters } = this.deps;
    const bytes = forwardMessageBytes(args);
    if (bytes > transport.maxMessageBytes(owner) || !canAllocateBuffers(COPIES_PER_MESSAGE * bytes)) return false;
    if (tracks) trackReads(executor.ctx, executor.router, command, args, session);
    // Free this thread's copies of large values, because the owning worker makes its own.
    executor.ctx.large.dropPrivates();
    session.park();
    counters[COUNTER.forwardedCommands]++;
    const request = this.freeRequests.pop() ?? this.sessions.length;
    this.sessions[request] = session;
    this.waitBeganMs[request] = executor.latching.beginWait();
    transport.send(owner, MESSAGE.forward, encodeForward(request, command.id, session, tracks, args));
    return true;
  }

  /** Ends a request that was answered or returned. Returns its session, or null if the connection has closed. */
  endRequest(request: number): Session | null {
    const session = this.sessions[request];
    this.sessions[request] = null;
    this.freeRequests.push(request);
    this.deps.executor.latching.endWait(this.waitBeganMs[request]);
    return session === null || session.peer === null ? null : session;
  }

  /**
   * Returns a command that has not run to `worker`, which forwarded it. Returns false if there is no memory for the
   * message.
   */
  sendBack(worker: number, command: Command, message: Omit<Forward, 'rowId'>): boolean {
    const { request, tracks, args } = message;
    if (!canAllocateBuffers(COPIES_PER_MESSAGE * forwardMessageBytes(args))) return false;
    this.deps.transport.send(worker, MESSAGE.returned, encodeForward(request, command.id, message, tracks, args));
    return true;
  }

  /** Handles a REPLY: the client gets it as if the command had run here. */
  onReply(buf: Buffer, start: number, end: number): void {
    const { executor, reply, replies } = this.deps;
    const session = this.endRequest(buf.readUInt32LE(start));
    if (session === null) return;
    const command = executor.commands.byId[session.lastCommand];
    for (let i = replyShards(buf, start) - 1; i >= 0; i--)
      executor.batch.touch(replyShard(buf, start, i), replyPosition(buf, start, i));
    const mark = reply.mark();
    if (replyWrote(buf, start)) executor.batch.markWrite(command, mark);
    const bytesStart = replyBytesStart(buf, start);
    if (bytesStart === end) reply.truncate(1);
    else reply.rawOrTruncate(buf, bytesStart, end);
    replies.countAndFinish(session, command, mark);
    replies.complete(session, mark);
  }

  /**
   * Sends the reply at `start` of the reply buffer to `worker`, which forwarded the command. That worker delays the
   * reply until the changes that it reflects are durable. A truncated reply is sent as an empty reply.
   */
  sendReply(worker: number, request: number, start: number): void {
    const { transport, executor, reply } = this.deps;
    const { touched, touchedCount, shown, wrote } = executor.batch;
    if (reply.isTruncated || !canAllocateBuffers(COPIES_PER_MESSAGE * (reply.pos - start))) reply.rewind(start);
    if (replyMessageBytes(touchedCount, reply.pos - start) > transport.maxMessageBytes(worker)) {
      reply.rewind(start);
      reply.error(REPLY_TOO_LONG);
    }
    const message = encodeReply(request, touched, touchedCount, shown, wrote, reply.buf, start, reply.pos);
    reply.rewind(start);
    executor.batch.clear();
    transport.send(worker, MESSAGE.reply, message);
  }
}
