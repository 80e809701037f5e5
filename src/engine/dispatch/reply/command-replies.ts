/**
 * Post-processes the reply to a client's command, and applies CLIENT REPLY. If a commit can fail after the command has
 * run, the reply is also recorded in the `ReplyLedger`, so that it can be replaced with an error.
 */

import type { Args } from '../../../resp/args.ts';
import { MINUS } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { REPLY_MODE } from '../../api/session/reply-mode.ts';
import { BAD_ONCE, type ServerContext, type Session } from '../../api/session/session.ts';
import { ANSWERED } from '../../api/session/verdict.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { hidesUserData, withoutArguments } from '../../stats/user-data.ts';
import type { CallStatistics } from '../account/call-statistics.ts';
import { execRefused } from '../admit/gate.ts';
import type { ReplyDependencies } from './reply-dependencies.ts';
import type { LateReply } from './reply-ledger.ts';

export interface CommandRepliesDeps {
  server: ServerContext;
  reply: ReplyWriter;
  executor: { readonly ctx: OperationContext; readonly dependencies: ReplyDependencies };
  calls: CallStatistics;
}

/** Completes or rejects commands. In all methods, `start` is the offset of the reply in the reply buffer. */
export class CommandReplies {
  private readonly server: ServerContext;
  private readonly reply: ReplyWriter;
  private readonly dependencies: ReplyDependencies;
  private readonly calls: CallStatistics;
  private readonly ctx: OperationContext;

  constructor(deps: CommandRepliesDeps) {
    this.server = deps.server;
    this.reply = deps.reply;
    this.dependencies = deps.executor.dependencies;
    this.ctx = deps.executor.ctx;
    this.calls = deps.calls;
  }

  /** Like `finish`, but first counts the call. For a command whose duration was not measured on this thread. */
  countAndFinish(session: Session, command: CommandInfo, start: number): typeof ANSWERED {
    this.calls.countReply(command, this.reply, start);
    return this.finish(session, command, start);
  }

  /** Applies CLIENT REPLY to the reply of a command that has run and is counted. See `ReplyLedger.add` for the rest. */
  finish(
    session: Session,
    command: CommandInfo,
    start: number,
    request: Args | null = null,
    late: LateReply | null = null,
    shard = this.ctx.commandShards.ids[0],
  ): typeof ANSWERED {
    if (session.onceNumber !== 0) session.consumeOnce(command);
    if (session.replyMode !== REPLY_MODE.on) this.applyReplyMode(session, start);
    const { ledger } = this.dependencies;
    if (ledger !== null && (command.usesData || command.spec.showsStream))
      ledger.add(session, start, this.reply.pos, shard, request, late);
    return ANSWERED;
  }

  /** Replies with an error to a command that does not run. */
  refuse(session: Session, command: CommandInfo | null, error: string, start: number): typeof ANSWERED {
    return this.redirect(session, command, command?.runsTransaction ? execRefused(error) : error, start);
  }

  /**
   * Like `refuse`, but does not wrap the error in EXECABORT for EXEC, so that cluster clients can follow the redirect.
   */
  redirect(session: Session, command: CommandInfo | null, error: string, start: number): typeof ANSWERED {
    this.reply.error(error);
    if (command?.runsTransaction) session.leave();
    else if (session.multi !== null) session.multi.aborted = true;
    session.consumeOnce(command);
    if (command?.spec.guardsNextRequest) session.onceNumber = BAD_ONCE;
    this.calls.countRejection(command, this.reply, start);
    if (session.replyMode !== REPLY_MODE.on) this.applyReplyMode(session, start);
    return ANSWERED;
  }

  applyReplyMode(session: Session, start: number): void {
    if (session.replyMode === REPLY_MODE.replica) return this.refuseReplyToReplica(session, start);
    if (session.answersByPush) {
      session.answersByPush = false;
      return;
    }
    if (session.replyMode === REPLY_MODE.skipNext) {
      session.replyMode = REPLY_MODE.skipping;
      return;
    }
    this.dependencies.written.takeBack(this.reply, start);
    if (session.replyMode === REPLY_MODE.skipping) session.replyMode = REPLY_MODE.on;
  }

  private refuseReplyToReplica(session: Session, start: number): void {
    const { reply, server } = this;
    if (reply.pos === start) return;
    const name = server.commands.byId[session.lastCommand].fullName;
    if (reply.buf[start] === MINUS) {
      const error = reply.buf.toString('latin1', start + 1, reply.pos).trimEnd();
      const shown = hidesUserData(server.settings) ? withoutArguments(error) : error;
      server.control.log(`== CRITICAL == This master is sending an error to its replica: '${shown}'`);
    }
    server.control.log(`Replica generated a reply to command '${name}', disconnecting it: ${session.addr}`);
    this.dependencies.written.takeBack(reply, start);
    session.closeAfterReply = true;
  }

  /**
   * Moves a reply from the reply buffer to a parked session. If the reply was truncated, closes the connection instead.
   */
  complete(session: Session, start: number): void {
    const { reply, dependencies } = this;
    const { peer } = session;
    if (peer?.completeInPlace !== undefined && session.spliced === null && !reply.isTruncated)
      return peer.completeInPlace(start);
    const bytes = peer === null ? null : reply.copyFrom(start);
    reply.rewind(start);
    if (bytes !== null) return peer!.complete(bytes);
    // No quantum ends here, so the next connection's quantum would inherit the entries of this reply.
    dependencies.written.takeBack(reply, start);
    peer?.closeOverOutput();
  }
}
