/** The reply of a client's command: CLIENT REPLY decides whether it is sent, and the reply ledger notes it. */

import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { REPLY_MODE } from '../../api/session/reply-mode.ts';
import { BAD_ONCE, type ServerContext, type Session } from '../../api/session/session.ts';
import { ANSWERED } from '../../api/session/verdict.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { hidesUserData, withoutArguments } from '../../stats/user-data.ts';
import { execRefused } from '../atomic/transactions.ts';
import type { CallStatistics } from '../call-statistics.ts';
import type { BatchEffects } from './batch-effects.ts';

const MINUS = 45;

export interface CommandRepliesDeps {
  server: ServerContext;
  reply: ReplyWriter;
  batch: BatchEffects;
  calls: CallStatistics;
}

/** Finishes and refuses commands. In all methods, `start` is where the reply begins in the reply buffer. */
export class CommandReplies {
  private readonly server: ServerContext;
  private readonly reply: ReplyWriter;
  private readonly batch: BatchEffects;
  private readonly calls: CallStatistics;

  constructor(deps: CommandRepliesDeps) {
    this.server = deps.server;
    this.reply = deps.reply;
    this.batch = deps.batch;
    this.calls = deps.calls;
  }

  /** Works like `finish`, and also counts a command that has no duration on this thread. */
  countAndFinish(session: Session, command: CommandInfo, start: number): typeof ANSWERED {
    this.calls.countReply(command, this.reply, start);
    return this.finish(session, command, start);
  }

  /** Applies CLIENT REPLY to the reply of a command that has run and is counted. */
  finish(session: Session, command: CommandInfo, start: number): typeof ANSWERED {
    if (session.onceNumber !== 0) session.useUpOnce(command);
    if (session.replyMode !== REPLY_MODE.on) this.applyReplyMode(session, start);
    const { replies } = this.batch;
    if (replies !== null && (command.usesData || command.spec.showsStream)) replies.add(session, start, this.reply.pos);
    return ANSWERED;
  }

  /** Replies with an error to a command that does not run. */
  refuse(session: Session, command: CommandInfo | null, error: string, start: number): typeof ANSWERED {
    return this.redirect(session, command, command?.runsTransaction ? execRefused(error) : error, start);
  }

  /** Works like `refuse`, but EXEC gets the error as it is, so that cluster clients can follow it. */
  redirect(session: Session, command: CommandInfo | null, error: string, start: number): typeof ANSWERED {
    this.reply.error(error);
    if (command?.runsTransaction) session.leave();
    else if (session.multi !== null) session.multi.aborted = true;
    session.useUpOnce(command);
    if (command?.fullName === 'client|once') session.onceNumber = BAD_ONCE;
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
    this.batch.written.takeBack(this.reply, start);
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
    this.batch.written.takeBack(reply, start);
    session.closeAfterReply = true;
  }

  /** Takes a reply out of the buffer and passes it to a parked session. A reply that is cut closes the connection. */
  complete(session: Session, start: number): void {
    const { reply } = this;
    const bytes = reply.copyFrom(start);
    reply.rewind(start);
    if (bytes !== null) return session.peer?.complete(bytes);
    this.batch.written.takeBack(reply, start);
    session.peer?.closeOverOutput();
  }
}
