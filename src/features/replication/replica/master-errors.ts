/** Decides what it means when a command of the master fails on its replica (rule "a replica that differs says so"). */

import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

const MINUS = 45;
/** These commands of a stream change no data. Any other one may, also one that this server does not know. */
const HARMLESS: ReadonlySet<string> = new Set(['ping', 'publish', 'spublish', 'replconf', 'psync', 'sync']);

export interface MasterError {
  /** The name of the command. */
  readonly name: string;
  /** The error reply, without its minus. */
  readonly error: string;
  /** False if the replica goes on with the next command. */
  readonly isFatal: boolean;
}

/** Collects errors until `report`. Each is fatal unless its command changes no data, or `areIgnored` is set. */
export class MasterErrors {
  /** The setting replica-ignore-apply-errors. */
  areIgnored = false;
  /** True after a write has failed. Then nothing runs on this connection any more. */
  hasStopped = false;
  private readonly reply: ReplyWriter;
  private readonly found: MasterError[] = [];

  constructor(reply: ReplyWriter) {
    this.reply = reply;
  }

  /** Tells whether the reply that begins at `replyAt` is an error that stops the replica. */
  isFatal(command: CommandInfo, replyAt: number): boolean {
    return this.isError(replyAt) && this.stopsAt(command.fullName);
  }

  /** Notes the reply that begins at `replyAt`, if it is an error. */
  checkReply(command: CommandInfo, replyAt: number): void {
    const { buf } = this.reply;
    if (this.isError(replyAt))
      this.add(command.fullName, buf.toString('latin1', replyAt + 1, replyEnd(buf, replyAt) - 2));
  }

  /** Notes an error. It may be called under latches, so the error waits for `report`. */
  add(name: string, error: string): void {
    const isFatal = this.stopsAt(name);
    this.hasStopped ||= isFatal;
    this.found.push({ name, error, isFatal });
  }

  /** Passes on the errors since the last call. No latch may be held. */
  report(failed: (error: MasterError) => void): void {
    if (this.found.length > 0) for (const error of this.found.splice(0)) failed(error);
  }

  private isError(replyAt: number): boolean {
    return this.reply.pos > replyAt && this.reply.buf[replyAt] === MINUS;
  }

  private stopsAt(name: string): boolean {
    return !this.areIgnored && !HARMLESS.has(name);
  }
}
